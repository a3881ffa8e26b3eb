"""The checks of ``sharing-affinity doctor`` for the product's own pods, and for pods in unfinished moves.

While a rollout of the operator is stuck, its old pods keep working, so all other checks pass.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from sharing_affinity.api.keys import some
from sharing_affinity.checks.findings import WARNING, CheckResult
from sharing_affinity.engine.features.moves.unfinished import FINISH_MOVES
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import unless_forbidden
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.runtime.moves.owner import released_pods

OURS: Final = "app.kubernetes.io/part-of=sharing-affinity"
_NO_IMAGE: Final = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
_CRASHES: Final = "the container ends again and again"


async def check(client: Client) -> list[CheckResult]:
    """Return warnings for the pods of this installation that do not start.

    Returns nothing if the caller may not list pods, because the other checks show the effects.
    """
    listed = await unless_forbidden(client.request("GET", PODS.path, params={"labelSelector": OURS}))
    return list(not_started(listed.get("items") or ())) if listed else []


async def moving(client: Client) -> list[CheckResult]:
    """Return a warning that names the pods that a move has released from their ReplicaSets.

    The cluster does not show whether ``rebalance`` still works on these moves.
    """
    released = await unless_forbidden(released_pods(client)) or ()
    if not (names := sorted("/".join(pod.key) for pod in released)):
        return []
    found = f"the move of pod {some(names)} is not finished, and no controller updates or scales such a pod"
    return [CheckResult("moves", WARNING, found, f"if this lasts, run `{FINISH_MOVES}`")]


def not_started(pods: Iterable[Mapping[str, Any]]) -> Iterator[CheckResult]:
    """Yield warnings for the pods whose containers cannot be pulled or created, or keep crashing.

    Pods of one namespace with the same problem share a warning.
    """
    found: dict[tuple[str, str], list[str]] = {}
    for pod in pods:
        statuses = (pod.get("status") or {}).get("containerStatuses") or ()
        problem = next(filter(None, map(_problem, statuses)), "")
        if problem and not pod["metadata"].get("deletionTimestamp"):
            found.setdefault((pod["metadata"]["namespace"], problem), []).append(pod["metadata"]["name"])
    for (namespace, problem), names in sorted(found.items()):
        command = "logs" if problem == _CRASHES else "describe pod"
        remedy = f"see `kubectl -n {namespace} {command} {min(names)}`"
        yield CheckResult("pods", WARNING, f"{some(sorted(names))}: {problem}", remedy)


def _problem(container: Mapping[str, Any]) -> str:
    state = container.get("state") or {}
    reason = (state.get("waiting") or {}).get("reason", "")
    if reason in _NO_IMAGE:
        return f"cannot pull image {container.get('image')}"
    if reason == "CreateContainerConfigError":
        return "cannot create the container"
    # Between two crashes, a container is briefly running or terminated.
    has_failed = ((container.get("lastState") or {}).get("terminated") or {}).get("exitCode")
    is_down = not container.get("ready") and (
        reason or state.get("terminated") or not container.get("started")
    )
    return _CRASHES if has_failed and is_down and container["restartCount"] > 1 else ""
