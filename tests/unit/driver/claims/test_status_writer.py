"""How changed claims become writes of their status."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from harness.driver.driver_rig import nic_claim

from affinity_driver.claims import status_writer
from affinity_driver.claims.status_writer import StatusWriter
from affinity_driver.kube import ApiError
from affinity_driver.state.prepared import NodeState, Phase, PreparedClaim, Share
from e2e.cluster import PATIENCE, wait_for

DRIVER = "nic.example.com"


def report(share: Share) -> dict[str, Any]:
    return {"data": {"keys": dict(share.keys)}}


class Observed:
    def __init__(self) -> None:
        self.outcomes: list[str] = []
        self.problems: list[str] = []

    def status(self, outcome: str, waiting: int) -> None:
        self.outcomes.append(outcome)

    def warn_claim(self, claim: Any, reason: str, message: str) -> None:
        self.problems.append(reason)

    def warn(self, reason: str, message: str) -> None:
        self.problems.append(reason)


def writer(api: Any, observed: Observed, *prepared: PreparedClaim) -> StatusWriter:
    state = NodeState("boot", {claim.uid: replace(claim, phase=Phase.COMPLETED) for claim in prepared})
    profile: Any = SimpleNamespace(report=report)
    seen: Any = observed
    return StatusWriter(api, DRIVER, "node-a", profile, lambda: state, seen, seen)


@pytest.mark.parametrize(
    ("error", "outcome", "problems"),
    [
        (ApiError(404, "NotFound", "gone"), "unchanged", []),
        (ApiError(409, "Conflict", 'conflict with "x": .status.devices'), "conflict", ["StatusContested"]),
        (ApiError(422, "Invalid", "status.allocation: Invalid value"), "unpatchable", ["StatusUnpatchable"]),
        (ApiError(403, "Forbidden", "no"), "retried", ["StatusForbidden"]),
        (ApiError(422, "Invalid", "requires resourceclaims/driver"), "retried", ["StatusForbidden"]),
        (ApiError(500, "", "down"), "retried", []),
        (ApiError(0, "", "no answer"), "retried", []),
    ],
)
def test_outcomes_of_failed_status_writes(error, outcome, problems, monkeypatch):
    # The clock stands still, so that the first write is due and its repetition is not.
    monkeypatch.setattr(status_writer, "SETTLE", 0.0)
    monkeypatch.setattr(status_writer, "time", SimpleNamespace(monotonic=lambda: 0.0, time=lambda: 0.0))
    claim = nic_claim("1", "a")

    class Refusing:
        def get(self, path: str) -> Any:
            result = {
                "driver": DRIVER,
                "pool": "node-a",
                "device": "eth1",
                "shareID": claim.shares[0].share_id,
            }
            return {
                "metadata": {"uid": "1", "name": claim.name, "namespace": "default"},
                "status": {"allocation": {"devices": {"results": [result]}}},
            }

        def apply_status(self, *_: Any, **__: Any) -> Any:
            raise error

    observed = Observed()
    made = writer(Refusing(), observed, claim)
    made.start(made.state())
    wait_for("an outcome", lambda: observed.outcomes, pause=0.01)
    assert observed.outcomes[0] == outcome
    assert observed.problems == problems
    assert (set(made._notes) == {"1"}) == (outcome == "retried")
    made.stop(PATIENCE)
    assert not made._thread.is_alive()


@pytest.mark.parametrize("still_known", [False, True])
def test_status_of_a_claim_on_another_node_is_not_written(still_known: bool) -> None:
    """A late note, or one of a start: the entries there are another node's; to write them is forbidden."""
    claim = nic_claim("1", "a")
    where = {"driver": DRIVER, "pool": "node-b", "device": "eth1", "shareID": "s"}
    entry = {**where, "conditions": []}

    class Moved:
        def get(self, path: str) -> Any:
            return {
                "metadata": {"uid": "1", "name": claim.name, "namespace": "default"},
                "status": {"allocation": {"devices": {"results": [where]}}, "devices": [entry]},
            }

    observed = Observed()
    made = writer(Moved(), observed, *([claim] if still_known else []))
    made.changed("default", claim.name, "1")
    made.start(NodeState("boot", {}))
    made.stop(PATIENCE)
    assert observed.outcomes == ["unchanged"]


def test_after_a_throttled_write_all_claims_wait(monkeypatch):
    clock = SimpleNamespace(now=0.0)
    monkeypatch.setattr(status_writer, "time", SimpleNamespace(monotonic=lambda: clock.now))
    tested = writer(None, Observed())
    monkeypatch.setattr(tested._noted, "wait", lambda seconds: setattr(clock, "now", clock.now + seconds))
    for name in ("first", "second"):
        tested.changed("default", name, name)
    throttled = ApiError(429, "TooManyRequests", "later")
    throttled.retry_after = 32.0
    tested._retry(*tested._next(), throttled)
    assert (tested._next()[0], clock.now) == ("second", pytest.approx(32 + status_writer.SETTLE))
