"""The features that a kubelet declares, and those that kube-scheduler's NodeDeclaredFeatures wants for a pod.

The rules are those of 1.37. They hold for 1.36, whose pods have no bindMountOptions.
"""

from __future__ import annotations

from typing import Final

from sharing_affinity.api.reader import Reader, once

read_declared: Final = once(
    lambda status: frozenset(status.texts("declaredFeatures")), only={"declaredFeatures": None}
)


def read_needed(spec: Reader) -> frozenset[str]:
    """Infer the features from the spec of a pod."""
    needed = set()
    if spec.flag("hostNetwork") and spec.has("hostUsers") and not spec.flag("hostUsers"):
        needed.add("UserNamespacesHostNetworkSupport")
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for container in spec.each(field):
            if any(r.text("action") == "RestartAllContainers" for r in container.each("restartPolicyRules")):
                needed.add("RestartAllContainersOnContainerExits")
            if any(mount.items("bindMountOptions") for mount in container.each("volumeMounts")):
                needed.add("VolumeBindMountOptions")
    return frozenset(needed)
