"""The volumes that keep a pod's data on its node.

The owner of a pod can give up such data, with the annotations of Cluster Autoscaler.
"""

import re
from collections.abc import Mapping
from enum import Flag, auto
from typing import Final

from sharing_affinity.api.parsing.reader import Reader

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
_SYSTEM_PATH: Final = re.compile(
    r"/(proc|sys|run|var/run|lib/modules|etc/localtime|etc/timezone|usr/share/zoneinfo"
    r"|dev/(shm|hugepages|nvidia[^/]*|dri|kfd|accel|infiniband|vfio|net|fuse))(/.*)?"
)
"""Paths that are in memory, or that each node has for itself."""


class LocalData(Flag):
    NONE = 0
    EMPTY_DIR = auto()
    """An emptyDir on disk, which is deleted with the pod."""
    HOST_PATH = auto()
    """A hostPath, which a pod on another node would not see."""


def read_local_data(spec: Reader, annotations: Mapping[str, object]) -> LocalData:
    """Find the data of a pod that its owner has not given up."""
    found = LocalData.NONE
    for volume in spec.each("volumes"):
        if volume.has("emptyDir"):
            medium = volume.obj("emptyDir").text("medium")
            if medium.startswith(("Memory", "HugePages")) or annotations.get(SAFE_TO_EVICT) == "true":
                continue
            kind = LocalData.EMPTY_DIR
        elif volume.has("hostPath") and can_hold_data(volume.obj("hostPath")):
            kind = LocalData.HOST_PATH
        else:
            continue
        given_up = str(annotations.get(SAFE_VOLUMES, "")).replace(",", " ").split()
        if volume.text("name") not in given_up:
            found |= kind
    return found


def can_hold_data(host_path: Reader) -> bool:
    """Check a hostPath. One that is mounted read-only counts too, because other nodes may lack its files."""
    if host_path.text("type") in ("Socket", "CharDevice"):
        return False
    return _SYSTEM_PATH.fullmatch(host_path.text("path")) is None
