"""The next step of a move follows from its old pod and the pods of its ReplicaSet."""

from dataclasses import replace

import pytest
from harness.builders.running import dump, find, release
from harness.engine.worlds import START

from sharing_affinity.api import parse_pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.chains import chains_of
from sharing_affinity.engine.features.moves.setbacks import Setback
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.moves.steps import MoveStep
from sharing_affinity.engine.workloads.reader import Replicas

HOUR = 3600


def pods():
    """Return a pod that is released for a move to n1, and its sibling."""
    objects = dump("bb", "", per_node=1)
    release(objects, "offline-b-0", "n1", deadline=int(START) + HOUR)
    return [parse_pod(find(objects, "Pod", f"offline-b-{number}")) for number in range(2)]


OLD, SIBLING = pods()


def new(name="new", node="n1", is_probed=True, restarts=0, **fields):
    meta = replace(SIBLING.meta, name=name, uid=name, created=format_time(START))
    replica = SIBLING.replica._replace(is_probed=is_probed, restarts=restarts, ready_since=format_time(START))
    return replace(SIBLING, meta=meta, node_name=node, replica=replica, **fields)


def replicas(*pods, min_ready=0):
    return Replicas(Ref("Deployment", "default", "offline-b"), list(pods), len(pods), min_ready)


def due(*pods, old=OLD, after=1, **spec):
    return steps.next_step([old], replicas(*pods, **spec), float("inf"), START + after)


def test_old_pod_ends_when_its_own_replacement_works():
    others = replace(SIBLING, ready=False), new("scaled-up", "n0", ready=False)
    assert due(new(), *others).step is MoveStep.EVICT
    assert due(new(ready=False), SIBLING, new("scaled-up", "n0")).step is MoveStep.AWAIT_AVAILABLE


@pytest.mark.parametrize(("min_ready", "wait"), [(0, durations.MOVE_TRIAL), (5, 5), (900, 900)])
def test_replacement_without_a_probe_has_to_stay_ready(min_ready, wait):
    found = [due(new(is_probed=False), SIBLING, after=wait + more, min_ready=min_ready) for more in (0, 1)]
    assert [one.step for one in found] == [MoveStep.AWAIT_AVAILABLE, MoveStep.EVICT]


def test_restart_undoes_only_the_move_of_a_pod_without_a_probe():
    assert due(new(restarts=1), SIBLING).step is MoveStep.EVICT
    step, reason, setback = due(new(is_probed=False, restarts=1), SIBLING)
    assert (step, "new has restarted" in reason, setback) == (MoveStep.UNDO, True, Setback.CRASH)


def test_crash_loop_undoes_a_move_only_if_the_replacement_has_it():
    step, reason, setback = due(new(ready=False, crash_loops=True), SIBLING)
    assert (step, "CrashLoopBackOff" in reason, setback) == (MoveStep.UNDO, True, Setback.CRASH)
    assert due(new(), replace(SIBLING, ready=False, crash_loops=True)).step is MoveStep.EVICT


def test_opt_out_undoes_a_move_although_its_replacement_works():
    assert due(new(), SIBLING, old=replace(OLD, stays=True)).step is MoveStep.UNDO


def test_replacement_may_load_until_the_stored_deadline():
    found = [due(new(ready=False), SIBLING, after=after).step for after in (HOUR, HOUR + 1)]
    assert found == [MoveStep.AWAIT_AVAILABLE, MoveStep.UNDO]


@pytest.mark.parametrize(
    ("fields", "lacks_quota"),
    [
        ({"told": True}, False),
        ({"gates": ("example.com/queue",)}, True),
        ({"claims": (replace(SIBLING.claims[0], claim=""),)}, True),
    ],
)
def test_further_replica_that_is_held_undoes_a_move(fields, lacks_quota):
    after = durations.MOVE_GATE_WAIT + 1
    assert due(new(), SIBLING, new("further", "", ready=False), after=after).step is MoveStep.EVICT
    found = due(new(), SIBLING, new("further", "", ready=False, **fields), after=after)
    assert (found.step, found.setback is Setback.QUOTA) == (MoveStep.UNDO, lacks_quota)


def test_unready_sibling_holds_only_an_eviction_with_downtime():
    unready = new(ready=False)
    both = replicas(SIBLING, unready)
    assert steps.may_begin(SIBLING, both, [], 1)
    assert not steps.may_begin(SIBLING, both, [OLD], 1)
    assert not steps.may_begin(unready, both, [], 1)
    assert not steps.may_evict_first(SIBLING, both, [], START)
    assert steps.may_evict_first(SIBLING, replicas(SIBLING, new()), [], START)


def test_moves_form_a_chain_by_their_workload_device_or_waiting_pod():
    def move(owner, device, waiting):
        source = (("driver", "n0", device),)
        return Move(new(owner_uid=owner), source, Destination("n1", ()), False, True), new(waiting)

    moves = [move(*one) for one in ("a1x", "b2y", "c3z", "d1v", "b4w", "e5x", "d4u")]
    assert chains_of(moves) == [[moves[index] for index in (0, 1, 3, 4, 5, 6)], [moves[2]]]
