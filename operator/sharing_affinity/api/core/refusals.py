"""What the message of the pod condition PodScheduled says about kube-scheduler's last attempt.

The message is no API. If its words change, the operator waits longer, or wakes a pod without need.
"""

from dataclasses import dataclass
from typing import Final
from zlib import crc32

from sharing_affinity.api.parsing.frozen import constructor

FOR_CLAIMS: Final = ("cannot allocate all claims", "resourceclaim")
"""Words of kube-scheduler if claims are among the reasons why it could not place a pod."""
_OF_KNOWN_FILTERS: Final = (
    "Insufficient ",
    "Too many pods",
    "free ports",
    "affinity rules",
    "topology spread",
    "volume",
)
"""Words of the filters that the operator has too, and whose result changes with other pods."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why kube-scheduler could not place a pod. ``message`` is a checksum."""

    message: int
    for_claims: bool
    """A node was refused for a claim. Only then does an allocation make kube-scheduler try again."""
    for_affinity: bool = False
    """A node was refused for inter-pod affinity or anti-affinity."""
    no_node: bool = False
    """No node fitted this pod. False after an error, and if only the pod's group was refused."""
    unallocated: bool = False
    """kube-scheduler saw a claim of the pod without an allocation."""
    deallocated: bool = False
    """kube-scheduler has cleared the allocation of a claim in this attempt."""
    unavailable: bool = False
    """A node was refused because a claim is allocated for another one."""
    may_pass: bool = False
    """The cause is an error, or one whose end the operator can see."""


_new_refusal: Final = constructor(Refusal)


def read_refusal(message: str, reason: str = "") -> Refusal:
    """Read a message. Its part about preemption describes nodes without their victims, and does not count."""
    reasons = message.partition("preemption: ")[0]
    return _new_refusal(
        crc32(message.encode()),
        for_claims=any(words in reasons for words in FOR_CLAIMS),
        for_affinity="affinity rules" in reasons,
        no_node=reasons.startswith("0/"),
        unallocated=FOR_CLAIMS[0] in reasons,
        deallocated="deallocation of ResourceClaim completed" in reasons,
        unavailable=FOR_CLAIMS[1] in reasons,
        may_pass=reason == "SchedulerError" or any(words in reasons for words in _OF_KNOWN_FILTERS),
    )
