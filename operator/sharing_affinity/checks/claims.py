"""Finds names that the API server accepts, but that keep a pod from its devices or from their setting."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from sharing_affinity.api import DeviceConfig
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.keys import shorten, some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.api.parsing.spelling import misspelt
from sharing_affinity.checks.findings import CheckResult, on_field
from sharing_affinity.checks.snapshot import Snapshot, claims_of, classes_of
from sharing_affinity.process.command_errors import suggestion

CHECK: Final = "claims"
CONFIGS: Final = {
    "DeviceClass": "spec.config",
    "ResourceClaim": "spec.devices.config",
    "ResourceClaimTemplate": "spec.spec.devices.config",
}
"""By kind, the path of the configs."""
_POD_SPECS: Final = {"Pod": "spec", "CronJob": "spec.jobTemplate.spec.template.spec"}


def ineffective_configs(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Find configs that reach no device. A template stands for its claims."""
    owners = [
        (Ref("DeviceClass", "", name), one.configs, {"": name}) for name, one in snapshot.classes.items()
    ]
    seen = set()
    for ref, claim in snapshot.claims.items():
        classes = classes_of(claim)
        form = ref.namespace, *classes.items(), *((one.driver, one.requests) for one in claim.configs)
        if not (claim.owner_pod and form in seen):
            owners.append((ref, claim.configs, classes))
        seen.add(form)
    for ref, configs, classes in owners:
        if configs and is_checked(snapshot, classes.values()):
            snapshot.pause()
            yield from _ineffective(snapshot, ref, configs, classes)


def _ineffective(
    snapshot: Snapshot, owner: Ref, configs: Sequence[DeviceConfig], classes: Mapping[str, str]
) -> Iterator[CheckResult]:
    idle, served = [], set[str]()
    for index, config in enumerate(configs):
        wanted = set(config.requests)
        own = {name for name in classes if not wanted or {name, name.partition("/")[0]} & wanted}
        reached = {name for name in own if snapshot.may_give(classes[name], config.driver)}
        served |= reached
        idle += [(index, config.driver, own)] if config.driver and own and not reached else []
    for index, driver, own in idle:
        known = snapshot.known_drivers
        if own <= served and (driver in known or not misspelt(driver, known)):
            continue  # a manifest for several vendors has a config for each
        named = sorted({classes[name] for name in own})
        giving = [name for name in known if any(snapshot.may_give(one, name) for one in named)]
        problem = f'DeviceClass {some(named)} has no device of driver "{shorten(driver)}"'
        path = f"{CONFIGS[owner.kind]}[{index}].opaque.driver"
        yield on_field(CHECK, owner, path, f"the config has no effect: {problem}", _one_of(driver, giving))


def unknown_requests(snapshot: Snapshot) -> Iterator[CheckResult]:
    for ref, pod in dict(reversed(snapshot.pods)).items():
        sources = dict(zip((entry.name for entry in pod.claims), claims_of(pod), strict=True))
        for path, entry, request in _named_requests(ref.kind, snapshot.by_ref.get(ref, {})):
            if (source := sources.get(entry)) and (claim := snapshot.claims.get(source)):
                known = [one.name for one in claim.requests]
                if request not in known and is_checked(snapshot, classes_of(claim).values()):
                    problem = f'request "{shorten(request)}" is not in {source.kind} {source.name}'
                    remedy = _one_of(request, known)
                    yield on_field(CHECK, ref, path, f"the container gets no device: {problem}", remedy)


def _named_requests(kind: str, raw: ReadOnlyJSON) -> Iterator[tuple[str, str, str]]:
    """Yield the path, the entry of resourceClaims, and the request."""
    spec = _POD_SPECS.get(kind, "spec.template.spec")
    for containers in (f"{spec}.initContainers", f"{spec}.containers"):
        for i, container in enumerate(values_at(raw, containers, dict)):
            for j, use in enumerate(values_at(container, "resources.claims", dict)):
                for request in filter(None, values_at(use, "request", str)):
                    yield f"{containers}[{i}].resources.claims[{j}].request", str(use.get("name")), request


def is_checked(snapshot: Snapshot, classes: Iterable[str]) -> bool:
    """Whether DeviceClasses concern the drivers to check. Without any driver in sight, all do."""
    giving = (snapshot.may_give(name, driver) for name in classes for driver in snapshot.drivers)
    return not snapshot.known_drivers or any(giving)


def _one_of(name: str, known: Sequence[str]) -> str:
    if hint := suggestion(name, known)[2:]:
        return hint
    if known:
        return f"correct the name (found: {some(known)})"
    return "correct the name"
