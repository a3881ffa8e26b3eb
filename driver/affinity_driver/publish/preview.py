"""A profile's pool as a file for ``sharing-affinity lint`` and ``simulate``; pure."""

import json
import re

import yaml

from affinity_driver.json_types import JsonObject
from sharing_affinity.api import names

from .slices import Pool, members

EXAMPLE_NODE = "example-node"


class _Dumper(yaml.SafeDumper):
    """Also quotes the strings that only kubectl reads as other types, such as ``y`` and ``1e3``."""


_Dumper.add_implicit_resolver("!ambiguous", re.compile(r"[yYnN]$|[-+.0-9]"), None)


def preview(pool: Pool, device_class: str, *, with_node: bool) -> str:
    """Return YAML with the pool's slices and a class of its devices."""
    # Without the owner: only a cluster knows the UID of the Node.
    slices = [{**member.with_generation(1), "metadata": {"name": member.name}} for member in members(pool)]
    objects = [*slices, _device_class(device_class, pool.driver), *([_node(pool.node)] if with_node else [])]
    # Through JSON, as for the API server. So devices with the same attributes get no YAML aliases.
    return yaml.dump_all(
        json.loads(json.dumps(objects)), Dumper=_Dumper, sort_keys=False, explicit_start=True
    )


def _device_class(name: str, driver: str) -> JsonObject:
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "DeviceClass",
        "metadata": {"name": name},
        "spec": {"selectors": [{"cel": {"expression": f'device.driver == "{driver}"'}}]},
    }


def _node(name: str) -> JsonObject:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}},
        "status": {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "110"}},
    }
