"""The minor version of Kubernetes. Where releases allocate differently, the engine follows this version.

These cases differ, apart from the rollouts of StatefulSets (:mod:`stateful_sets`):

* A request for `slots` on a device with `DRIVER/slots`, or the reverse. Before 1.38: does not fit. In 1.38:
  fits, in the device's spelling.
* Both spellings in one request. Before 1.38: two capacities. In 1.38: an error.
* Both spellings on one device. Before 1.38: two capacities. In 1.38: only `DRIVER/slots` counts.
* `1.2.3+a` and `1.2.3+b` in a constraint. Before 1.38: different. In 1.38: equal.
* Admin access. Before 1.38: obeys request policies and counters; has `shareID` and `consumedCapacity`. In
  1.38: ignores the first two, and lacks the last two; the request must not exceed the device's size.
* A negative counter. Before 1.38: is counted. In 1.38: makes the pool invalid.
* `overhead` of a pod with resources in `status`. Before 1.38: counts twice. In 1.38: counts once.
* In scores, a container without a request in a bound pod with pod-level requests. Before 1.38: counts only if
  the pod requests none of that resource. In 1.38: counts.
* A spread constraint with `labelSelector: {}`. Before 1.38: counts no pod. In 1.38: counts every pod of the
  namespace.
* In kube-scheduler's preemption, a budget with `selector: {}`, or for a pod without labels. Before 1.38: is
  ignored. In 1.38: counts.
* The victim at equal priority and age. Before 1.38: undefined in kube-scheduler, and by name here. In 1.38:
  the higher UID.

These work wherever the API server stores the field:

* List attributes. `matchAttribute` needs a value that all devices have, and `distinctAttribute` that no two
  have a common one. A single value is a list of one.
* `skipNodeOperations` needs the node feature `DRAOptionalNodeOperations`, and is copied into each result. A
  driver that skips `NodePrepareResources` cannot refuse other keys.
* `deviceSelector` of a DeviceTaintRule selects every device with `all: true` or `{}`, and none if it is
  missing.
* `consumedCapacity` counts under both spellings, so a driver can change the spelling on a device in use.
  kube-scheduler before 1.38 overbooks such a device.
* `extendedResourceRequest` concerns only converted pods.
* A pod certificate with an ML-DSA key needs the node feature `PodCertificateMLDSA`.
* `status.extraNodeAllocatableResources` counts on the pod's node. Limits for `swap` and `pids` do not.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple, override

_VERSION: Final = re.compile(r"v?([0-9]{1,4})\.([0-9]{1,4})(?:\.[0-9]+)?(?:\+|[-+][0-9A-Za-z._+-]+)?")


class KubernetesVersion(NamedTuple):
    """A release without its patch number. Later releases are greater."""

    major: int
    minor: int

    @override
    def __str__(self) -> str:
        return f"{self.major}.{self.minor}"


OLDEST_VERSION: Final = KubernetesVersion(1, 36)
"""The first release with consumable capacity on by default."""
DEFAULT_VERSION: Final = KubernetesVersion(1, 37)
"""The version to follow if there is no server to ask."""
V1_38: Final = KubernetesVersion(1, 38)


def parse_kubernetes_version(text: str) -> KubernetesVersion:
    """Parse a version as people and servers write it. Raises ValueError, also for an unsupported release."""
    match = _VERSION.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{text!r} is not a Kubernetes version such as 1.38 or v1.37.2")
    version = KubernetesVersion(int(match[1]), int(match[2]))
    if version < OLDEST_VERSION:
        raise ValueError(f"Kubernetes {version} is not supported; {OLDEST_VERSION} or newer is needed")
    return version


def version_of_server(answer: Mapping[str, Any]) -> KubernetesVersion:
    """The version in an answer of ``/version``, or the default if it has no supported one.

    An emulated version does not count. It sets feature gates, and the allocator differs without any gate.
    """
    for text in (str(answer.get("gitVersion")), f"{answer.get('major')}.{answer.get('minor')}"):
        with suppress(ValueError):
            return parse_kubernetes_version(text)
    return DEFAULT_VERSION
