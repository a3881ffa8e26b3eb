"""The checks of ``sharing-affinity preflight -f`` for lock limits and accepted values.

A value that is not accepted needs no check of its own: the replay of an adoption meets it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from sharing_affinity.api import AffinityDriver, Claim
from sharing_affinity.api.keys import some
from sharing_affinity.checks import bounds
from sharing_affinity.checks.verdicts import WARNING, Finding
from sharing_affinity.command_errors import suggestion
from sharing_affinity.engine import Engine
from sharing_affinity.engine.adoption import lock_limits
from sharing_affinity.engine.adoption.replay import Outlook
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.runtime.kube import snapshot


def check(
    engine: Engine,
    templates: Iterable[Claim],
    drivers: Collection[str],
    controllers: Answers | None,
    now: float,
) -> tuple[list[Finding], Outlook]:
    """The findings about the bounds of these drivers, and the pods that would wait for a limit."""
    inventory = engine.inventory()
    declared = [one for name, one in inventory.drivers.items() if name in drivers]
    if not any(one.lock_limits or one.accepted_values for one in declared):
        return [], Outlook()
    snapshot.settle(engine)
    found = [finding for one in declared for finding in bounds.findings(one, engine.published()[1])]
    uses = (use for driver in sorted(drivers) for use in engine.limit_uses(driver, now))
    above = [use for use in uses if use.devices > use.limit]
    effects = lock_limits.replay(inventory, templates, drivers, controllers, {use.namespace for use in above})
    for driver, namespace, devices, limit in above:
        text = (
            f"namespace {namespace} uses {devices} device(s) of driver {driver}, and its limit is {limit}; "
            "its pods keep running, and new ones only join locks"
        )
        found.append(Finding(bounds.CHECK, WARNING, text, "raise its limit, if its pods have to run apart"))
    return found, Outlook(tuple(effects))


def absent_namespaces(declared: AffinityDriver, existing: Collection[str]) -> Iterator[Finding]:
    """Find the exceptions that are misspelt, or whose namespace is yet to be created."""
    if declared.lock_limits and (absent := sorted(declared.lock_limits.namespaces.keys() - existing)):
        text = (
            f"driver {declared.meta.name} has a lock limit for namespace {some(absent)}, which does not "
            f"exist{suggestion(absent[0], sorted(existing))}"
        )
        yield Finding(bounds.CHECK, WARNING, text, "correct the name, or create the namespace")
