"""Checks at start whether the API server has the needed features and permissions.

Reading feature gates needs special rights, but their effect is visible: if a gate is off, the server silently
drops its fields. So a claim is created with ``dryRun=All`` in the operator's namespace and compared with the
answer. Nothing is stored.

Quotas and policies apply to dry runs too. If they refuse the claim, an invalid claim is sent instead. The
server validates before it asks them, and names only the invalid fields that it has not dropped.
"""

import asyncio
import functools
import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

import structlog

from sharing_affinity.api import names
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.access import is_allowed
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import ESSENTIAL, FEEDS, Kind

FLOOR: Final = (1, 36)

#: For each gate, the field of the probe that is dropped if the gate is off.
_PROBED: Final = {
    "DRAConsumableCapacity": ("spec", "devices", "requests", 0, "exactly", "capacity"),
    "DRADeviceTaints": ("spec", "devices", "requests", 0, "exactly", "tolerations"),
}

#: For each gate, the field of the invalid probe that the server names if the gate is on.
_INVALID: Final = {
    "DRAConsumableCapacity": "spec.devices.constraints[0].distinctAttribute",
    "DRADeviceTaints": "spec.devices.requests[0].exactly.tolerations[0].key",
}

#: Verb, API group, version, resource, subresource.
type Permission = tuple[str, str, str, str, str]
_NEEDED: Final[tuple[Permission, ...]] = (
    *(
        ("list", *kind.group_version.rpartition("/")[::2], kind.plural, "")
        for kind in ESSENTIAL
        if not kind.optional
    ),
    ("patch", "resource.k8s.io", "v1", "resourceclaims", ""),
    ("update", "resource.k8s.io", "v1", "resourceclaims", ""),
    ("update", "resource.k8s.io", "v1", "resourceclaims", "status"),
    ("update", "resource.k8s.io", "v1", "resourceclaims", "binding"),
    ("patch", names.GROUP, names.VERSION, names.SLICE_PLURAL, "status"),
    ("patch", names.GROUP, names.VERSION, names.POOL_PLURAL, "status"),
)


_PAUSES: Final = (0.2, 0.5, 1.0, 2.0, 4.0)

log = structlog.get_logger("preflight")


class UnfitServerError(Exception):
    """The API server lacks a feature, or the operator lacks permissions. One problem per line."""


async def check(client: Client, namespace: str) -> tuple[str, tuple[Kind, ...]]:
    """Check the API server. Returns its version, and the kinds to watch in the versions that it serves.

    Raises `UnfitServerError` with all problems.

    The checks are repeated a few times, because an API server that has just started does not know all roles
    yet. A server that cannot be reached at all is reported at once.
    """
    for pause in _PAUSES:
        try:
            return await _check(client, namespace)
        except (ApiError, NoAnswerError, UnfitServerError) as error:
            if isinstance(error, NoAnswerError) and not error.sent:
                raise
            log.warning("asking the API server again", problem=str(error))
        await asyncio.sleep(pause)
    return await _check(client, namespace)


async def _check(client: Client, namespace: str) -> tuple[str, tuple[Kind, ...]]:
    version = await client.request("GET", "/version")
    problems = [*version_problems(version)]
    if not problems:
        problems += await _gates(client, namespace)
        problems += await missing_permissions(client, _NEEDED)
    if problems:
        raise UnfitServerError("\n".join(problems))
    return str(version.get("gitVersion", "")), await snapshot.served(client, FEEDS)


def version_problems(version: Mapping[str, Any]) -> list[str]:
    """Return a list with a message if ``/version`` shows an unsupported Kubernetes, else an empty list."""
    numbers = [re.match(r"\d+", str(version.get(part, ""))) for part in ("major", "minor")]
    if None in numbers:
        return []  # the gates are checked instead
    found = tuple(int(number[0]) for number in numbers if number is not None)
    if found < FLOOR:
        return [
            f"the API server is Kubernetes {found[0]}.{found[1]}; {FLOOR[0]}.{FLOOR[1]} or newer is needed "
            "(DRAConsumableCapacity on by default)"
        ]
    return []


def probe(namespace: str) -> dict[str, Any]:
    """Return a ResourceClaim with fields behind the needed feature gates, to be created as a dry run."""
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "ResourceClaim",
        "metadata": {"generateName": "gate-probe-", "namespace": namespace},
        "spec": {
            "devices": {
                "requests": [
                    {
                        "name": "probe",
                        "exactly": {
                            "deviceClassName": "gate-probe.sharingaffinity.dev",
                            "capacity": {"requests": {"probe": "1"}},
                            "tolerations": [
                                {
                                    "key": "sharingaffinity.dev/gate-probe",
                                    "operator": "Exists",
                                    "effect": "NoSchedule",
                                }
                            ],
                        },
                    }
                ]
            }
        },
    }


def dropped_gates(answer: Any) -> list[str]:
    """Return the feature gates whose fields the API server has dropped from the dry-run claim."""
    off = []
    for gate, path in _PROBED.items():
        here = answer
        for step in path:
            try:
                here = here[step]
            except KeyError, IndexError, TypeError:
                off.append(gate)
                break
    return off


async def gates_off(client: Client, namespace: str) -> list[str]:
    """Return the needed feature gates that are off in the API server. Uses dry runs, so nothing is stored."""
    path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
    create = functools.partial(client.request, "POST", path, params={"dryRun": "All"})
    try:
        return dropped_gates(await create(body=probe(namespace)))
    except ApiError:
        try:
            await create(body=_invalid_probe(namespace))
        except ApiError as error:
            # The constraint is invalid with any gates, so this is the answer of the validation.
            if error.status == 422 and "spec.devices.constraints[0]" in error.message:
                return [gate for gate, field in _INVALID.items() if field not in error.message]
        raise


def _invalid_probe(namespace: str) -> dict[str, Any]:
    claim = probe(namespace)
    devices = claim["spec"]["devices"]
    devices["constraints"] = [{"distinctAttribute": "?"}]
    devices["requests"][0]["exactly"]["tolerations"][0]["key"] = "?"
    return claim


async def _gates(client: Client, namespace: str) -> list[str]:
    try:
        off = await gates_off(client, namespace)
    except ApiError as error:
        return [f"feature gates cannot be checked: {error}"]
    return [f"feature gate {gate} is off in the API server; turn it on" for gate in off]


async def missing_permissions(client: Client, needed: Iterable[Permission]) -> list[str]:
    """Return a message for each permission in ``needed`` that the client's user lacks."""

    async def missing(verb: str, group: str, version: str, resource: str, subresource: str) -> str | None:
        if await is_allowed(
            client, verb=verb, group=group, version=version, resource=resource, subresource=subresource
        ):
            return None
        what = f"{resource}/{subresource}" if subresource else resource
        return f"missing permission: {verb} {what}{'.' + group if group else ''} in the whole cluster"

    answers = await asyncio.gather(*(missing(*permission) for permission in needed))
    return [answer for answer in answers if answer is not None]
