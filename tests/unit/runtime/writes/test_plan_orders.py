"""Which evictions of a round are sent, and how they are counted."""

import pytest
from structlog.testing import capture_logs

from sharing_affinity.engine.types import Evict, Victim
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.writes import plan_orders

refusals = pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (ApiError(429, "TooManyRequests", "the budget does not allow it"), "refused"),
        (ApiError(422, "Invalid", "a policy denied the request"), "failed"),
        (NoAnswerError("timed out"), "failed"),
    ],
)


class Writer:
    """A writer whose outcomes the test decides. A request is a pod's name, with "?" for a dry run."""

    def __init__(self, errors=None):
        self.asked, self._errors = [], errors or {}

    async def send(self, *_, body, params=None):
        self.asked.append(body["metadata"]["name"] + "?" * (params == {"dryRun": "All"}))
        if error := self._errors.get(self.asked[-1]):
            raise error


async def evict(writer, victims, dry_run="", leads=lambda: True):
    """Each letter is a pod. Returns the outcomes that were counted."""
    metrics = Metrics()
    pods = (tuple(Victim("default", name, f"uid-{name}") for name in names) for names in (victims, dry_run))
    await plan_orders.send(Evict(("default", "waiter"), *pods), writer, metrics, leads)
    (counter,) = metrics.evictions.collect()
    return {s.labels["outcome"]: s.value for s in counter.samples if s.name.endswith("_total") and s.value}


async def test_eviction_dry_runs_are_sent_first_and_not_counted_as_evictions():
    writer = Writer()
    assert await evict(writer, "a", dry_run="abc") == {"evicted": 1}
    assert writer.asked == ["a?", "b?", "c?", "a"]


@refusals
async def test_no_pod_is_evicted_after_a_refused_dry_run(error, outcome):
    writer = Writer({"b?": error})
    with capture_logs() as logs:
        assert await evict(writer, "abc", dry_run="abc") == {outcome: 1}
    assert writer.asked == ["a?", "b?"]
    assert [(one["event"], one["pod"], one["dry_run"]) for one in logs] == [
        ("pod not evicted", "default/b", True)
    ]


@refusals
async def test_refused_eviction_stops_the_remaining_evictions(error, outcome):
    writer = Writer({"b": error})
    assert await evict(writer, "abc") == {"evicted": 1, outcome: 1}
    assert writer.asked == ["a", "b"]


@pytest.mark.parametrize("error", [ApiError(404, "NotFound", "gone"), ApiError(409, "Conflict", "other UID")])
async def test_evictions_continue_when_a_victim_is_already_gone(error):
    writer = Writer({"a?": error, "a": error})
    assert await evict(writer, "ab", dry_run="ab") == {"evicted": 1}
    assert writer.asked[-1] == "b"


@pytest.mark.parametrize("sent", range(4))
async def test_no_further_eviction_is_sent_after_leadership_is_lost(sent):
    writer = Writer()
    await evict(writer, "ab", dry_run="ab", leads=lambda: len(writer.asked) < sent)
    assert writer.asked == ["a?", "b?", "a", "b"][:sent]
