"""On a dump, `explain` and `capacity` promise no move that the operator has ruled out."""

import pytest
from harness.builders import objects as o
from harness.builders.running import TIER, dump, pending

from sharing_affinity.api.findings import Cause, Variant
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED

MOVES = "--move-pods=true"
NOW, LATER, EARLIER = "2030-01-01T12:00:00Z", "2030-01-01T12:05:00Z", "2030-01-01T11:00:00Z"
LIMIT = Variant.MOVE_LIMIT(moves=10, until=LATER)
FAILED = Variant.MOVE_FAILED(setback="the new pod keeps crashing", until=LATER)
CAUSE = "pod online-a-0 is not moved: its replacement keeps crashing"
ABOUT = {"kind": "Deployment", "namespace": "default", "name": "online-a"}
EVENT = {"kind": "Event", "metadata": o.meta("one", "default"), "reason": "MoveFailed", "eventTime": NOW}
EVENTS = [
    EVENT | {"apiVersion": "v1", "involvedObject": ABOUT, "message": CAUSE},
    EVENT | {"apiVersion": "events.k8s.io/v1", "regarding": ABOUT, "note": CAUSE},
]


def told(finding, *gpus, **options):
    pod, claim = pending()
    condition = {
        "type": CLAIMS_ALLOCATED,
        "status": "False",
        "message": f"{finding}. 0/1 nodes are available.",
    }
    pod["metadata"]["creationTimestamp"] = NOW
    pod["status"] = {"phase": "Pending", "conditions": [condition]}
    return [*dump(*gpus or ("A", "A"), policy="Spread", keys=[TIER], **options), pod, claim]


def texts(cli, objects, *flags):
    """Return what `explain` and `capacity` print."""
    file = cli.file(*objects)
    cli.answer("explain", "late", MOVES, *flags, "-f", file, code=1)
    cli.answer("capacity", MOVES, *flags, "-f", file)
    runs = (cli.run(*words, MOVES, *flags, "-f", file) for words in (["explain", "late"], ["capacity"]))
    return [" ".join(out.split()) for _, out, _ in runs]


def promises_moves(text):
    return "operator is moving" in text or "operator makes room" in text


@pytest.mark.parametrize("finding", [Cause.PODS_MOVE(), Variant.MOVE_LIMIT(moves=10, until=EARLIER)])
def test_moves_are_promised_unless_a_pause_lasts(cli, finding):
    assert all(map(promises_moves, texts(cli, told(finding))))


@pytest.mark.parametrize("flags", [[], ["--repack"]])
def test_limit_is_named_with_the_command_that_helps_meanwhile(cli, flags):
    for text in texts(cli, told(LIMIT), *flags):
        assert str(LIMIT) in text
        assert "sharing-affinity rebalance --max-moves=1" in text
        assert not promises_moves(text)


def test_operator_that_finds_no_move_is_believed(cli):
    for text in texts(cli, told(Cause.PODS_CANNOT_MOVE())):
        assert "sharing-affinity rebalance --max-moves=1" in text
        assert not promises_moves(text)


@pytest.mark.parametrize("events", [[], EVENTS[:1], EVENTS[1:]], ids=["no Event", "core", "events.k8s.io"])
def test_failed_move_is_named_and_not_advised_again(cli, events):
    for text in texts(cli, [*told(FAILED), *events]):
        assert str(FAILED) in text
        assert not promises_moves(text)
        assert "--max-moves" not in text
        assert "--repack" not in text
        assert (f"Deployment default/online-a has the Event MoveFailed: {CAUSE}" in text) == bool(events)


def test_moves_of_another_workload_are_advised_after_a_failed_move(cli):
    for text in texts(cli, [*told(FAILED, "A", "BB"), EVENTS[0]]):
        assert "sharing-affinity rebalance --max-moves=2" in text
