"""Fixed situations. Together they need each remedy for each kind of workload."""

from harness.real_controllers.rollouts.situations import (
    IMAGE,
    SETTING,
    SHARER,
    UNDO,
    WEB,
    Situation,
    app,
    at_limit,
    nodes,
    rolling,
    start,
    waiter,
)
from harness.real_controllers.steps import Step


def _web(count, kind, replicas, **options):
    return (*nodes(count), *start(WEB, app(kind, replicas, **options)))


def _members(count, each):
    """Grow a StatefulSet node by node, so that each device has the same number of its pods."""
    steps = list(_web(1, "StatefulSet", each))
    for number in range(1, count):
        steps += [Step("cordon", f"n{number - 1}"), Step("add_node", f"n{number}")]
        steps += [Step("scale_up", WEB, each), Step("until_settled")]
    return (*steps, *(Step("uncordon", f"n{number}") for number in range(count - 1)))


_THREE = _web(1, "Deployment", 3)
_RECREATED = _web(1, "Deployment", 6, strategy={"type": "Recreate"})
_AGENTS = (*_web(2, "DaemonSet", 2), *start(SHARER, app("Deployment", 6)))
_SURGING = _web(2, "DaemonSet", 2, updateStrategy=rolling(1, 0))

EXAMPLES = (
    # Chance decides which old pods go, so this rollout may stop at any step, or finish.
    Situation("full", 4, _web(4, "Deployment", 16)),
    Situation("bydevice", 4, _web(4, "Deployment", 16, by_device=True), finishes=True),
    Situation("unavailable", 4, _THREE, remedy="set_max_unavailable"),
    Situation("recreate", 4, _THREE, remedy="use_recreate", from_dump=True),
    Situation("devices", 4, _THREE, remedy="add_devices"),
    Situation("image", 3, _THREE, changes=(IMAGE,), remedy="set_max_unavailable"),
    Situation("rollback", 16, (*_RECREATED, *waiter()), changes=(SETTING, UNDO), finishes=True),
    Situation("members", 4, _members(3, 2), remedy="delete_old_pods"),
    Situation("memberdevices", 4, _members(3, 2), remedy="add_devices", from_dump=True),
    Situation("memberwaiter", 4, (*_members(2, 1), *waiter()), finishes=True),
    Situation("agents", 4, _AGENTS, remedy="add_devices_on"),
    Situation("surge", 4, _SURGING, remedy="stop_surging", from_dump=True),
    Situation("limit", 4, (*_THREE, *at_limit(1)), remedy="raise_limit"),
    Situation("limitdevices", 4, (*_AGENTS, *at_limit(0)), remedy="do_all", from_dump=True),
)
