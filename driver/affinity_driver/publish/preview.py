"""A profile's pool as a file for ``sharing-affinity lint`` and ``simulate``; pure."""

from affinity_driver.json_types import JsonObject
from sharing_affinity.api import names
from sharing_affinity.api.manifest_text import manifest_text

from .slices import Pool, members

EXAMPLE_NODE = "example-node"


def preview(pool: Pool, device_class: str, *, with_node: bool) -> str:
    """Return YAML with the pool's slices and a class of its devices."""
    # Without the owner: only a cluster knows the UID of the Node.
    slices = [{**member.with_generation(1), "metadata": {"name": member.name}} for member in members(pool)]
    objects = [*slices, _device_class(device_class, pool.driver), *([_node(pool.node)] if with_node else [])]
    return manifest_text(objects)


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
