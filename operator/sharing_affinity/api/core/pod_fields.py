"""The fields of a pod that the operator reads. Its watch of pods decodes no others.

To read a further field from this watch, in `parse_pod` or from the raw JSON, add the field here.
`tests/unit/kube/test_decoders.py` fails if a field is read but not listed.

A value in which unknown fields matter must stay whole, as `spec.resourceClaims` does.
"""

from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.core.local_data import SAFE_VOLUMES, SHAREABLE_SOURCES
from sharing_affinity.api.core.pods import MAY_MOVE
from sharing_affinity.api.core.probes import PROBES
from sharing_affinity.api.core.replicas import DELETION_COST, INDEX_FAILURES
from sharing_affinity.api.core.storage import SOURCES
from sharing_affinity.api.parsing.reader import Fields
from sharing_affinity.api.stored import evictions, moves, scale_down


def _whole(*fields: str) -> dict[str, Fields | None]:
    return dict.fromkeys(fields)


_SECURITY: Final = _whole("cgroupOptions", "seccompProfile")
_CONTAINER: Final[Fields] = {
    **_whole("name", "image", "resources", "restartPolicy", "restartPolicyRules", "hostCgroupNamespace"),
    **PROBES,
    "ports": _whole("hostPort", "hostIP", "protocol"),
    "securityContext": _SECURITY,
    "volumeMounts": _whole("bindMountOptions"),
}
_SIZE: Final = _whole("name", "resources", "allocatedResources")

POD_FIELDS: Final[Fields] = {
    "kind": None,
    "metadata": {
        **_whole("name", "namespace", "uid", "resourceVersion", "generation"),
        **_whole("creationTimestamp", "deletionTimestamp", "labels"),
        "annotations": {
            **_whole(*MAY_MOVE, SAFE_VOLUMES, moves.ANNOTATION, evictions.ANNOTATION, scale_down.ANNOTATION),
            **_whole(names.DELETE_BY_DEVICE_ANNOTATION, DELETION_COST, INDEX_FAILURES),
        },
        "ownerReferences": _whole("apiVersion", "kind", "name", "uid", "controller"),
    },
    "spec": {
        **_whole("nodeName", "schedulerName", "schedulingGates", "schedulingGroup", "workloadRef"),
        **_whole("priority", "priorityClassName", "preemptionPolicy"),
        **_whole("resourceClaims", "resources", "overhead", "readinessGates"),
        **_whole("nodeSelector", "affinity", "topologySpreadConstraints"),
        **_whole("restartPolicy", "activeDeadlineSeconds", "terminationGracePeriodSeconds"),
        **_whole("hostNetwork", "hostUsers", "podNetwork"),
        **dict.fromkeys(("containers", "initContainers", "ephemeralContainers"), _CONTAINER),
        "securityContext": _SECURITY,
        "tolerations": _whole("key", "operator", "value", "effect"),
        "volumes": {
            **{source: {} for source in SHAREABLE_SOURCES},
            "csi": _whole("driver"),
            **_whole("name", "persistentVolumeClaim", "emptyDir", "hostPath", *sorted(SOURCES)),
            "projected": {"sources": {"podCertificate": _whole("keyType")}},
        },
    },
    "status": {
        **_whole("phase", "nominatedNodeName", "startTime", "resourceClaimStatuses"),
        **_whole("resources", "allocatedResources", "extraNodeAllocatableResources"),
        "extendedResourceClaimStatus": _whole("resourceClaimName"),
        "containerStatuses": {**_SIZE, "restartCount": None, "state": {"waiting": _whole("reason")}},
        "initContainerStatuses": {
            **_SIZE,
            **_whole("ready", "restartCount"),
            "state": {
                "running": None,
                "waiting": _whole("reason"),
                "terminated": _whole("exitCode", "finishedAt"),
            },
        },
        "conditions": _whole("type", "status", "reason", "message", "lastTransitionTime"),
    },
}
