"""The order of the scheduling queue: one test for each rule at the top of `pending_pods.py`."""

from collections.abc import Hashable

import pytest
from harness.builders import objects as o
from harness.runtime.churn import weigh
from hypothesis import given
from hypothesis import strategies as st

from sharing_affinity.api import parse_pod
from sharing_affinity.api.reasons import Reason
from sharing_affinity.engine import durations
from sharing_affinity.engine.hints import NODES, POOLS, Hint
from sharing_affinity.engine.queue.pending_pods import SHARE, Parking, PendingPods
from sharing_affinity.engine.types import Diagnosis, Unplaced

NO = Unplaced(Reason.NO_NODE)


class Queue(PendingPods):
    """Pods by name, and a clock for the test."""

    def __init__(self, *names: str, **priorities: int) -> None:
        super().__init__()
        self.now = 0.0
        for name, priority in {**dict.fromkeys(names, 0), **priorities}.items():
            self.add(name, priority)

    def add(self, name: str, priority: int = 0) -> None:
        self.put(parse_pod(o.pod(name, priority=priority)))

    def turn(self) -> str | None:
        turn = self.next(self.now)
        return turn.pod[1] if turn is not None else None

    def refuse(self, name: str, *hints: Hint, like: Hashable = None, retry_at: float | None = None) -> int:
        """Refuse a pod. Returns how many pods get the refusal reported."""
        parking = Parking(like or name, frozenset(hints or (POOLS,)), NO, retry_at)
        return len(self.park(("default", name), parking, self.now))

    def turns(self) -> list[str]:
        """Refuse each pod that is due now, and return the names in order."""
        found = []
        while (name := self.turn()) is not None:
            found.append(name)
            self.refuse(name)
        return found

    def refuse_all(self) -> None:
        self.turns()
        self.now += durations.MAX_POD_BACKOFF


def test_pods_are_tried_by_priority_and_then_by_name() -> None:
    assert Queue("b", "a", late=-1, first=5).turns() == ["first", "a", "b", "late"]


def test_a_refused_pod_is_retried_only_for_one_of_its_queueing_hints() -> None:
    queue = Queue("pod")
    queue.turn()
    queue.refuse("pod", POOLS)
    queue.now += durations.MAX_POD_BACKOFF
    queue.happened([NODES])
    assert queue.turns() == []

    queue.happened([POOLS])
    assert queue.turns() == ["pod"]


def test_new_pods_come_before_requeued_pods_of_the_same_priority() -> None:
    queue = Queue("a", "b")
    queue.refuse_all()
    queue.happened([POOLS])
    queue.add("new")

    assert queue.turns() == ["new", "a", "b"]


def test_a_pod_that_had_to_wait_for_an_evaluation_keeps_its_place() -> None:
    queue = Queue("a", "b")
    assert queue.turn() == "a"
    queue.park(("default", "a"), Parking("a", frozenset({POOLS}), NO, patient=False), queue.now)
    queue.happened([POOLS])

    assert queue.turns() == ["a", "b"]


@pytest.mark.parametrize("priority", [0, 9])
def test_neither_requeued_nor_new_pods_are_starved(priority: int) -> None:
    """Whatever the priority of repeatedly failing pods, and however many new pods come."""
    queue = Queue(**{f"old{number}": priority for number in range(20)})
    queue.refuse_all()
    queue.happened([POOLS])
    for number in range(20):
        queue.add(f"new{number}")
    first = queue.turns()[: 4 * SHARE]

    assert sum(name.startswith("new") for name in first) in (4, 12)


def test_one_of_several_equal_pods_is_tried_for_all() -> None:
    queue = Queue("a", "b", "c")
    for name in ("a", "b", "c"):
        assert queue.turn() == name
        queue.refuse(name, like="kind")
    queue.now += durations.MAX_POD_BACKOFF
    queue.happened([POOLS])

    assert queue.turn() == "a"
    assert queue.turn() is None
    queue.refuse("a", like="kind")
    queue.happened([POOLS])
    assert queue.turn() is None


