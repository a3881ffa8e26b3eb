"""The command ``check``: finds the configs in manifests that the driver would refuse.

The operator knows only the extractors, so a claim with an invalid config locks a device, and its pod never
starts. This command gives the configs of each request to the code that prepares claims, without a device.

A request is checked together with its DeviceClass, if the files have it. A class that no request uses is
checked alone, and may leave required fields to its claims.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from sharing_affinity.affinity.key_inputs import Pending, in_scope_configs, key_inputs
from sharing_affinity.api import Claim, DeviceClass, RequestSpec, parse_class
from sharing_affinity.simulator.files import claim_templates
from sharing_affinity.simulator.files.documents import Document, check_version, located

from .claims.resolve import Resolver
from .claims.settings import settings_of
from .errors import MissingFieldError, PrepareError
from .profiles.base import Profile
from .profiles.checked import CheckedProfile
from .state.prepared import Share

_CLAIM_KINDS = ("ResourceClaim", "ResourceClaimTemplate")


@dataclass
class Report:
    """``checked`` counts the classes, claims and templates that concern the driver."""

    checked: int = 0
    problems: list[str] = field(default_factory=list)


def check(documents: Sequence[Document], profile: Profile, driver: str) -> Report:
    """Decode the driver's configs. Raises InputError for a malformed object, and MistakeError."""
    checked = CheckedProfile(profile)
    extractors, resolver = checked.extractors(), Resolver(driver, "", checked)
    for document in documents:
        if document.raw["kind"] in ("DeviceClass", *_CLAIM_KINDS):
            check_version(document)
    views = [(one, located(one, parse_class)) for one in documents if one.raw["kind"] == "DeviceClass"]
    classes = {view.meta.name: view for _, view in views}
    report, used = Report(), set[int]()
    for document in (one for one in documents if one.raw["kind"] in _CLAIM_KINDS):
        claim = located(document, claim_templates.checked)
        requests = dict(_our_requests(claim, classes, driver))
        report.checked += bool(requests)
        for name, spec in requests.items():
            device_class = classes.get(spec.device_class)
            used.add(id(device_class))
            configs = key_inputs(claim, driver, name, Pending(device_class)).configs
            try:
                resolver.configured(Share(name, "", "", None, {}, {}, admin=spec.admin), configs, extractors)
            except PrepareError as error:
                lacks_class = device_class is None and _is_missing(error)
                hint = f"; if DeviceClass {spec.device_class} sets it, add its file" if lacks_class else ""
                report.problems.append(document.describe("", f"{error}{hint}"))
    for document, view in views:
        configs = in_scope_configs(view.configs, driver, "")
        report.checked += _is_ours(view, driver)
        if id(view) not in used:
            try:
                settings_of(checked, configs, "", "")
            except PrepareError as error:
                if not _is_missing(error):
                    report.problems.append(document.describe("", str(error.__cause__ or error)))
    return report


def _our_requests(
    claim: Claim, classes: Mapping[str, DeviceClass], driver: str
) -> Iterator[tuple[str, RequestSpec]]:
    """Find the requests for the driver's devices. Files have no devices, so names and configs decide."""
    ways = dict(way for request in claim.requests for way in request.alternatives())
    by_class = {
        name
        for name, spec in ways.items()
        if spec.device_class == driver or _is_ours(classes.get(spec.device_class), driver)
    }
    for name, spec in ways.items():
        # A config without `requests` also applies to the claim's requests for other drivers.
        configs = in_scope_configs(claim.configs, driver, name)
        if name in by_class or any(config.requests or not by_class for config in configs):
            yield name, spec


def _is_ours(device_class: DeviceClass | None, driver: str) -> bool:
    return device_class is not None and (
        any(config.driver == driver for config in device_class.configs)
        or any(f'"{driver}"' in selector.replace("'", '"') for selector in device_class.selectors)
    )


def _is_missing(error: PrepareError) -> bool:
    return isinstance(error, MissingFieldError) or isinstance(error.__cause__, MissingFieldError)
