"""Says which operator setting would free a device for a pending pod, or what prevents that.

Only commands use this module. Their users may read the pods, so the texts name objects of other namespaces.
"""

from collections.abc import Collection, Iterable, Sequence
from typing import override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.core.surroundings import DisruptionBudget
from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import some
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.movers import Movers
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.plans.admission import Admission
from sharing_affinity.engine.features.plans.coming_room import is_room_coming
from sharing_affinity.engine.features.plans.holders import allowance_beside, holders_of
from sharing_affinity.engine.features.plans.outcome import is_served_soon
from sharing_affinity.engine.features.plans.outlook import stay_held
from sharing_affinity.engine.features.plans.repack_admission import RepackAdmission
from sharing_affinity.engine.features.preemption.planner import VictimPlanner
from sharing_affinity.engine.features.preemption.searches import limits_of
from sharing_affinity.engine.features.preemption.victims import Option
from sharing_affinity.engine.features.room_planner.on_demand import OnDemand
from sharing_affinity.engine.features.room_planner.planner import may_get_moves
from sharing_affinity.engine.features.take_back.limits import Limits
from sharing_affinity.engine.features.take_back.policy import OperatorPolicy
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.relocation import Lock, loose_among
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.scenario import locks_of
from sharing_affinity.engine.state.pod_groups import group_key
from sharing_affinity.engine.types import LockPreemption, NodeVerdict, Options, closes_any_device

_HELD = (Cause.LOCKED, Cause.UNKNOWN_LOCK, Cause.NO_CAPACITY, Cause.IN_USE)


def own_group(pod: Pod, nodes: Iterable[NodeVerdict], options: Options) -> Finding | None:
    """Return the finding that no device is freed for a pending pod because the pod is in a PodGroup.

    Returns None unless other claims on the devices are in the pod's way, and closing or repacking is on.
    """
    held = (device.reason.cause in _HELD for node in nodes for device in node.devices)
    return (
        Cause.GROUP_WITHOUT_PLAN(group=pod.group)
        if pod.group and (options.repack or closes_any_device(options)) and any(held)
        else None
    )


def _group_against_evictions(state: Handle, preemptor: Pod, devices: Collection[DeviceId]) -> Finding | None:
    """Return a finding that names a PodGroup whose pods on these devices prevent evictions.

    Returns None unless the preemptor has a higher priority than all pods on the devices.
    """
    pods = [pod for holder in holders_of(state, devices) for pod in holder.pods]
    member = next((pod for pod in pods if pod.group), None)
    if member is None or any(pod.priority >= preemptor.priority for pod in pods):
        return None
    names = ", ".join("/".join(device[1:]) for device in devices)
    group = f"{member.meta.namespace}/{member.group}"
    members = (pod for pod in state.pods.values() if pod.group and group_key(pod) == group_key(member))
    count = sum(not (pod.finished or pod.meta.deleting) for pod in members)
    return Cause.GROUP_IN_THE_WAY(devices=names, group=group, pods=count).lasts(state.outlast(pods))


class _WithoutBudgets(OperatorPolicy):
    @override
    def is_guarded(self, pod: Pod) -> bool:
        return False

    @override
    def may_be_evicted(self, pods: Collection[Pod]) -> bool:
        return True


def _moves_for(admission: Admission, attempt: Attempt, policy: type[OperatorPolicy]) -> list[Move] | None:
    """Return the moves that `--repack` would make for a pending pod.

    Raises `NotReady`.
    """
    state = admission.plans.state
    rules = policy(state, Movers(state, attempt.now), Limits(state), RepackAdmission(admission), evicts=True)
    return OnDemand(rules, {driver for driver, _ in locks_of(attempt)}).for_pod(attempt.pod)


def _could_repack(moves: Sequence[Move]) -> Finding:
    device = "/".join(moves[-1].source[0][1:])
    if evicted := ["/".join(move.pod.key) for move in moves if not move.overlaps]:
        return Variant.COULD_REPACK_WITH_DOWNTIME(device=device, victims=len(moves), evicted=some(evicted))
    return Cause.COULD_REPACK(device=device, victims=len(moves))


def _budget_against_moves(admission: Admission, attempt: Attempt) -> Finding | None:
    """Find a PodDisruptionBudget that forbids the moves that would free a device for a pending pod."""
    moves = _moves_for(admission, attempt, _WithoutBudgets) or []
    allowance, pods = allowance_beside(admission.plans, None), [move.pod for move in moves]
    # Pods move one after the other, so a budget has to allow only one eviction.
    if (budget := next(filter(None, (allowance.obstacle([pod]) for pod in pods)), None)) is None:
        return None
    name = f"PodDisruptionBudget {budget.meta.namespace}/{budget.meta.name}"
    guarded = Cause.BUDGET_IN_THE_WAY(situation=_could_repack(moves), budget=name)
    return guarded.lasts(admission.plans.state.outlast(pods))