def test_when_one_of_several_equal_pods_is_placed_the_next_is_tried_at_once() -> None:
    queue = Queue("a", "b")
    for name in ("a", "b"):
        queue.turn()
        queue.refuse(name, like="kind")
    queue.now += durations.MAX_POD_BACKOFF
    queue.happened([POOLS])

    assert queue.turn() == "a"
    queue.park(("default", "a"), Parking("a", frozenset()), queue.now)
    assert queue.turn() == "b"


def test_equal_pods_share_a_cached_refusal_until_a_queueing_hint_arrives() -> None:
    queue = Queue("a")
    queue.turn()
    queue.refuse("a", like="kind")
    standing = queue.standing("kind")
    assert standing is not None
    assert standing.answer is NO
    queue.add("b")
    queue.turn()
    assert queue.park(("default", "b"), standing, queue.now) == (("default", "b"),)

    queue.happened([POOLS])
    assert queue.standing("kind") is None


def test_a_changing_refusal_is_reported_to_equal_pods_at_growing_intervals() -> None:
    queue, everybody = Queue("a", "b"), []
    for nodes in range(60):
        answer = Unplaced(Reason.NO_NODE, diagnosis=Diagnosis(total_nodes=nodes))
        while (name := queue.turn()) is not None:
            parking = Parking("kind", frozenset([POOLS]), answer)
            if len(queue.park(("default", name), parking, queue.now)) == 2:
                everybody.append(queue.now)
        queue.now += durations.MAX_POD_BACKOFF
        queue.happened([POOLS])

    assert everybody == [10, 30, 70, 150, 300, 450]


def test_the_back_off_does_not_overflow_for_a_pod_that_waits_for_days() -> None:
    """No float holds a pause that has doubled 1024 times."""
    queue = Queue("pod")
    for nodes in range(1, 1100):
        assert queue.turn() == "pod"
        answer = Unplaced(Reason.NO_NODE, diagnosis=Diagnosis(total_nodes=nodes))
        told = queue.park(("default", "pod"), Parking("kind", frozenset([POOLS]), answer), queue.now)
        assert (len(told), queue.turn()) == (1, None)
        queue.now += durations.MAX_IN_UNSCHEDULABLE


def test_back_off_doubles_up_to_its_limit_and_starts_again_after_a_pause() -> None:
    queue, pauses = Queue("pod"), []
    queue.turn()
    queue.refuse("pod")
    for _ in range(12):
        queue.happened([POOLS])
        pauses.append(queue.next_at() - queue.now)
        queue.now = queue.next_at()
        assert queue.turn() == "pod"
        queue.refuse("pod")
    queue.now += durations.MAX_IN_UNSCHEDULABLE / 2
    queue.happened([POOLS])
    queue.turn()
    queue.refuse("pod")
    queue.happened([POOLS])

    assert pauses[:3] == pytest.approx(
        [durations.INITIAL_POD_BACKOFF, 2 * durations.INITIAL_POD_BACKOFF, 4 * durations.INITIAL_POD_BACKOFF]
    )
    assert pauses[-1] == pytest.approx(durations.MAX_POD_BACKOFF)
    assert queue.next_at() - queue.now == pytest.approx(durations.INITIAL_POD_BACKOFF)


def test_a_longer_back_off_does_not_let_a_pod_of_lower_priority_go_first() -> None:
    queue = Queue("low", high=5)
    queue.turns()
    for _ in range(5):
        queue.refuse("high")
    queue.happened([POOLS])
    queue.now += durations.INITIAL_POD_BACKOFF

    assert queue.turns() == ["high", "low"]


def test_the_back_off_of_a_pod_is_reset_each_time_it_gets_devices() -> None:
    """kube-scheduler refuses one node after the other, and the twentieth would do."""
    queue = Queue("pod")
    for _ in range(20):
        assert queue.turn() == "pod"
        queue.refuse("pod")
        queue.placed(("default", "pod"))
        queue.happened([POOLS])
        queue.now += durations.INITIAL_POD_BACKOFF


def test_other_pods_overtake_a_pod_whose_allocation_the_api_server_refused() -> None:
    queue = Queue("low", high=5)
    queue.refuse_all()
    queue.let_pass(("default", "high"))
    queue.happened([POOLS])

    assert queue.turns() == ["low"]
    queue.now += durations.MAX_POD_BACKOFF
    assert queue.turns() == ["high"]


