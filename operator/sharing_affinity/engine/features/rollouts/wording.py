"""The texts of remedies. The manual has a table of them."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple, override

from sharing_affinity.api.keys import some
from sharing_affinity.api.names import DELETE_BY_DEVICE_ANNOTATION
from sharing_affinity.engine.features.rollouts.cordons import Uncordoned
from sharing_affinity.engine.features.rollouts.course import Rollout

OUTRANKED: Final = "; keep the old pods running: a pending pod of higher priority could take their devices"


class Remedy(NamedTuple):
    """A change that would let a stalled rollout finish, and the most replicas that are ``down`` with it.

    ``down`` is 0 if the remedy ends no pod that the update strategies would not end anyway.
    """

    text: str
    down: int = 0

    @override
    def __str__(self) -> str:
        return f"{self.text} (up to {self.down} replica(s) down)" if self.down else self.text


def advice(remedies: Iterable[Remedy]) -> str:
    """Join remedies into one text, the least harmful first."""
    return ", or ".join(map(str, sorted(dict.fromkeys(remedies), key=lambda remedy: remedy.down)))


def with_annotation(plain: Sequence[Remedy], remedies: Sequence[Remedy], rollouts: Sequence[Rollout]) -> str:
    """Return the advice to annotate pods for deletion by device, and then to apply one of ``remedies``.

    Remedies that take no replica down, and also work without the annotation (``plain``), are listed first.
    """
    first = [remedy for remedy in remedies if remedy in plain and not remedy.down]
    annotate = f"annotate the pods of {titles(rollouts)} with {DELETE_BY_DEVICE_ANNOTATION}=true"
    then = advice(remedy for remedy in remedies if remedy not in first)
    return advice([*first, Remedy(f"{annotate}; once they have a deletion cost, {then}")])


def titles(rollouts: Iterable[Rollout]) -> str:
    return " and ".join(rollout.title for rollout in rollouts)


def max_unavailable(rollout: Rollout, number: int, *, named: bool) -> str:
    if named:
        return f"set maxUnavailable of {rollout.title} to {number}"
    return f"set maxUnavailable to {number}"


def all_at_once(rollout: Rollout, *, named: bool) -> str:
    if rollout.kind == "Deployment":
        return f"use the strategy Recreate for {rollout.title}" if named else "use the strategy Recreate"
    pods = f"{len(rollout.old)} old pod(s)"
    return f"delete the {pods} of {rollout.title} at once" if named else f"delete its {pods} at once"


def raise_limits(limits: Mapping[str, int]) -> str:
    higher = " and ".join(f"to {limit} for driver {driver}" for driver, limit in limits.items())
    return f"have the namespace's lock limit raised {higher}"


def uncordon(uncordoned: Uncordoned) -> str:
    devices = ["/".join(device[1:]) for device in sorted(uncordoned.devices)]
    names = {"node": sorted(uncordoned.nodes), "device": devices}
    return " and ".join(f"uncordon {what}(s) {some(listed, 8)}" for what, listed in names.items() if listed)