def advice(admission: Admission, attempt: Attempt, *, is_paused: bool = False) -> Finding | None:
    """Return the operator setting that would help a pending pod, or the obstacle to preemption for it.

    An obstacle keeps the operator from closing a device, or from evicting pods. None: there is no advice.
    With ``is_paused``, a limit keeps the operator from moving pods for this one, whatever its flags are.
    """
    state, pod, plans = admission.plans.state, attempt.pod, admission.plans
    cools_down = state.revocable.cool_downs(attempt.pod_claims.ours)
    if cools_down and is_served_soon(state, pod, attempt.now):
        return None
    may_close = admission.may_close(attempt)
    if (own := plans.by_pod.get(pod.key)) is not None and own.content.replicas:
        return None
    mode = state.options.lock_preemption
    planner = VictimPlanner(plans, attempt, limits_of(admission, attempt.now, 1))  # any plan shows enough
    closing = planner.to_close() if may_close else None
    if closing and pod.key not in plans.by_pod and admission.displaced(pod, closing.devices) is None:
        return Cause.SHARE_CLOSED()
    may_move = may_get_moves(state, pod) and "PodDisruptionBudget" not in state.population.storage.unseen
    may_move &= not is_paused
    if may_move and (moves := _moves_for(admission, attempt, OperatorPolicy)):
        is_coming = is_room_coming(state, attempt, state.workloads(), attempt.now)
        return None if state.options.repack or is_coming else _could_repack(moves)
    if may_close and admission.may_evict(pod, attempt.now):
        if (evicting := planner.to_evict(allowance_beside(plans, None))) and evicting.victims:
            return _keeping_off(evicting) if mode != LockPreemption.EVICT else None
        wished = planner.to_evict(_Unlimited(state)) if mode == LockPreemption.EVICT else None
        if wished and (budget := allowance_beside(plans, None).obstacle(wished.victims)):
            name = f"PodDisruptionBudget {budget.meta.namespace}/{budget.meta.name}"
            guarded = Cause.BUDGET_IN_THE_WAY(situation=_keeping_off(wished), budget=name)
            return guarded.lasts(state.outlast(wished.victims))
        devices = own.content.devices if own else closing.devices if closing else ()
        if mode == LockPreemption.EVICT and (group := _group_against_evictions(state, pod, devices)):
            return group
    if state.options.repack and may_move and (forbidden := _budget_against_moves(admission, attempt)):
        return forbidden
    if pod.meta.uid in plans.evicted and not state.reservations.awaits_victims(pod):
        return Cause.EVICTED_IN_VAIN()
    expects_moves = closing and not is_paused and (state.options.repack or pod.key not in plans.by_pod)
    if expects_moves and (spread := _spread_out(attempt, state, planner)):
        return spread
    is_closed = closes_any_device(state.options) or pod.key in plans.by_pod
    if not closing or is_closed or _is_one_exclusive(state, closing.devices):
        return None
    held = ((device[0], state.ledger.occupancy(device)) for device in closing.devices)
    if all(one.shared and (driver, one.keys) in planner.locks for driver, one in held):
        return None  # the pod matches these locks, and lacks only capacity
    return Cause.COULD_CLOSE(device=_first(closing)).lasts(
        stay_held(state, pod, closing.devices, planner.locks)
    )


def _is_one_exclusive(state: Handle, devices: Collection[DeviceId]) -> bool:
    """Check whether ``devices`` is a single device that only one claim can use.

    No new pod can join such a device anyway. Closing exclusive devices helps only to gather several.
    """
    if len(devices) != 1:
        return False
    ((driver, pool, name),) = devices
    entries = (entry.device for entry in state.pools[driver, pool].devices if entry.name == name)
    return any(not device.allow_multiple and not device.counters for device in entries)


def _spread_out(attempt: Attempt, state: Handle, planner: VictimPlanner) -> Finding | None:
    """Return a finding with the number of devices that replicas could free by sharing fewer devices.

    Only the devices that the pending pod could use count.
    """
    drivers = {driver for driver, _ in planner.locks}

    def has_replicas(lock: Lock) -> bool:
        holders = holders_of(state, (device.id for device in lock.devices))
        return any(pod.owner for holder in holders for pod in holder.pods)

    def is_usable(device: DeviceUse) -> bool:
        node = state.nodes.get(device.node)
        return node is None or (not attempt.fixed(node) and device.id in attempt.matching_devices(node))

    uses = state.device_uses(sorted(pool for pool in state.pools if pool[0] in drivers))
    locks = list(filter(has_replicas, loose_among(uses)))
    locks = [lock._replace(emptiable=list(filter(is_usable, lock.emptiable))) for lock in locks]
    devices = sum(min(lock.surplus, len(lock.emptiable)) for lock in locks)
    return Cause.SPREAD_OUT(devices=devices) if devices else None


class _Unlimited(Allowance):
    @override
    def of(self, pod: Pod) -> list[DisruptionBudget]:
        return []


def _keeping_off(option: Option) -> Finding:
    victims = len(option.victims) + len(option.outcome.preempted.pods)
    return Cause.COULD_EVICT(device=_first(option), victims=victims)


def _first(option: Option) -> str:
    return "/".join(option.devices[0][1:])
