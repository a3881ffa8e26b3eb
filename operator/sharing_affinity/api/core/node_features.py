"""The features that a kubelet declares, and those that kube-scheduler's NodeDeclaredFeatures wants for a pod.

The rules are those of 1.38. They hold for older versions, whose pods lack the newer fields.
Follows https://github.com/kubernetes/kubernetes/tree/v1.37.2/pkg/scheduler/framework/plugins/nodedeclaredfeatures
"""

from typing import Final

from sharing_affinity.api.parsing.reader import Reader, once

OPTIONAL_NODE_OPERATIONS: Final = "DRAOptionalNodeOperations"
"""The feature that devices with skipNodeOperations need."""
_ML_DSA_KEYS: Final = ("MLDSA44", "MLDSA65", "MLDSA87")

read_declared: Final = once(
    lambda status: frozenset(status.texts("declaredFeatures")), only={"declaredFeatures": None}
)


def read_needed(spec: Reader) -> frozenset[str]:
    """Infer the features from the spec of a pod."""
    needed = set()
    if spec.flag("hostNetwork") and spec.has("hostUsers") and not spec.flag("hostUsers"):
        needed.add("UserNamespacesHostNetworkSupport")
    if spec.text("podNetwork") == "Isolated":
        needed.add("NetworkIsolatedPods")
    if spec.obj("resources").obj("limits").has("pids"):
        needed.add("PerPodPIDLimit")
    contexts = [spec.obj("securityContext")]
    for field in ("containers", "initContainers", "ephemeralContainers"):
        for container in spec.each(field):
            if any(r.text("action") == "RestartAllContainers" for r in container.each("restartPolicyRules")):
                needed.add("RestartAllContainersOnContainerExits")
            if any(mount.items("bindMountOptions") for mount in container.each("volumeMounts")):
                needed.add("VolumeBindMountOptions")
            if container.has("hostCgroupNamespace"):
                needed.add("CgroupNamespacesSupport")
            contexts.append(container.obj("securityContext"))
    if any(context.obj("cgroupOptions").has("mountMode") for context in contexts):
        needed.add("CgroupOptions")
    if any(context.obj("seccompProfile").text("type") == "OCI" for context in contexts):
        needed.add("SecurityProfileOCI")
    return frozenset(needed)


def with_volumes(needed: frozenset[str], spec: Reader) -> frozenset[str]:
    """Add the features for the volumes of a pod, in which replicas may differ."""
    for volume in spec.items("volumes"):
        # Nearly every pod has a projected volume, and a Reader for each source would slow down pod events.
        try:
            if "projected" not in volume:
                continue
            for source in volume["projected"]["sources"]:
                if "podCertificate" in source and source["podCertificate"]["keyType"] in _ML_DSA_KEYS:
                    return needed | {"PodCertificateMLDSA"}
        except KeyError, TypeError:
            continue
    return needed
