"""The promises in a sick cluster. `breaches` adds those of all other judges of histories."""

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from math import inf

from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import PLAN, moves_of
from harness.real_controllers.record import (
    Change,
    Record,
    app_of,
    condition,
    devices_of,
    ends,
    has_finished,
    lost_since,
    name_of,
    namespace_of,
    node_of,
    nodes_of,
    owner_of,
    priority_of,
    runs,
    subnet_of,
    uid_of,
)
from harness.real_controllers.sick.moments import SAFE_WAIT, Json, Moment, lasting
from harness.real_controllers.together import judge as together

RECOVERIES = GAVE_WAY, REPLACED = "an allocation gave way", "a namespace at its limit left a node"
STUCK_AFTER = 20
"""Scaled seconds after its grace period from which a holder counts as stuck, with the histories' flags."""
PLAN_CHECK = 10
"""Scaled seconds between two checks of a running plan."""


def breaches(record: Record) -> list[tuple[str, Breach]]:
    """Return each breach with the name of its promise."""
    own = [(promise.__name__, one) for promise in PROMISES for one in promise(record)]
    return together.breaches(record) + own


def recoveries(record: Record) -> list[str]:
    """Return the kinds of recovery that a history has shown."""
    found = (
        {GAVE_WAY}
        if any(_loses_to_a_higher_priority(record, life) for life in _claim_lives(record))
        else set()
    )
    for version, claim in bounds.allocations(record):
        namespace = namespace_of(claim)
        held = bounds.held_by(record, namespace, version)
        if len(held) >= bounds.limit_of(bounds.spec_at(record, version), namespace):
            exempt = held - bounds.counted_by(record, namespace, version)
            found |= {REPLACED} if exempt and not devices_of(claim) & held else set()
    return sorted(found)


def bound_pods_have_their_allocations(record: Record) -> Iterator[Breach]:
    """From its bind until it has finished, each claim of a pod is allocated on the pod's node.

    The last beats are left out, because one watch may be ahead of the other.
    """
    claims = defaultdict(list)
    for life in record.lives("ResourceClaim").values():
        claims[owner_of(life[0].body)] += life
    for uid, life in record.lives("Pod").items():
        pod, allocated = None, {}
        for version, body, there in sorted(life + claims[uid], key=lambda change: change.version):
            if "containers" in body["spec"]:
                pod = body if there else None
            else:
                allocated[uid_of(body)] = nodes_of(body) if there else set()
            if not pod or not node_of(pod) or has_finished(pod) or record.shifted(version, RACE) == inf:
                continue
            if list(allocated.values()).count({node_of(pod)}) < len(pod["spec"]["resourceClaims"]):
                where = [sorted(nodes) for nodes in allocated.values()]
                yield Breach(f"at {version}, {name_of(pod)} is on {node_of(pod)}, and its claims on {where}")
                break


def unbound_pods_give_way(record: Record) -> Iterator[Breach]:
    """The pod must get a device within the safe wait, also if the allocations in its way are cleared."""
    for pod, since, nodes in lasting(record, _blocked_nodes, _could_have, SAFE_WAIT):
        yield Breach(
            f"since {since}, unbound pods of lower priority keep {name_of(pod)} from {sorted(nodes)}"
        )


def nobody_is_evicted_beside_unbound_holders(record: Record) -> Iterator[Breach]:
    """An unbound pod is no victim, and neither is another pod while unbound ones could give way."""
    for move in moves_of(record):
        if not (move.plan and move.plan.by_priority):
            continue
        text = f"{name_of(move.victim)} was evicted at {move.version} for {name_of(move.plan.waiter)}"
        since = record.shifted(move.plan.began, -RACE)
        since = max(since, record.first(move.plan.waiter) + 1)
        moments = [one.version + 1 for one in record.changes("Pod") if since < one.version < move.version]
        if record.first(move.victim, _is_being_bound) > move.version:
            yield Breach(f"{text}, although it had no node")
        elif all(_could_take(Moment(record, one), move.plan.waiter) for one in (since, *moments)):
            yield Breach(f"{text}, although only unbound pods held another device")


def losers_are_served_again(record: Record) -> Iterator[Breach]:
    """A pod that has lost its allocation takes the next free place."""

    def has_lost(moment: Moment, pod: Json) -> set[str]:
        return _free_nodes(moment, pod) if moment.last_loss(pod) else set()

    for pod, since, nodes in lasting(record, has_lost, _free_nodes, SAFE_WAIT):
        yield Breach(f"since {since}, {name_of(pod)} has lost its device, and does not get {sorted(nodes)}")


def pods_with_devices_are_bound(record: Record) -> Iterator[Breach]:
    def could_be_bound(moment: Moment, pod: Json) -> set[str]:
        if moment.is_behind_for(pod):
            return set()
        nodes = {one.node for one in moment.holders if one.pod is pod} & moment.open_nodes
        return {node for node in nodes if moment.has_cpu(pod, node, moment.holders)}

    for pod, since, nodes in lasting(record, could_be_bound, could_be_bound, SAFE_WAIT):
        yield Breach(f"since {since}, {name_of(pod)} has a device on {sorted(nodes)}, and is not bound")


