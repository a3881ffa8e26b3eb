"""Says what the volumes in a pod's spec mean for a move. Only what is named here is known to be safe.

The owner of a pod can give up a volume, with the annotations of Cluster Autoscaler.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from sharing_affinity.api.parsing.reader import Reader

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
SHAREABLE_SOURCES: Final = (
    "configMap", "secret", "downwardAPI", "projected", "image", "nfs", "cephfs", "glusterfs", "azureFile",
    # These have rules of their own.
    "persistentVolumeClaim", "ephemeral",
)  # fmt: skip
"""The sources of volumes that any number of pods may mount, on any node."""
_SHAREABLE_CSI_DRIVERS: Final = frozenset(
    {
        "secrets-store.csi.k8s.io",
        "secrets-store-gke.csi.k8s.io",
        "csi.cert-manager.io",
        "csi.spiffe.io",
        "gcsfuse.csi.storage.gke.io",
        "blob.csi.azure.com",
        "file.csi.azure.com",
        "nfs.csi.k8s.io",
        "smb.csi.k8s.io",
    }
)
_SYSTEM_PATH: Final = re.compile(
    r"/(proc|sys|lib/modules|etc/localtime|etc/timezone|usr/share/zoneinfo|home/kubernetes/bin/nvidia"
    r"|(var/)?run/(nvidia[^/]*|udev|dbus|datadog|spire)"
    r"|dev/(shm|hugepages|nvidia[^/]*|dri|kfd|accel|infiniband|vfio|net|fuse|kvm))(/.*)?"
)
"""Paths that each node has for itself, and that several pods may use."""


class LocalData(NamedTuple):
    """The names of the volumes that restrict the move of a pod."""

    empty_dirs: tuple[str, ...] = ()
    """On disk. They are deleted with the pod."""
    host_paths: tuple[str, ...] = ()
    """A pod on another node would not see their files or devices."""
    exclusive: tuple[str, ...] = ()
    """They are not known to allow a second pod: disks, devices of the node, and unknown sources."""


NO_LOCAL_DATA: Final = LocalData()


def read_local_data(spec: Reader, annotations: Mapping[str, object]) -> LocalData:
    """Find the volumes of a pod that restrict its move, and that its owner has not given up."""
    volumes = [volume for volume in spec.each("volumes") if not _is_shareable(volume)]
    if not volumes:
        return NO_LOCAL_DATA
    given_up = str(annotations.get(SAFE_VOLUMES, "")).replace(",", " ").split()
    empty_dirs, host_paths, exclusive = [], [], []
    for volume in volumes:
        name = volume.text("name")
        if name in given_up and any(map(volume.has, ("emptyDir", "hostPath", "csi"))):
            continue
        if volume.has("emptyDir"):
            if annotations.get(SAFE_TO_EVICT) != "true":
                empty_dirs.append(name)
        elif volume.has("hostPath"):
            host_paths.append(name)
            if _is_device(volume.obj("hostPath")):
                exclusive.append(name)
        else:
            exclusive.append(name)
    return LocalData(tuple(empty_dirs), tuple(host_paths), tuple(exclusive))


def _is_shareable(volume: Reader) -> bool:
    if volume.has("emptyDir"):
        return volume.obj("emptyDir").text("medium").startswith(("Memory", "HugePages"))
    if volume.has("hostPath"):
        return not ties_to_node(volume.obj("hostPath"))
    if volume.has("csi"):
        return volume.obj("csi").text("driver") in _SHAREABLE_CSI_DRIVERS
    return any(map(volume.has, SHAREABLE_SOURCES))


def ties_to_node(host_path: Reader) -> bool:
    """Check a hostPath. One that is mounted read-only counts too, because other nodes may lack its files.

    A socket does not count: it holds no data, and the kubelet starts no pod without it.
    """
    return host_path.text("type") != "Socket" and _SYSTEM_PATH.fullmatch(host_path.text("path")) is None


def _is_device(host_path: Reader) -> bool:
    is_below_dev = f"{host_path.text('path')}/".startswith("/dev/")
    return is_below_dev or host_path.text("type") in ("CharDevice", "BlockDevice")
