"""The waiting pods that more nodes could help, in the order in which a plan takes them."""

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator
from typing import Final, NamedTuple

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine.extension_points import Resort
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.state.pod_groups import GroupKey, group_key
from sharing_affinity.engine.types import NotServed, PodKey, Reason, Unplaced
from sharing_affinity.nodes.domains import HOSTNAME

_SHORTAGES: Final = (
    Cause.NO_GROUP_DEVICE,
    Cause.NO_DEVICES,
    Cause.WITHDRAWN,
    Cause.NOTHING_PUBLISHED,
    Cause.GANG_WITHOUT_ROOM,
)


class Batch(NamedTuple):
    """Equal pending pods, the oldest first. If ``certain``, they fit on no existing node, now or soon."""

    pods: list[Pod]
    certain: bool


class Party(NamedTuple):
    """Pending pods that are planned together: one batch, or all batches of a gang.

    If fewer than ``needed`` pods get a node, none of them starts.
    """

    batches: list[Batch]
    needed: int


def parties(state: AutoscalingHandle, groups: Iterable[NodeGroup], resting: frozenset[str]) -> list[Party]:
    """Return the pending pods that more nodes could help, grouped and ordered for planning.

    A batch is left out if one of its pods is in back-off (``resting``), because a node would not serve its
    other pods either.
    """
    found: list[Party] = []
    gangs: dict[GroupKey, Party] = {}
    refused = Counter(group_key(pod) for pod in _refused_members(state))
    for batch in _batches(state, groups):
        if resting and any(pod.meta.uid in resting for pod in batch.pods):
            continue
        if not (needed := state.groups.needed(pod := batch.pods[0])):
            found.append(Party([batch], 0))
        elif (key := group_key(pod)) in gangs:
            gangs[key].batches.append(batch)
        else:
            gangs[key] = Party([batch], needed - len(state.groups.members(pod).ready) + refused[key])
            found.append(gangs[key])
    return found


def _refused_members(state: AutoscalingHandle) -> Iterator[Pod]:
    """Yield the pending members of PodGroups that the operator has refused, and that have no place yet."""
    for answer, keys, _ in state.pending.refused():
        if answer.reason not in (Reason.NOT_OURS, Reason.EXTRACTION_PENDING, Reason.WAITING):
            pods = (state.pods[key] for key in keys)
            yield from (pod for pod in pods if pod.group and pod.key not in state.groups.members(pod).placed)


def _batches(state: AutoscalingHandle, groups: Iterable[NodeGroup]) -> list[Batch]:
    """Return the pods that lack a node, in batches of equal pods, the highest priority first.

    Within a priority, pods with node constraints come first, because other pods can fill up their nodes.
    """
    found = []
    for answer, keys, current in state.pending.refused():
        has_help = answer.finding is None and state.help_before(Resort.NEW_NODES, next(iter(keys)))
        if _is_shortage(answer) and not has_help:
            in_gang = answer.finding is not None and answer.finding.cause is Cause.GANG_WITHOUT_ROOM
            for equal in _by_likeness(state, keys) if in_gang else (keys,):
                if pods := [state.pods[key] for key in equal if not _is_on_its_way(state, key)]:
                    pods.sort(key=lambda pod: (pod.meta.created, pod.key))
                    found.append(Batch(pods, current and answer.retry_at is None and not in_gang))
    given = {HOSTNAME, *(label for group in groups for label in group.node_selector)}
    return sorted(found, key=lambda batch: _order(state, batch.pods[0], given))


def _order(state: AutoscalingHandle, pod: Pod, given: set[str]) -> tuple[int, int, str, PodKey]:
    terms = pod.node_affinity.terms if pod.node_affinity is not None else ()
    labels = {*pod.node_selector, *(requirement.key for term in terms for requirement in term.expressions)}
    volumes = state.population.volumes(pod)
    tied = volumes is not None and not volumes.problem and any(volumes.affinities())
    return -pod.priority, -len(labels - given) - tied, pod.meta.created, pod.key


def _is_shortage(answer: Unplaced | NotServed) -> bool:
    return answer.reason is Reason.NO_NODE and (answer.finding is None or answer.finding.cause in _SHORTAGES)


def _by_likeness(state: AutoscalingHandle, keys: Collection[PodKey]) -> Collection[list[PodKey]]:
    equal: dict[Hashable, list[PodKey]] = {}
    for key in keys:
        equal.setdefault(state.likeness(key), []).append(key)
    return equal.values()


def _is_on_its_way(state: AutoscalingHandle, key: PodKey) -> bool:
    """Check whether a pending pod needs no new node, because it is bound or nominated to a node.

    For a pod with a plan that evicts, check instead that all its victims are terminating or gone.
    """
    pod, plan = state.pods[key], state.reservations.by_preemptor.get(key)
    if plan is None or not plan.victims:
        return bool(pod.node_name or pod.nominated_node)
    holders = (holder for device in plan.devices for holder in state.pods_on(device))
    return all(holder.meta.deleting for holder in holders if holder.meta.uid in plan.victims)


def still_waits(state: AutoscalingHandle, pod: Pod) -> bool:
    """Check whether a pod still needs a node. Pods may be placed or deleted between the steps of a plan."""
    exists = pod.key in state.pending and state.pods[pod.key].meta.uid == pod.meta.uid
    has_node = pod.key in state.population.usage.placements() and not state.reservations.awaits_victims(pod)
    return exists and not has_node and not state.is_served(pod)


def first_waiting(state: AutoscalingHandle, pods: Iterable[Pod]) -> Pod | None:
    return next((pod for pod in pods if still_waits(state, pod)), None)
