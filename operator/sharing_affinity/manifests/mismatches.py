"""Finds names that the API server accepts, but that keep a pod from its devices or from their setting.

These names refer to other objects: a config names a driver, and a container names a request of its claim.

Objects that do not fit together are warnings, because files may lack other claims or pools.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cache
from typing import Any

from sharing_affinity.allocator.selectors import Selectors
from sharing_affinity.api.keys import shorten, some
from sharing_affinity.api.spelling import misspelt
from sharing_affinity.command_errors import suggestion
from sharing_affinity.manifests import claim_rules, fields, pod_rules, rules, validation
from sharing_affinity.manifests.documents import JSON, Document
from sharing_affinity.manifests.driver_names import selected, values_at
from sharing_affinity.manifests.rules import Part

Mismatch = tuple[Document, str, str]


def find(manifests: Iterable[Document], documents: Collection[Document]) -> Iterator[Mismatch]:
    """Yield those of the manifests. ``documents`` are all objects, also bad ones."""
    written = [one for one in manifests if _is_readable(one.raw)]
    if not written:
        return
    drivers = _Drivers(documents)
    claims = {_identity(one.raw): one.raw for one in documents if one.raw["kind"] in claim_rules.SPECS}
    for document in written:
        root, kind = Part(document.raw), document.raw["kind"]
        if kind == "DeviceClass":
            found = drivers.idle_configs(root.obj("spec"), {"": _name(document.raw)})
        elif kind in claim_rules.SPECS:
            devices = root.obj(claim_rules.SPECS[kind]).obj("devices")
            ways = claim_rules.ways(devices).items()
            found = drivers.idle_configs(devices, {name: way.get("deviceClassName") for name, way in ways})
        else:
            found = _unknown_requests(root, claims)
        yield from ((document, path, problem) for path, problem in found)


def _is_readable(raw: JSON) -> bool:
    return validation.is_checked(raw) and not fields.has_wrong_types(raw)


def _name(raw: Mapping[str, Any], field: str = "name") -> str:
    return next(values_at(raw, f"metadata.{field}", str), "")


def _identity(raw: Mapping[str, Any]) -> tuple[str, str, str]:
    return raw["kind"], _name(raw, "namespace"), _name(raw)


def _unknown_requests(root: Part, claims: Mapping[tuple[str, str, str], Any]) -> Iterator[tuple[str, str]]:
    spec = pod_rules.pod_of(root).obj("spec")
    entries = {entry.get("name"): entry for entry in spec.each("resourceClaims")}
    uses = (
        use
        for one in spec.each("initContainers", "containers")
        for use in one.obj("resources").each("claims")
    )
    for use in (use for use in uses if use.get("request") and use.get("name") in entries):
        entry = entries[use.get("name")]
        kind = "ResourceClaim" if entry.has("resourceClaimName") else "ResourceClaimTemplate"
        name = entry.get("resourceClaimName") or entry.get("resourceClaimTemplateName")
        if claim := claims.get((kind, _name(root.data, "namespace"), name)):
            known = list(values_at(claim, f"{claim_rules.SPECS[kind]}.devices.requests.name", str))
            for problem in rules.reference(use.at("request"), use.get("request"), known, f"{kind} {name}"):
                yield problem.path, f"the container gets no device: request {problem.text}"


class _Drivers:
    """Knows of which drivers a DeviceClass can give devices."""

    def __init__(self, documents: Collection[Document]) -> None:
        slices = [one.raw for one in documents if one.raw["kind"] == "ResourceSlice"]
        classes = [one.raw for one in documents if one.raw["kind"] == "DeviceClass"]
        self._published = set(values_at(slices, "spec.driver", str))
        self._selectors = {
            _name(raw): [*values_at(raw, "spec.selectors.cel.expression", str)] for raw in classes
        }
        self._known = sorted({*self._published, *selected(classes)})
        self._rules_out = cache(Selectors().rules_out)

    def idle_configs(self, owner: Part, classes: Mapping[str, str]) -> Iterator[tuple[str, str]]:
        """Find configs that reach no device. ``classes`` has the DeviceClass of each request."""
        idle, served = [], set[str]()
        for config in owner.each("config"):
            driver, wanted = config.obj("opaque").get("driver"), config.get("requests") or ()
            own = {name for name in classes if not wanted or {name, name.partition("/")[0]} & {*wanted}}
            reached = {name for name in own if driver and self._may_give(classes[name], driver)}
            served |= reached
            idle += [(config, driver, own)] if driver and own and not reached else []
        for config, driver, own in idle:
            others = [name for name in self._known if name != driver]
            # A manifest for several vendors has a config for each.
            if own <= served and (driver in self._known or not misspelt(driver, others)):
                continue
            named = sorted({classes[name] or "" for name in own})
            others = [name for name in others if any(self._may_give(one, name) for one in named)]
            hint = suggestion(driver, others) or (f" (found: {some(others)})" if others else "")
            problem = f'DeviceClass {some(named)} has no device of driver "{shorten(driver)}"{hint}'
            yield config.at("opaque.driver"), f"the config has no effect: {problem}"

    def _may_give(self, device_class: str, driver: str) -> bool:
        if any(self._rules_out(expression, driver) for expression in self._selectors.get(device_class, ())):
            return False
        return driver in self._known or not self._published or device_class not in self._selectors
