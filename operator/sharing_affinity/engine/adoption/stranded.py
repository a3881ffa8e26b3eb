"""Finds the running workloads that would lose a replica if a driver were adopted, as `preflight` does.

Only a running pod with a controller counts. Any other pod loses nothing, or is never replaced. A workload
that an earlier check has found also counts while it restarts, or each restart would let the adoption begin.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace

from sharing_affinity.api import AffinityDriver, Claim
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.engine.adoption import effects, lock_limits, replacements
from sharing_affinity.engine.adoption.effects import Effect
from sharing_affinity.engine.adoption.replay import Outlook, known_objects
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
    """Return a problem for each running workload that would lose a replica by adopting the driver ``name``.

    ``outlook`` is the result of `replay` for that driver. When ``more()`` is false, the search ends with the
    problems so far.
    """
    driver, found = inventory.drivers[name], list(outlook.effects)
    with suppress(OutOfTime):
        if driver.lock_limits:
            found += lock_limits.replay(inventory, templates, [name], controllers, more)
        today = AffinityDriver(driver.meta, 0, ())  # without keys, as with kube-scheduler
        found += replacements.unreplaceable(inventory, known_objects(templates, controllers), [today], more)[
            0
        ]
    running = (pod for pod in inventory.pods if pod.phase == "Running" and not pod.meta.deleting)
    workloads = {"/".join(pod.key): workload_of(pod) for pod in running}
    restarting = {workload_of(pod) for pod in inventory.pods if not pod.finished} - {*workloads.values()}
    names = {(one.kind, f"{one.namespace}/{one.name}") for one in restarting if one is not None}
    stranded = {(one.kind, one.name): one for one in earlier if (one.kind, one.name) in names}
    for effect in found:
        workload = workloads.get(effect.name) if effect.kind == "pod" else None
        if workload is not None and effect.obstacle != effects.OTHER_DEVICES:  # those pods still start
            named = replace(effect, kind=workload.kind, name=f"{workload.namespace}/{workload.name}")
            stranded.setdefault((named.kind, named.name), named)
    return sorted(stranded.values())
