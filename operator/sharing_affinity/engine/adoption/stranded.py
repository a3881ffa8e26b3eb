"""Finds the running workloads that an adoption would cost a replica, with the checks of `preflight`.

Only a running pod with a controller counts. Any other pod loses nothing, or is never replaced. A workload
that an earlier check has found also counts while it restarts, or each restart would let the adoption begin.

A claim may need the devices of two drivers. Neither can be adopted alone, so the drivers that wait for their
fences are also checked together.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from sharing_affinity.api import AffinityDriver, Claim, names
from sharing_affinity.api.apps.controllers import workload_of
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
    """Find the running workloads that would lose a replica if the driver ``name`` were adopted.

    Returns one problem for each. ``outlook`` is the replay of that adoption, and ``earlier`` the result of
    the previous check. The list is empty if the problems vanish when all drivers that wait for their fences
    are adopted together. When ``more()`` is false, the search ends with the problems so far.
    """

    def stranded_by(drivers: Collection[str], replayed: Outlook) -> list[Effect]:
        found = [*replayed.effects, *_without_room(inventory, templates, controllers, drivers, more)]
        return _by_workload(inventory, found, earlier)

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


def _by_workload(inventory: Inventory, found: Iterable[Effect], earlier: Sequence[Effect]) -> list[Effect]:
    """Turn the effects ``found`` on running pods into one effect for each of their workloads.

    An effect of an ``earlier`` check is kept while its workload has unfinished pods, but no running one.
    """
    running = (pod for pod in inventory.pods if pod.phase == "Running" and not pod.meta.deleting)
    workloads = {"/".join(pod.key): workload_of(pod) for pod in running}
    restarting = {workload_of(pod) for pod in inventory.pods if not pod.finished} - {*workloads.values()}
    subjects = {(one.kind, f"{one.namespace}/{one.name}") for one in restarting if one is not None}
    stranded = {(one.kind, one.name): one for one in earlier if (one.kind, one.name) in subjects}
    for effect in found:
        workload = workloads.get(effect.name) if effect.kind == "pod" else None
        if workload is not None and effect.obstacle != effects.OTHER_DEVICES:  # those pods still start
            named = replace(effect, kind=workload.kind, name=f"{workload.namespace}/{workload.name}")
            stranded.setdefault((named.kind, named.name), named)
    return sorted(stranded.values())
