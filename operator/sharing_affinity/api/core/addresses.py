"""Finds the fixed IP and MAC addresses of a pod. Two pods must not have one address at the same time."""

import json
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

_MULTUS: Final = ("k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network")
_SAFE_MULTUS_FIELDS: Final = frozenset({"name", "namespace", "interface", "default-route", "bandwidth"})
_ADDRESS_NAME: Final = re.compile(
    r"(static|fixed|floating|pod|ipv[46])?"
    r"(ips?|macs?|(ip|mac|hw|hardware)?addr(s|ess|esses)?)(noipam)?|ippool"
)
"""The names under which network plugins and drivers take an address, in lower case without separators."""


def annotation_with_address(annotations: Mapping[str, object]) -> str:
    """Name an annotation of a pod template that may fix an address. Empty: there is none."""
    for key, value in annotations.items():
        domain, _, name = key.rpartition("/")
        if (domain and value and _is_address(name)) or (key in _MULTUS and _multus_fixes_address(str(value))):
            return key
    return ""


@lru_cache(maxsize=256)
def has_address(parameters: str) -> bool:
    """Check whether the opaque parameters of a device, given as JSON, set an address at any depth."""
    found = False

    def look_at(fields: dict[str, object]) -> dict[str, object]:
        nonlocal found
        found = found or any(value and _is_address(name) for name, value in fields.items())
        return fields

    json.loads(parameters, object_hook=look_at)
    return found


def _is_address(name: str) -> bool:
    return _ADDRESS_NAME.fullmatch(re.sub(r"[-_.]", "", name).lower()) is not None


def _multus_fixes_address(networks: str) -> bool:
    """Check Multus' list of networks. Its short form has only names."""
    if "{" not in networks:
        return False
    try:
        return any(not _SAFE_MULTUS_FIELDS.issuperset(entry) for entry in json.loads(networks))
    except ValueError, TypeError, RecursionError:
        return True
