"""Fixed situations. Together they need each remedy for each kind of workload."""

from harness.real_controllers.features import Features
from harness.real_controllers.rollouts.remedies import OUTRANKED
from harness.real_controllers.rollouts.situations import (
    API,
    BATCH,
    DB,
    HIGH,
    IMAGE,
    LONG_JOB,
    NEW,
    OLD,
    RECREATE,
    SETTING,
    SHARER,
    UNDO,
    WEB,
    Situation,
    app,
    at_limit,
    job,
    nodes,
    rolling,
    start,
    waiter,
)
from harness.real_controllers.steps import BY_DEVICE, Step


def _web(count, kind, replicas, **options):
    return (*nodes(count), *start(WEB, app(kind, replicas, **options)))


def _members(count, each, **spec):
    """Grow a StatefulSet node by node, so that each device has the same number of its pods."""
    steps = list(_web(1, "StatefulSet", each, **spec))
    for number in range(1, count):
        steps += [Step("cordon", f"n{number - 1}"), Step("add_node", f"n{number}")]
        steps += [Step("scale_up", WEB, each), Step("until_settled")]
    return (*steps, *(Step("uncordon", f"n{number}") for number in range(count - 1)))


def _parallel(unavailable, partition=0):
    bounds = {"maxUnavailable": unavailable, "partition": partition}
    return _members(3, 2, podManagementPolicy="Parallel", updateStrategy={"rollingUpdate": bounds})


def _opposite(count):
    """Let two Deployments share each device half and half. They come to the devices in opposite orders."""
    names, empty = (
        [f"n{number}" for number in range(count)],
        app("Deployment", 0, by_device=True, strategy=rolling(2, 2)),
    )
    steps = [*nodes(count), *(Step("cordon", node) for node in names)]
    for name, order in ((WEB, names), (API, names[::-1])):
        steps.append(Step("start", name, empty))
        for node in order:
            steps += [Step("uncordon", node), Step("scale_up", name, 2, pause=2)]
            steps += [Step("until_settled"), Step("cordon", node)]
    return (*steps, *(Step("uncordon", node) for node in names))


def _beside_job(parallelism, completions):
    return (*_THREE, Step("add_node", "n1"), *start(BATCH, job(parallelism, completions)))


_THREE = _web(1, "Deployment", 3)
_RECREATED = _web(1, "Deployment", 6, strategy=RECREATE)
_AGENTS = (*_web(2, "DaemonSet", 2), *start(SHARER, app("Deployment", 6)))
_SURGING = _web(2, "DaemonSet", 2, updateStrategy=rolling(1, 0))
_CAREFUL = _web(2, "Deployment", 8, strategy=rolling(0, 1))
_CHART = (*_web(1, "Deployment", 2), *start(API, app("Deployment", 2)), *start(DB, app("Deployment", 2)))
_WITH_DB = (*_web(1, "Deployment", 2), *start(DB, app("Deployment", 2, strategy=RECREATE)))
_WITH_JOB = (*_web(1, "Deployment", 3, strategy=RECREATE), *start(BATCH, job(1, 1, OLD)))
_LATE_DB = (*_web(1, "Deployment", 1), *start(DB, app("Deployment", 1, times=(0.2, 5), strategy=RECREATE)))
_ALL = dict.fromkeys((WEB, API, DB), NEW)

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
    # Two new members start slowly, and the third fits only after the next step of the controller.
    Situation("parallel", 2, _parallel(3), slow={WEB: 15}, finishes=True),
    # The Job's next pod would keep its device locked, if that were not closed.
    Situation(
        "closed",
        4,
        _beside_job(2, 3),
        Features(preemption="evict", repack=False),
        job_seconds=6,
        finishes=True,
        says={WEB: "the operator has closed"},
    ),
    Situation("opposite", 4, _opposite(4), release={WEB: NEW, API: NEW}, finishes=True),
    Situation(
        "chart",
        16,
        _CHART,
        release=_ALL,
        remedy="add_devices",
        frees_all=True,
        says=dict.fromkeys(_ALL, "add 1 clean device(s)"),
    ),
    Situation(
        "blocked",
        4,
        _WITH_DB,
        release={WEB: NEW, DB: NEW},
        remedy="use_recreate",
        frees_all=True,
        says={DB: "old pods of Deployment web are in the way"},
    ),
    Situation("annotation", 4, _CAREFUL, remedy="set_max_unavailable", says={WEB: f"with {BY_DEVICE}=true"}),
    Situation("node", 4, (*_THREE, Step("add_node", "n1"), Step("cordon", "n1")), remedy="uncordon_nodes"),
    Situation("device", 4, (*_THREE, Step("plug_cordoned", "n0")), remedy="uncordon_devices", from_dump=True),
    # The waiter would take the device that a remedy empties.
    Situation("outranked", 4, (*_THREE, *waiter(HIGH)), remedy="add_devices", says={WEB: OUTRANKED}),
    Situation("longjob", 4, (*_WITH_JOB, *waiter()), job_seconds=LONG_JOB, finishes=True),
    # The new pod of `db` comes while that of `web` runs its init container. It has to join that device.
    Situation(
        "init",
        4,
        (*_LATE_DB, Step("plug", "n0"), Step("plug", "n0")),
        release={WEB: NEW, DB: NEW},
        inits={WEB: 20},
        finishes=True,
        new_locks=1,
    ),
)
LONG_EXAMPLES = (
    Situation("job", 4, _beside_job(1, 2), job_seconds=15, finishes=True),
    Situation("chartdown", 16, _CHART, release=_ALL, remedy="do_all"),
    Situation("parallelstops", 2, _parallel(1), remedy="set_max_unavailable"),
    Situation("partition", 2, _parallel(1, partition=2), remedy="delete_old_pods"),
)
