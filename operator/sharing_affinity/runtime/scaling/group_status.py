"""The status of a SharingAffinityNodeGroup, and the texts of its Events."""

from collections.abc import Sequence
from typing import Any

from sharing_affinity.api import reasons
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.reasons import GroupReason
from sharing_affinity.api.sharing.node_groups import NodeGroup, Pause
from sharing_affinity.engine.features.node_groups.fleet import Fleet
from sharing_affinity.engine.features.node_groups.steering import Orders, Rest
from sharing_affinity.runtime.reporting.statuses import make_condition
from sharing_affinity.runtime.scaling.placeholder_writes import Problem


def group_status(
    fleet: Fleet, orders: Orders, waiting: int, problem: Problem | None, now: float
) -> dict[str, Any]:
    """Return the ``status`` of a SharingAffinityNodeGroup, without the timestamps of its conditions."""
    group, paused = fleet.group, now < orders.pause.until
    if problem is None and paused:
        until = format_time(orders.pause.until)
        problem = (
            GroupReason.PAUSED,
            f"a new node brought no usable device within {group.startup_timeout} s, so no node is asked for "
            f"until {until}; see the group's Events",
        )
    reason = GroupReason.OVERDUE if orders.all_overdue else GroupReason.ACTIVE
    ready = problem or (reason, _activity(group, orders))
    limited = (
        (
            GroupReason.AT_MAXIMUM,
            f"waiting pods need more than {group.max_nodes} node(s); raise spec.maxNodes",
        )
        if orders.limited
        else (GroupReason.BELOW_MAXIMUM, "waiting pods need no more nodes than spec.maxNodes")
    )
    conditions = (
        make_condition(reasons.READY, problem is None, *ready),
        make_condition(reasons.LIMITED, orders.limited, *limited),
    )
    return {
        "observedGeneration": group.generation,
        "nodes": len(fleet.nodes),
        "waitingPods": waiting,
        "askedNodes": orders.pending,
        "failures": orders.pause.failures,
        **({"pausedUntil": format_time(orders.pause.until)} if paused else {}),
        **({"releasedNode": orders.released} if orders.released else {}),
        "conditions": [{**condition, "observedGeneration": group.generation} for condition in conditions],
    }


def _activity(group: NodeGroup, orders: Orders) -> str:
    if orders.overdue:
        return (
            f"the autoscaler has added no node for placeholder pod {orders.overdue} within "
            f"{group.startup_timeout} s; see the Events of that pod"
        )
    return "the operator keeps nodes with holders, and asks for nodes that waiting pods need"


def pause_message(group: NodeGroup, failed: Sequence[str], pause: Pause) -> str:
    return (
        f"node {some(failed)} brought no usable device within {group.startup_timeout} s. No node is asked "
        f"for until {format_time(pause.until)}, or until the spec changes. Check that the driver runs on new "
        "nodes."
    )


def rest_message(group: NodeGroup, rest: Rest) -> str:
    return (
        f"node group {group.name} kept node {rest.node} for this pod, but the pod did not start there within "
        f"{group.startup_timeout} s. The pod asks for no other node until {format_time(rest.until)}. For "
        f"details run `kubectl sharing-affinity explain pod {rest.pod.meta.name}`"
    )
