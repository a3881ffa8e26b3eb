"""Finds the workloads that an adoption would cost a replica, with the checks of `preflight`.

Each pod with a controller counts, whether it runs, starts or waits. So does the next pod of a workload that
has none now. A pod without a controller is never replaced.

Some problems show only while a pod holds its devices, or while the driver has nodes. At other times, a
workload keeps the problem of an earlier check. Otherwise a restart, or a night without nodes, would let the
adoption begin.

A claim may need the devices of two drivers. Neither can be adopted alone, so the drivers that wait for their
fences are also checked together.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from sharing_affinity.api import AffinityDriver, Claim, ResourceSlice, names
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.dra.taints import TaintRule
from sharing_affinity.engine.adoption import effects, lock_limits, replacements
from sharing_affinity.engine.adoption.effects import Effect
from sharing_affinity.engine.adoption.replay import Outlook, known_objects, replay
from sharing_affinity.engine.adoption.trial import OutOfTime
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.workloads.objects import Answers


def stranded_workloads(
    inventory: Inventory,
    templates: Sequence[Claim],
    controllers: Answers,
    name: str,
    outlook: Outlook,
    earlier: Sequence[Effect],
    more: Callable[[], bool],
) -> list[Effect]:
    """Find the workloads that would lose a replica if the driver ``name`` were adopted.

    Returns one problem for each. ``outlook`` is the replay of that adoption, and ``earlier`` the result of
    the previous check. The list is empty if the problems vanish when all drivers that wait for their fences
    are adopted together. When ``more()`` is false, the search ends with the problems so far.
    """

    def stranded_by(drivers: Collection[str], replayed: Outlook) -> list[Effect]:
        found = [*replayed.effects, *_without_room(inventory, templates, controllers, drivers, more)]
        return _by_workload(inventory, found, _unchecked(inventory, name, earlier))

    alone, waiting = stranded_by([name], outlook), {name, *_without_fence(inventory)}
    if not alone or len(waiting) == 1:
        return alone
    together = replay(inventory, templates, waiting, more, controllers=controllers)
    if together.complete and not stranded_by(waiting, together) and more():
        return []
    return alone


def _without_fence(inventory: Inventory) -> list[str]:
    """List the drivers that have a SharingAffinityDriver, but not yet its DeviceTaintRule."""
    views = dict(inventory.setting)["DeviceTaintRule"]
    rules = {rule.meta.name for rule in views if isinstance(rule, TaintRule)}
    return [name for name in inventory.drivers if names.fence_rule(name) not in rules]


def _without_room(
    inventory: Inventory,
    templates: Sequence[Claim],
    controllers: Answers,
    drivers: Collection[str],
    more: Callable[[], bool],
) -> list[Effect]:
    """Find the pods whose replacements would get no device, because of locks or lock limits."""
    declared = [inventory.drivers[name] for name in sorted(drivers)]
    limited = [driver.meta.name for driver in declared if driver.lock_limits]
    today = [
        AffinityDriver(driver.meta, 0, ()) for driver in declared
    ]  # without keys, as with kube-scheduler
    found: list[Effect] = []
    with suppress(OutOfTime):
        if limited:
            found += lock_limits.replay(inventory, templates, limited, controllers, more)
        known = known_objects(templates, controllers)
        found += replacements.unreplaceable(inventory, known, today, more)[0]
    return found


def _unchecked(inventory: Inventory, driver: str, earlier: Iterable[Effect]) -> list[Effect]:
    """Return the ``earlier`` problems of the workloads that still exist, but cannot be checked in full now.

    These are the workloads that have pods but no bound one, or all workloads while the driver has no devices.
    """
    pods = [pod for pod in inventory.pods if not pod.finished]
    workloads = {workload_of(pod) for pod in pods}
    slices = (one for one in dict(inventory.setting)["ResourceSlice"] if isinstance(one, ResourceSlice))
    if any(one.driver == driver and one.devices for one in slices):
        workloads -= {workload_of(pod) for pod in pods if pod.node_name and not pod.meta.deleting}
    else:
        workloads |= {Ref(kind, *pod.key) for kind, pod in inventory.idle}
    subjects = set(map(_subject, filter(None, workloads)))
    return [one for one in earlier if (one.kind, one.name) in subjects]


def _by_workload(inventory: Inventory, found: Iterable[Effect], kept: Iterable[Effect]) -> list[Effect]:
    """Turn the effects ``found`` into one effect for each workload. Effects that are ``kept`` come first."""
    workloads = {("pod", "/".join(pod.key)): workload_of(pod) for pod in inventory.pods}
    workloads |= {(kind, "/".join(pod.key)): Ref(kind, *pod.key) for kind, pod in inventory.idle}
    stranded = {(one.kind, one.name): one for one in kept}
    for effect in found:
        workload = workloads.get((effect.kind, effect.name))
        if workload is not None and effect.obstacle != effects.OTHER_DEVICES:  # those pods still start
            kind, name = _subject(workload)
            stranded.setdefault((kind, name), replace(effect, kind=kind, name=name))
    return sorted(stranded.values())


def _subject(workload: Ref) -> tuple[str, str]:
    """Return the kind and name that an `Effect` on a workload has."""
    return workload.kind, f"{workload.namespace}/{workload.name}"
