"""Says why a pod stays, with the volume or rule, and with what would let it move.

The texts name objects of the pod's namespace. So only commands use them, whose users may read the pod.
"""

from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.core.local_data import SAFE_VOLUMES
from sharing_affinity.api.keys import some
from sharing_affinity.engine.features.moves import budgets, overlap
from sharing_affinity.engine.features.moves.baseline import Loss
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.engine.features.moves.movers import Movers, services_losing
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.workloads.reader import Stay

NO_OVERLAP: Final = "its replacement does not fit beside it"
NO_ROOM: Final = "no other device has room for its replacement"
UNPROVEN: Final = (
    "it has no readiness probe, so the operator cannot know that a new pod works; "
    "add a probe or minReadySeconds, or run `sharing-affinity rebalance`"
)
_REMEDIES: Final = {
    Stay.OPEN_MOVE: "`sharing-affinity rebalance --max-moves=0` finishes it",
    Stay.NO_RETURN: "look for a cordon or taint on its node, NeverSetLock, or an exceeded lock limit",
    Stay.SHARED_CLAIM: "use a ResourceClaimTemplate",
    Stay.OTHER_LABEL: "put the label into the pod template",
}


def why_stays(state: Handle, movers: Movers, pod: Pod, *, is_operator: bool) -> str:
    """Say why the replacement of a pod cannot start first, wherever it would go. Empty: it can."""

    def starts_first(pod: Pod) -> bool:
        return not overlap.downtime(state, pod)

    objection = movers.objection_to(pod, starts_first)
    if objection and objection is not Stay.EMPTY_DIR:
        return of_objection(state, pod, objection)
    # A flag overcomes an emptyDir. So also name what else keeps the pod.
    further = movers.deleting_empty_dirs().objection_to(pod, starts_first) if objection else None
    is_unproven = is_operator and not (state.options.repack or overlap.proves_readiness(state, pod))
    other = (
        (of_objection(state, pod, further) if further else "")
        or overlap.downtime(state, pod)
        or of_budgets(state, pod, starts_first=True)
        or (UNPROVEN if is_unproven else "")
    )
    return ". Also, ".join(filter(None, (other, of_objection(state, pod, objection) if objection else "")))


def of_objection(state: Handle, pod: Pod, objection: Stay) -> str:
    if objection is Stay.EMPTY_DIR:
        volumes = pod.replica.local_data.empty_dirs
        consent = f"that needs --delete-emptydir-data, or {_annotation(volumes)}"
        return f"its data in emptyDir {some(volumes)} would be deleted; {consent}"
    if objection is Stay.GROUP and pod.group:
        return f"it is in PodGroup {pod.meta.namespace}/{pod.group}, and {objection}"
    if objection is Stay.SERVICE:
        services = some([one.meta.name for one in services_losing(state, pod)])
        return f"Service {services} would not select its replacement; put the labels into the pod template"
    return f"{objection}; {_REMEDIES[objection]}" if objection in _REMEDIES else str(objection)


def of_budgets(state: Handle, pod: Pod, *, starts_first: bool) -> str:
    if (budget := budgets.against_move(state, pod, starts_first=starts_first)) is None:
        return ""
    if len(state.surroundings.budgets.guarding(pod)) > 1:
        return "it has more than one PodDisruptionBudget, so Kubernetes refuses its eviction"
    return f"PodDisruptionBudget {budget.meta.namespace}/{budget.meta.name} allows no eviction"


def of_loss(pod: Pod, loss: Loss | None) -> str:
    if loss is Loss.HOST_PATH and (volumes := pod.replica.local_data.host_paths):
        consent = f"to give that up, add {_annotation(volumes)}"
        return f"its volume {some(volumes)} is a hostPath of its node; {consent}"
    return loss or ""


def why_no_place(destinations: Destinations, overlaps: bool) -> str:
    """Say why a pod that may move finds no place. Empty: no other device has room for it."""
    pod = destinations.pod
    if arrival := destinations.without_baseline(overlaps=overlaps):
        return of_loss(pod, destinations.loss(arrival))
    if not (overlaps and destinations.without_baseline()):
        return ""
    if pod.replica.host_network or pod.host_ports:
        return "it uses ports of its node, and no other node has room for its replacement"
    return NO_OVERLAP


def _annotation(volumes: tuple[str, ...]) -> str:
    return f'the pod annotation {SAFE_VOLUMES}: "{",".join(volumes)}"'
