"""The parameter of the admission policies in manifests/policies: a DeviceClass that matches no device.

Other kinds leave gaps. An API server never watches ConfigMaps again once their last policy was deleted
(kubernetes/kubernetes#130887), and after its start it can need half a minute to find a custom resource.

The annotations are lists with commas:

* ``sharingaffinity.dev/fenced-classes``: the classes whose requests must not tolerate every taint.
* ``owners.sharingaffinity.dev/DRIVER``: UIDs. Only the operator may allocate the driver's devices, as long as
  one of these objects is an owner of the class. The garbage collector removes owners that were deleted, so
  this ends also while no operator runs.
* ``open-pools.sharingaffinity.dev/DRIVER``: the driver's pools that any scheduler may allocate.

A policy that lacks its parameter admits everything, because otherwise it could refuse every claim. The API
server watches DeviceClasses anyway, unless `DRAExtendedResource` is off on 1.36.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.dra.taints import TaintRule
from sharing_affinity.api.sharing.custom_objects import AffinityDriver, MetadataSlice

NAME: Final = "sharing-affinity-fence"
_OWNERS: Final = f"owners.{names.GROUP}/"

type Owner = TaintRule | AffinityDriver | MetadataSlice


class FencedDriver(NamedTuple):
    """A driver whose devices only the operator may allocate, until all owners are gone."""

    name: str
    owners: tuple[Owner, ...]
    open_pools: tuple[str, ...] = ()


def encode(classes: Iterable[str], drivers: Sequence[FencedDriver] = ()) -> dict[str, Any]:
    annotations = {f"{names.GROUP}/fenced-classes": ",".join(sorted(classes))}
    for driver in drivers:
        annotations[_OWNERS + driver.name] = ",".join(owner.meta.uid for owner in driver.owners)
        if driver.open_pools:
            annotations[f"open-pools.{names.GROUP}/{driver.name}"] = ",".join(driver.open_pools)
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "DeviceClass",
        "metadata": {
            "name": NAME,
            "labels": {"app.kubernetes.io/part-of": "sharing-affinity", f"{names.GROUP}/parameter": "fence"},
            "annotations": annotations,
            "ownerReferences": [_reference(owner) for driver in drivers for owner in driver.owners],
        },
        "spec": {"selectors": [{"cel": {"expression": "false"}}]},
    }


def fenced_drivers(stored: Mapping[str, Any]) -> set[str]:
    """The drivers for which the policy refuses other allocators."""
    metadata = stored["metadata"]
    owners = {owner["uid"] for owner in metadata.get("ownerReferences") or ()}
    return {
        key.removeprefix(_OWNERS)
        for key, uids in (metadata.get("annotations") or {}).items()
        if key.startswith(_OWNERS) and not owners.isdisjoint(uids.split(","))
    }


def _reference(owner: Owner) -> dict[str, str]:
    if isinstance(owner, TaintRule):
        kind, version = "DeviceTaintRule", "resource.k8s.io/v1" if owner.stable else "resource.k8s.io/v1beta2"
    else:
        kind = names.DRIVER_KIND if isinstance(owner, AffinityDriver) else names.SLICE_KIND
        version = names.API_VERSION
    return {"apiVersion": version, "kind": kind, "name": owner.meta.name, "uid": owner.meta.uid}
