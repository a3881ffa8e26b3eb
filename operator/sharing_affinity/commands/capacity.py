"""The answer of ``sharing-affinity capacity`` as data. `docs/schemas/capacity.schema.json` has the fields."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.api.findings import Actor, Cause, Variant
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks import unusable_devices
from sharing_affinity.commands import advice
from sharing_affinity.commands.cluster import unstarted_holders
from sharing_affinity.commands.explain.staying_pods import StayingPods
from sharing_affinity.commands.rebalance.remedy import Remedies, Remedy
from sharing_affinity.engine import Placed, PodKey
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.drains import Drain, Drains, DrainSearch
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.engine.features.room_planner.urgency import by_urgency
from sharing_affinity.engine.relocation import loose_among
from sharing_affinity.engine.reports.capacity import (
    Availability,
    DeviceUse,
    Obstacle,
    Use,
    by_lock,
    reported_as,
    tally,
)
from sharing_affinity.engine.reports.models import device_models, has_several_models
from sharing_affinity.engine.reports.waiting import OUTAGES, Category, Refused, Waiting
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation

_EXPLAINED_GROUPS: Final = 3


def report(simulation: Simulation, devices: Sequence[DeviceUse], namespace: str = "") -> JSON:
    """Build the JSON report of ``capacity``, with one entry for each driver.

    The simulation must already have a decision for each pending pod. With a ``namespace``, only its pods are
    listed as waiting or never started.
    """
    engine, now = simulation.engine, simulation.now
    waiting = [*engine.reports.waiting_pods(), *_misfits(simulation)]
    listed = waiting
    if namespace:
        misfits = (group for group in _misfits(simulation) if group.pod[0] == namespace)
        listed = [*engine.reports.waiting_pods(namespace), *misfits]
    groups = engine.reports.refused_groups()
    shortages = advice.shortages(groups)
    unserved = by_importance(pod for one in shortages if not one.is_served for pod in one.pods)
    refused = [(one.group.driver, pod) for one in groups if not one.is_served for pod in one.pods]
    remedy, plan, search, drains = _best_steps(simulation, unserved, rebalances=bool(refused))
    served = Counter(plan.served.values())
    repacking = DrainSearch(engine.handle, now, repacking=True).run()
    names = (
        {driver for driver, _ in engine.reports.affinity_pools()}
        | {group.driver for group in waiting}
        | plan.nodes.keys()
    )
    drivers, staying = [], StayingPods(simulation)
    for name in sorted(names, key=lambda name: (not name, name)):
        own = [device for device in devices if device.id[0] == name]
        emptied = [drain for drain in repacking.drains if drain.device.id[0] == name]
        spare = _spare(simulation, own, emptied)
        spreads = any(pool.spreads for pool in engine.reports.pools_of(name))
        if spreads and not any(group.driver == name for group in waiting):
            emptied = []  # repacking would crowd the pods
        drivers.append(
            {
                "driver": name or None,
                **_devices(own),
                **_unusable(simulation, own),
                **_never_started(simulation, own, namespace),
                **_short_of_room(simulation, name),
                **_bounds(simulation, name, own),
                "waiting": _waiting(simulation, (group for group in listed if group.driver == name)),
                **_not_shareable(group for group in waiting if group.driver == name),
                **_served_by_operator(one for one in shortages if one.group.driver == name),
                **_paused_moves(simulation, (one for one in shortages if one.group.driver == name)),
                **_cordons([one for one in groups if one.group.driver == name]),
                **_stays(simulation, staying, remedy, [one for one in shortages if one.group.driver == name]),
                **_rebalance(remedy, (pod for driver, pod in refused if driver == name)),
                "scaleUp": {
                    "nodes": plan.nodes[name],
                    "pods": served[name],
                    **_kinds(simulation, plan, name),
                },
                "drains": [fields for device, fields in drains.items() if device[0] == name],
                **spare,
                "repacking": _won(len(emptied), sum(len(drain.moves) for drain in emptied)),
            }
        )
    placed = sum(isinstance(decision, Placed) for decision in simulation.decisions.values())
    placed += sum(1 for key in simulation.joined if _driver_of(simulation, key, names))
    complete = search.complete and repacking.complete
    won = {"repacked": _won(*simulation.repacked)} if simulation.repacked else {}
    return {"drivers": drivers, "fittingPods": placed, "drainsComplete": complete, **won}


def devices_only(simulation: Simulation, devices: Sequence[DeviceUse], namespace: str = "") -> JSON:
    """Build the report of ``capacity`` with only the devices, and no decisions on pending pods or drains."""
    empty = {"waiting": [], "scaleUp": {"nodes": 0, "pods": 0}, "drains": [], "repacking": _won(0, 0)}
    drivers = []
    for name in sorted({driver for driver, _ in simulation.engine.reports.affinity_pools()}):
        own = [device for device in devices if device.id[0] == name]
        troubles = _unusable(simulation, own) | _never_started(simulation, own, namespace)
        drivers.append({"driver": name, **_devices(own), **troubles, **empty})
    return {"drivers": drivers, "fittingPods": 0, "drainsComplete": False, "devicesOnly": True}


class _Steps(NamedTuple):
    """A run of ``rebalance``, and the nodes or drains for the pods that still wait after that run."""

    remedy: Remedy | None
    scale_up: ScaleUp
    search: Drains
    drains: dict[DeviceId, JSON]

    def count_served(self) -> int:
        by_drains = {key for drain in self.search.drains for key in drain.served}
        return len(by_drains.union(self.remedy.served if self.remedy else ()))


def _best_steps(simulation: Simulation, waiting: Sequence[Pod], *, rebalances: bool) -> _Steps:
    """Plan the steps so that no pod restarts twice: ``rebalance`` uses no device that is drained afterwards.

    The reader cordons these devices first. If that serves fewer pods, other devices are drained instead.
    """
    first = _steps(simulation, waiting, Remedies(simulation) if rebalances else None)
    if first.remedy is None or not (contested := first.remedy.devices.intersection(first.drains)):
        return first
    second = _steps(simulation, waiting, Remedies(simulation, first.drains), spares=True)
    valid = [second] if contested.issubset(second.drains) else []
    if not valid or second.count_served() < first.count_served():
        valid.append(_steps(simulation, waiting, Remedies(simulation), spares=True))
    return max(valid, key=_Steps.count_served)


def _steps(
    simulation: Simulation, waiting: Sequence[Pod], remedies: Remedies | None, *, spares: bool = False
) -> _Steps:
    """Plan the steps once. With ``spares``, no device is drained that ``rebalance`` uses."""
    engine, now = simulation.engine, simulation.now
    with engine.handle.scenario() as world:
        remedy = remedies.best(world) if remedies else None
        if remedy is not None and not remedy.served:
            remedy = None
        served = remedy.served if remedy else frozenset()
        # A workload that `rebalance` gives a pod needs no second pod first.
        waiting = by_urgency(engine.handle, sorted(waiting, key=lambda pod: pod.key not in served))
        waiting = [pod for pod in waiting if pod.key not in served]
        scale_up = at_once(engine.node_planner.plan(now))
        spared: Collection[DeviceId] = remedy.devices if remedy and spares else ()
        search = DrainSearch(engine.handle, now, repacking=False).run_for(waiting, spared)
        return _Steps(remedy, scale_up, search, advice.drains_fields(simulation, search.drains))


def _served_by_operator(shortages: Iterable[Refused]) -> JSON:
    pods = by_importance(pod for one in shortages if one.is_served for pod in one.pods)
    return {"servedByOperator": [pod_fields(pod.key) for pod in pods]} if pods else {}


def _paused_moves(simulation: Simulation, shortages: Iterable[Refused]) -> JSON:
    waiting: dict[str, list[JSON]] = {}
    for pod in by_importance(pod for one in shortages if not one.is_served for pod in one.pods):
        if pause := simulation.engine.take_back.pauses.of(pod.key):
            waiting.setdefault(str(pause), []).append(pod_fields(pod.key))
    found = [{"for": pods, "reason": reason} for reason, pods in waiting.items()]
    return {"pausedMoves": found} if found else {}


def _stays(
    simulation: Simulation, staying: StayingPods, remedy: Remedy | None, shortages: Sequence[Refused]
) -> JSON:
    """Return the field ``stays``, for the most important groups of pods that the operator does not serve."""
    found: dict[tuple[str, str], JSON] = {}
    firsts = by_importance(by_importance(one.pods)[0] for one in shortages if not one.is_served)
    for pod in by_urgency(simulation.engine.handle, firsts)[:_EXPLAINED_GROUPS]:
        for stay in staying.in_the_way(pod.key, remedy if remedy and pod.key in remedy.served else None):
            found.setdefault((stay["namespace"], stay["name"]), stay)
    return {"stays": list(found.values())} if found else {}


def _rebalance(remedy: Remedy | None, refused: Iterable[Pod]) -> JSON:
    waiting = by_importance(refused)
    if remedy is None or not (pods := [pod_fields(pod.key) for pod in waiting if pod.key in remedy.served]):
        return {}
    return {"rebalance": {"for": pods, "moves": remedy.total_moves, "command": remedy.command}}


def _cordons(groups: Sequence[Refused]) -> JSON:
    found = advice.uncordons(groups)
    return {"cordons": found} if found else {}


def _kinds(simulation: Simulation, plan: ScaleUp, driver: str) -> JSON:
    """Return the field ``kinds``, if nodes are missing and the driver has devices of several models."""
    new_nodes = [new for new in plan.new_nodes if new.driver == driver]
    if not (new_nodes and has_several_models(simulation.engine.reports.pools_of(driver))):
        return {}
    return {"kinds": advice.node_kinds(simulation.engine, new_nodes)}


def _not_shareable(groups: Iterable[Waiting]) -> JSON:
    found = any(group.finding.variant is Variant.NOT_SHAREABLE for group in groups)
    return {"notShareable": True} if found else {}


def _short_of_room(simulation: Simulation, driver: str) -> JSON:
    """Return the field ``shortOfRoom``, which lists the pods with several devices that lack room.

    Smaller pods are packed to keep room for these pods, so a smaller pod may get a device that has to change
    its setting.
    """
    reports = simulation.engine.reports
    if not any(pool.keeps_setting for pool in reports.pools_of(driver)):
        return {}
    pods = reports.pods_short_of_room(driver) if reports.options.scoring and reports.options.packing else []
    return {"shortOfRoom": [*map(pod_fields, pods)]} if pods else {}


def _spare(simulation: Simulation, devices: Sequence[DeviceUse], emptied: Sequence[Drain]) -> JSON:
    """Return the field ``spare``: by model, the clean devices, and those that repacking could free."""
    pools = simulation.engine.reports.pools
    models = device_models(pools[pool] for pool in {one.id[:2] for one in devices} if pool in pools)
    moves = {drain.device.id: len(drain.moves) for drain in emptied}
    by_model: dict[str, list[DeviceUse]] = {}
    for device in (one for one in devices if one.id in models):
        by_model.setdefault(models[device.id], []).append(device)
    rows = [
        {
            "model": model or None,
            "devices": len(own),
            "clean": sum(one.availability is Availability.CLEAN for one in own),
            "surplus": sum(lock.surplus for lock in loose_among(own)),
            "freeable": sum(one.id in moves for one in own),
            "moves": sum(moves.get(one.id, 0) for one in own),
        }
        for model, own in sorted(by_model.items())
    ]
    return {"spare": rows} if rows else {}


def _won(devices: int, moves: int) -> JSON:
    return {"devices": devices, "moves": moves}


def _driver_of(simulation: Simulation, key: PodKey, drivers: Container[str]) -> str:
    """Return the first of ``drivers`` that has a device allocated to the pod, or an empty string."""
    results = simulation.results_of(simulation.pods[key])
    return next((result["driver"] for result in results if result["driver"] in drivers), "")


def _misfits(simulation: Simulation) -> Iterator[Waiting]:
    """Yield the pending pods whose claims are allocated on a node on which the pod does not fit."""
    ours = {driver for driver, _ in simulation.engine.reports.affinity_pools()}
    for key, finding in simulation.misfits.items():
        if driver := _driver_of(simulation, key, ours):
            is_shortage = finding.cause.actor is Actor.NOBODY or finding.cause in OUTAGES
            category = Category.SHORTAGE if is_shortage else Category.USER
            yield Waiting(driver, category, finding, 1, key)


def _devices(devices: Sequence[DeviceUse]) -> JSON:
    sums = tally(devices)
    consumed = {name for device in devices for name in device.consumed}
    locks = sorted(by_lock(devices).items(), key=lambda entry: (-len(entry[1]), entry[0]))
    return {
        "devices": {state.value: sums.devices[state] for state in Availability},
        "unusable": {why.value: sums.obstacles[why] for why in Obstacle if sums.obstacles[why]},
        "capacity": _capacity(devices, Use, consumed),
        "locks": [
            {
                "lock": dict(keys),
                "devices": len(locked),
                "claims": len({hold.uid for device in locked for hold in device.occupancy.holds}),
                "capacity": _capacity(locked, (Use.USED, Use.STRANDED), consumed),
            }
            for (_, keys), locked in locks
        ],
    }


def _unusable(simulation: Simulation, devices: Sequence[DeviceUse]) -> JSON:
    """Return the field ``unusableDevices``, tainted devices first. An overlapped partition is no fault."""
    found = (one for one in devices if one.obstacle not in (None, Obstacle.OVERLAPPED))
    rows = unusable_devices.rows(simulation.engine.reports, sorted(found, key=lambda one: not one.taints))
    return {"unusableDevices": rows} if rows else {}


def _never_started(simulation: Simulation, devices: Sequence[DeviceUse], namespace: str) -> JSON:
    found = unstarted_holders.among(simulation, devices)
    if namespace:
        found = {
            device: {claim: pods for claim, pods in claims.items() if claim[0] == namespace}
            for device, claims in found.items()
        }
    pods = unstarted_holders.pods_on(found, (device.id for device in devices))
    alone = sum(unstarted_holders.hold_alone(found, device) for device in devices)
    return {"neverStarted": {"pods": [*map(pod_fields, pods)], "devices": alone}} if pods else {}


def _capacity(devices: Iterable[DeviceUse], uses: Iterable[Use], consumed: Container[str]) -> JSON:
    sums = tally(devices)

    def amount(name: str, use: Use) -> str:
        return str(sums.amount(name, *reported_as(use, is_consumed=name in consumed)))

    return {
        name: {"total": str(sums.amount(name, *Use))} | {use.value: amount(name, use) for use in uses}
        for name in sorted(sums.forms)
    }


def _waiting(simulation: Simulation, groups: Iterable[Waiting]) -> list[JSON]:
    """Count the pending pods by cause. The example of a cause is its pod with the highest priority."""
    pods = simulation.engine.reports.pods
    found: dict[tuple[Category, Cause], JSON] = {}
    for group in sorted(groups, key=lambda group: (-pods[group.pod].priority, group.pod)):
        entry = {
            "category": group.category.value,
            "cause": group.finding.cause.name,
            "pods": 0,
            "example": pod_fields(group.pod),
            "priority": pods[group.pod].priority,
            "reason": str(group.finding),
        }
        found.setdefault((group.category, group.finding.cause), entry)["pods"] += group.pods
    order = list(Category)
    return sorted(
        found.values(), key=lambda e: (-e["priority"], order.index(e["category"]), -e["pods"], e["cause"])
    )


def _bounds(simulation: Simulation, driver: str, devices: Sequence[DeviceUse]) -> JSON:
    """Return the report's fields on the driver's lock limits and accepted values, if the driver has any.

    The namespaces that are closest to their lock limit come first.
    """
    found: JSON = {}
    declared = simulation.engine.reports.inventory().drivers.get(driver)
    if declared is not None and declared.lock_limits:
        uses = simulation.engine.reports.limit_uses(driver, simulation.now)
        found["lockLimits"] = [
            {"namespace": use.namespace, "devices": use.devices, "limit": use.limit}
            for use in sorted(uses, key=lambda use: use.limit - use.devices)
        ]
    if declared is not None and (accepted := declared.accepted_values):
        locks = sorted({device.occupancy.keys for device in devices})
        found["notAccepted"] = [dict(keys) for keys in locks if accepted.refusal(keys, driver, "")]
    return found