def limits_stop_no_replacement(record: Record) -> Iterator[Breach]:
    """A workload that has to leave a cordoned or lost node may lock a clean device instead."""

    def clean_nodes(moment: Moment, pod: Json) -> set[str]:
        counted = {node for _, node, _ in bounds.counted_by(record, namespace_of(pod), moment.version)}
        left = {one.node for one in moment.holders if app_of(one.pod) == app_of(pod)} - counted
        if pod not in moment.waiters or not left or not moment.has_headroom(pod, is_displaced=True):
            return set()
        return moment.nodes_for(pod) - {one.node for one in moment.holders}

    for pod, since, nodes in lasting(record, clean_nodes, clean_nodes, 1):
        yield Breach(f"since {since}, the replacement {name_of(pod)} waits beside the clean {sorted(nodes)}")


def no_plan_waits_for_a_stuck_holder(record: Record) -> Iterator[Breach]:
    """A plan that needs the device of a stuck holder ends, if the operator may evict elsewhere."""

    def is_victim(holder: Json, pod: Json) -> bool:
        is_lower = priority_of(holder) < priority_of(pod)
        return is_lower and runs(holder) and not ends(holder) and app_of(holder) not in record.budgets

    def other_nodes(moment: Moment, pod: Json) -> set[str]:
        plan = moment.plan_of(pod)
        in_the_way = (
            one.pod
            for one in moment.holders
            if [one.node, one.device] in [device[1:] for device in plan.get("devices", ())]
            and record.setting(one.pod) != record.setting(pod)
        )
        stuck = min((stuck_since(record, one, moment.version) for one in in_the_way), default=inf)
        if stuck > moment.version:
            return set()
        began = record.first(pod, lambda earlier: condition(earlier, PLAN) == condition(pod, PLAN))
        if began < stuck and moment.version < record.scaled_after(stuck, PLAN_CHECK):
            return set()
        nodes = moment.nodes_for(pod, lambda holder: is_victim(holder, pod)) - {plan["node"]}
        return nodes if moment.has_headroom(pod) else set()

    if record.features.preemption == "evict":
        for pod, since, nodes in lasting(record, other_nodes, other_nodes, 1):
            text = f"since {since}, the plan of {name_of(pod)} waits for a stuck holder"
            yield Breach(f"{text}, although {sorted(nodes)} has victims")


PROMISES = (
    bound_pods_have_their_allocations,
    unbound_pods_give_way,
    nobody_is_evicted_beside_unbound_holders,
    losers_are_served_again,
    pods_with_devices_are_bound,
    limits_stop_no_replacement,
    no_plan_waits_for_a_stuck_holder,
)


def stuck_since(record: Record, pod: Json, version: float, after: float = STUCK_AFTER) -> float:
    """Return the resourceVersion from which a holder is long overdue, or on a node that is still lost."""
    lost = [lost_since(one) for one in record.before("Node", version) if name_of(one) == node_of(pod)]
    changes = (one for one in record.changes("Node") if name_of(one.body) == node_of(pod) and any(lost))
    losses = [one.version for one in changes if lost_since(one.body) in lost]
    return min([record.scaled_after(record.overdue(pod), after), *losses])


def _is_being_bound(pod: Json) -> bool:
    """kube-scheduler nominates a pod with claims before it binds it. The operator's mark names no node."""
    return bool(node_of(pod)) or not pod["status"].get("nominatedNodeName", ".invalid").endswith(".invalid")


def _could_take(moment: Moment, pod: Json) -> set[str]:
    """Return the nodes with room for a pod, if less important pods that are not being bound gave way."""

    def gives_way(holder: Json) -> bool:
        is_lower = priority_of(holder) < priority_of(pod)
        is_idle = moment.is_unbound(holder) and not _is_being_bound(holder)
        return is_lower and is_idle and not moment.keeps_its_device(holder)

    return moment.nodes_for(pod, gives_way) if moment.has_headroom(pod) else set()


def _could_have(moment: Moment, pod: Json) -> set[str]:
    return _could_take(moment, pod) if pod in moment.waiters else set()


def _free_nodes(moment: Moment, pod: Json) -> set[str]:
    return moment.nodes_for(pod) if pod in moment.waiters and moment.has_headroom(pod) else set()


def _blocked_nodes(moment: Moment, pod: Json) -> set[str]:
    """Return the nodes on which only unbound pods of lower priority are or were just in a pod's way."""
    nodes = _could_have(moment, pod)
    earlier = Moment(moment.record, moment.record.shifted(moment.version, -RACE)) if nodes else moment
    return {
        one.node
        for then in (moment, earlier)
        for one in then.holders
        if one.node in nodes and not node_of(one.pod) and priority_of(one.pod) < priority_of(pod)
    }


def _claim_lives(record: Record) -> list[list[Change]]:
    return [life for life in record.lives("ResourceClaim").values() if subnet_of(life[0].body)]


def _loses_to_a_higher_priority(record: Record, life: list[Change]) -> bool:
    """Tell whether the claim of a waiting pod was cleared, and a more important pod got a device there."""
    for (_, before, _), (version, claim, _) in pairwise(life):
        if devices_of(before) and not devices_of(claim):
            moment = Moment(record, version)
            loser = moment.pods.get(owner_of(claim))
            if loser and moment.is_unbound(loser):
                winners = {uid_of(pod) for pod in moment.waiters if priority_of(pod) > priority_of(loser)}
                later = (one for at, one in bounds.allocations(record) if at > version)
                if any(owner_of(one) in winners and nodes_of(one) == nodes_of(before) for one in later):
                    return True
    return False
