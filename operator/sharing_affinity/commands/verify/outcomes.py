"""Derives the state of a test pod of ``sharing-affinity verify`` from the pod, its claim and its Events."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.reasons import POD_CONDITION_REASONS, Reason

_NOT_PREPARED: Final = "FailedPrepareDynamicResources"
_ANSWER: Final = re.compile(
    r"NodePrepareResources(?: failed for ResourceClaim \S+"
    r"|: rpc error: code = (?!Unavailable|DeadlineExceeded|Canceled)\w+ desc =):? (.*)",
    re.DOTALL,
)
"""Matches the driver's own error in an Event. The kubelet uses the same Event for an unreachable driver."""


@dataclass(frozen=True, slots=True)
class PodState:
    """The state of a test pod.

    ``waits`` says that the operator found no device. ``refusals`` counts the driver's errors, and ``answer``
    is the last error.
    """

    message: str
    allocation: ReadOnlyJSON = field(default_factory=dict)
    ended: bool = False
    waits: bool = False
    prepared: bool = False
    refusals: int = 0
    answer: str = ""


def of(pod: ReadOnlyJSON | None, claim: ReadOnlyJSON | None, events: Iterable[ReadOnlyJSON]) -> PodState:
    """Return the state of a test pod. ``events`` may have all Events of the namespace."""
    status = pod["status"] if pod else {}
    if not pod or "deletionTimestamp" in pod["metadata"] or status.get("phase") in ("Failed", "Succeeded"):
        return PodState(f"it has ended: {status.get('message') or 'something deleted it'}", ended=True)
    own = [event for event in events if event["regarding"].get("name") == pod["metadata"]["name"]]
    notes = {event["reason"]: event.get("note", "") for event in own}
    conditions = {entry["type"]: entry for entry in status.get("conditions") or ()}
    scheduled = conditions.get("PodScheduled", {}).get("message")
    allocation = ((claim or {}).get("status") or {}).get("allocation")
    if not allocation:
        said = next((notes[reason] for reason in POD_CONDITION_REASONS if reason in notes), scheduled)
        return PodState(said or "the operator has not allocated its claim", waits=Reason.NO_NODE in notes)
    # The kubelet prepares claims before it pulls the image, so the image does not matter.
    if conditions.get("PodReadyToStartContainers", {}).get("status") == "True" or "Pulling" in notes:
        return PodState("it got the devices", allocation, prepared=True)
    if not pod["spec"].get("nodeName"):
        awaited = {
            c for result in allocation["devices"]["results"] for c in result.get("bindingConditions", ())
        }
        said = (
            f"its devices have the binding conditions {', '.join(sorted(awaited))}" if awaited else scheduled
        )
        return PodState(f"kube-scheduler has not bound it: {said or 'no reason is given'}", allocation)
    if sandbox := notes.get("FailedCreatePodSandBox"):
        return PodState(sandbox, allocation)
    failures = (event for event in own if event["reason"] == _NOT_PREPARED)
    answers = [(found[1], _count(e)) for e in failures if (found := _ANSWER.search(e.get("note", "")))]
    if not answers:
        return PodState(notes.get(_NOT_PREPARED, "the kubelet has not started it"), allocation)
    answer, refusals = answers[-1][0], sum(count for _, count in answers)
    return PodState(f"the driver refuses it: {answer}", allocation, refusals=refusals, answer=answer)


def _count(event: ReadOnlyJSON) -> int:
    return int((event.get("series") or {}).get("count") or event.get("deprecatedCount") or 1)