def test_a_pod_is_tried_again_at_its_retry_time() -> None:
    queue = Queue("pod")
    queue.turn()
    queue.refuse("pod", retry_at=30.0)
    assert queue.next_at() == 30.0
    queue.now = 30.0
    turn = queue.next(queue.now)

    assert turn is not None
    assert not turn.unhinted


def test_every_pod_is_tried_again_without_a_hint_after_some_time() -> None:
    queue = Queue("pod")
    queue.turn()
    queue.refuse("pod")
    queue.now += durations.MAX_IN_UNSCHEDULABLE
    turn = queue.next(queue.now)

    assert turn is not None
    assert turn.unhinted


def test_a_refused_pod_that_changes_is_tried_again_at_once() -> None:
    queue = Queue("pod")
    queue.turns()
    queue.add("pod")

    assert queue.turn() == "pod"


def test_the_queue_keeps_no_hints_or_groups_after_its_pods_are_dropped() -> None:
    queue = Queue("a", "b")
    queue.turns()
    for name in ("a", "b"):
        queue.drop(("default", name))

    assert (queue._groups, queue._by_hint, queue._group_of, queue._new) == ({}, {}, {}, {})
    assert queue.keys() == frozenset()


NAMES = st.sampled_from("abcde")
STEPS = st.lists(
    st.tuples(st.sampled_from(["add", "drop", "turn", "hint", "wait", "place"]), NAMES, st.integers(0, 2)),
    max_size=60,
)


@given(STEPS)
def test_no_pod_is_lost_from_the_queue_in_random_sequences_of_operations(
    steps: list[tuple[str, str, int]],
) -> None:
    queue, known = Queue(), set()
    for action, name, number in steps:
        if action == "add":
            queue.add(name, number)
            known.add(name)
        elif action == "drop":
            queue.drop(("default", name))
            known.discard(name)
        elif action == "hint":
            queue.happened([POOLS])
        elif action == "wait":
            queue.now += number * 10
        elif (turn := queue.turn()) is not None:
            assert turn in known
            if action == "place":
                queue.park(("default", turn), Parking(("placed", turn), frozenset({POOLS})), queue.now)
            else:
                queue.refuse(turn, like=number)
    # Whatever has happened, each pod gets its turn once the hint comes that all of them wait for.
    queue.now += durations.MAX_POD_BACKOFF
    queue.happened([POOLS])
    tried = set()
    while (turn := queue.turn()) is not None:
        tried.add(turn)
        queue.drop(("default", turn))
    assert tried == known


@pytest.mark.parametrize(
    ("priority", "seconds", "order"),
    [
        (0, 0.0, "abcdxy"),
        (0, durations.TAKEOVER_STRICT_ORDER, "xaybcd"),
        (5, durations.TAKEOVER_STRICT_ORDER, "abcdxy"),
        (5, durations.TAKEOVER_PRIORITY_ORDER, "xaybcd"),
    ],
)
def test_new_pods_do_not_wait_until_a_new_leader_has_tried_its_whole_backlog(
    priority, seconds, order
) -> None:
    queue = Queue(**dict.fromkeys("abcd", priority))
    queue.take_over(queue.now)
    queue.add("x")
    queue.add("y")
    queue.now += seconds
    assert "".join(queue.turns()) == order
    queue.add("low")
    queue.add("high", 5)
    assert queue.turns() == ["high", "low"]


@pytest.mark.parametrize("fate", ["untried", "behind a backlog", "behind an equal pod", "woken"])
def test_the_memory_of_the_queue_does_not_grow_with_deleted_pods(fate: str) -> None:
    queue, weights = Queue("first"), []
    if fate == "behind a backlog":
        queue.take_over(queue.now)
    elif fate != "untried":
        queue.turns()
    for number in range(40):
        queue.add(name := f"pod-{number}")
        if fate in ("behind an equal pod", "woken"):
            queue.refuse(name, NODES, like=name if fate == "woken" else "first")
            queue.happened([NODES])
        queue.drop(("default", name))
        heaps = queue._new_order, queue._newcomers, queue._woken_order, queue._group_of
        weights.append(weigh(heaps).total())
    assert max(weights[20:]) <= max(weights[:20])
    assert queue.in_order() == (("default", "first"),)
