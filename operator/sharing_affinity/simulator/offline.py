"""Runs the engine on the objects of files: decides on all pending pods until nothing changes.

The result depends only on the input. Names, share IDs and times are derived from UIDs, and missing UIDs from
names. Time stands still, and only a rollout or repacking releases devices.
"""

import hashlib
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Final

from sharing_affinity.affinity.extraction import RequestKeys
from sharing_affinity.api import names
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored import record as records
from sharing_affinity.engine import (
    Applied,
    ClaimWrite,
    Decision,
    Engine,
    NotServed,
    Placed,
    PodKey,
    Unplaced,
)
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.state.what_if import any_share
from sharing_affinity.simulator import pod_affinity, repacking, rollout_steps
from sharing_affinity.simulator.api_server.inventory import EPOCH as EPOCH
from sharing_affinity.simulator.api_server.inventory import identity_of
from sharing_affinity.simulator.files import naming
from sharing_affinity.simulator.loading import build as build
from sharing_affinity.simulator.loading import load as load
from sharing_affinity.simulator.simulation import Rollout
from sharing_affinity.simulator.simulation import Simulation as Simulation

_ORDERS: Final = 4
"""The most rollouts that each go first in a play of their own."""


def nodes_of_slices(objects: Iterable[JSON]) -> list[JSON]:
    """Nodes with the names that slices contain, for callers who may not list nodes."""
    found = {(raw.get("spec") or {}).get("nodeName") for raw in objects if raw["kind"] == "ResourceSlice"}
    return [
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "uid": name, "labels": {"kubernetes.io/hostname": name}},
        }
        for name in sorted(filter(None, found))
    ]


def run(simulation: Simulation, *, moves: bool = True) -> Simulation:
    """Decide on all pending pods, in the operator's order, until nothing changes.

    Without ``moves``, the operator's moves are planned, but not carried out.
    """
    engine, decisions = simulation.engine, simulation.decisions
    play(simulation, moves=moves)
    for key in simulation.pods:
        # Equal pods share an answer, which may name a claim of another pod.
        if isinstance(decisions.get(key), NotServed | None):
            decisions[key] = engine.decide(key, EPOCH, _no_uuid)
    for rollout in simulation.rollouts:
        _name_remedies(simulation, rollout)
    if simulation.reload and any(rollout.has_chance for rollout in simulation.rollouts):
        _try_luck(simulation, simulation.reload())
    _try_orders(simulation)
    return simulation


def play(simulation: Simulation, *, moves: bool = True) -> None:
    """Decide, and take the steps of controllers and of repacking, until nothing changes."""
    settle(simulation)
    while (
        rollout_steps.roll(simulation)
        or (moves and repacking.play(simulation, settle))
        or _stop_keeping(simulation)
    ):
        settle(simulation)


def _stop_keeping(simulation: Simulation) -> bool:
    """End all reservations of devices for restarting workloads. Returns whether there were any.

    They would never expire, because the time of a simulation does not advance.
    """
    if was_keeping := simulation.engine.rollouts.restarts.release_all():
        simulation.engine.state.pending.renew()
    return was_keeping


def _name_remedies(simulation: Simulation, rollout: Rollout) -> None:
    """Give the pending pods of a stopped rollout the message that they would get in a cluster."""
    engine, decisions, pods = simulation.engine, simulation.decisions, rollout.starting
    refused = {key: decision for key in pods if isinstance(decision := decisions.get(key), Unplaced)}
    if refused:
        answer = final_answer(lambda: engine.explain(min(refused), simulation.now), engine.extract)
        if isinstance(answer, Unplaced) and answer.stall is not None:
            decisions |= {key: replace(decision, stall=answer.stall) for key, decision in refused.items()}
        is_proved = isinstance(answer, Unplaced) and answer.stall and answer.stall.cause is Cause.STALLED
        if isinstance(answer, Unplaced) and (not is_proved or any(r.has_chance for r in simulation.applied)):
            running = (pod for pod in simulation.every_pod.values() if pod.node_name and not pod.finished)
            rollout.awaits_others = any(pod.claims and pod.ends_by_itself for pod in running)
            rollout.awaits_others |= not answer.stall and simulation.has_node_groups


def _try_luck(simulation: Simulation, again: Simulation) -> None:
    """Note which of the stopped rollouts end if their old pods go in the best order."""
    again.lucky = True
    rollout_steps.begin(again, len(again.unapplied))
    check_stored(again)
    play(again)
    stopped = {identity_of(rollout.plan.workload.raw) for rollout in again.rollouts}
    for rollout in simulation.rollouts:
        rollout.ends_with_luck = identity_of(rollout.plan.workload.raw) not in stopped


def _try_orders(simulation: Simulation) -> None:
    """Note which rollouts end otherwise if one of them is quicker than the rest."""
    rollouts = {identity_of(one.plan.workload.raw): one for one in simulation.applied if one.plan.old}
    if simulation.reload is None or len(rollouts) < 2:
        return
    for first in list(rollouts)[:_ORDERS]:
        again = simulation.reload()
        again.unapplied = deque(
            sorted(again.unapplied, key=lambda r: identity_of(r.plan.workload.raw) != first)
        )
        check_stored(again)
        play(again)
        stopped = {identity_of(rollout.plan.workload.raw) for rollout in again.rollouts}
        for key, rollout in rollouts.items():
            rollout.races |= rollout.is_over == (key in stopped)


def check_stored(simulation: Simulation) -> None:
    """Check the stored plans as the leader has. Otherwise equal pods would get a second one."""
    engine, plans = simulation.engine, simulation.engine.preemption.described()
    for plan in plans:
        decide(engine, plan.pod, simulation.now - EPOCH)  # evaluates what the check needs
    for _ in plans:  # a review checks only some of them
        engine.review_plans(simulation.now)


def refuse_pending_pods(simulation: Simulation) -> None:
    """Give each pending pod its turn in the queue, because only that offers a refused pod for a plan."""
    engine, now = simulation.engine, simulation.now
    check_stored(simulation)
    for key in engine.state.pending.in_order():
        decide(engine, key, now - EPOCH)
    while engine.work(now, any_share):
        pass
    for uid in tuple(engine.state.assumed):
        engine.forget(uid)


def settle(simulation: Simulation) -> None:
    """Decide until nothing changes. No pod is created or deleted."""
    engine, decisions, now = simulation.engine, simulation.decisions, simulation.now
    arrived, simulation.arrived = simulation.arrived, []
    has_news = schedule(simulation, {*arrived, *simulation.misfits})
    while True:
        for decided in engine.run_until_settled(now, _no_uuid, explains=not simulation.retries_later):
            if isinstance(decision := decided.decision, Placed):
                decisions[decided.pod], has_news = decision, True
                simulation.starts.update(warm=decision.warm, cold=decision.cold)
                _write(simulation, decision)
                sharing = (simulation.users[write.namespace, write.name] for write in decision.writes)
                schedule(simulation, set(chain.from_iterable(sharing)))
                continue
            decisions |= {pod: decision for pod in decided.pods if not isinstance(decisions.get(pod), Placed)}
        if schedule(simulation, list(simulation.misfits)):
            has_news = True
        elif (followers := pod_affinity.refused(simulation)) and has_news:
            has_news = False
            engine.state.pending.renew()
        elif not pod_affinity.bind_awaited(simulation, followers):
            return


def decide(engine: Engine, key: PodKey, after: float = 0.0) -> Decision:
    """Decide on a pod after all extractions, ``after`` seconds later. Share IDs and times are derived from
    claim UIDs."""
    decision = final_answer(lambda: engine.decide(key, EPOCH + after, _no_uuid), engine.extract)
    return _derive_ids(decision) if isinstance(decision, Placed) else decision


def claim_keys(engine: Engine, key: PodKey) -> tuple[RequestKeys, ...]:
    """What the pod's claims yield. Extractors run also for pools that no node in reach of the pod has."""
    return final_answer(lambda: engine.placer.reader.keys_of_pod(key), engine.extract)


def _derive_ids(placed: Placed) -> Placed:
    return replace(placed, writes=tuple(_derived(write) for write in placed.writes))


def _no_uuid() -> str:
    return "00000000-0000-4000-8000-000000000000"


def _derived(write: ClaimWrite) -> ClaimWrite:
    allocation = _allocation(write)
    recorded = tuple(
        replace(entry, share_id=result["shareID"]) if "shareID" in result else entry
        for result, entry in zip(allocation["devices"]["results"], write.record.results, strict=True)
    )
    record = records.Record(write.record.attempt, allocation["allocationTimestamp"], recorded)
    return replace(write, allocation=allocation, record=record)


def _allocation(write: ClaimWrite) -> JSON:
    """The allocation of a write, with share IDs and a time that are derived from the claim's UID."""
    moment = int.from_bytes(hashlib.sha256(write.uid.encode()).digest()[:4]) % (365 * 24 * 3600)
    results = [
        {**result, "shareID": naming.uid(f"{write.uid}/{index}")} if "shareID" in result else result
        for index, result in enumerate(write.allocation["devices"]["results"])
    ]
    return {
        **write.allocation,
        "devices": {**write.allocation["devices"], "results": results},
        "allocationTimestamp": format_time(EPOCH + moment),
    }


def _write(simulation: Simulation, placed: Placed) -> None:
    """Store a decision in its claims.

    The engine has assumed it, so its devices count already. To observe the claims costs as much as the
    decision. So that is done only if a gang, a rollout, or another pod with the same claim waits for it.
    """
    keys = [(write.namespace, write.name) for write in placed.writes]
    shared = any(len(simulation.users[key]) > 1 for key in keys)
    awaited = shared or simulation.rollouts or simulation.every_pod[placed.pod].group
    for key, write in zip(keys, placed.writes, strict=True):
        raw = simulation.claims[key]
        status = {
            **(raw.get("status") or {}),
            "allocation": _allocation(write),
            "reservedFor": [write.reserved_for],
        }
        simulation.claims[key] = raw = {**raw, "status": status}
        if awaited:
            record = records.encode(_derived(write).record.with_attempt("simulated"))
            annotations = {**(raw["metadata"].get("annotations") or {}), names.RECORD_ANNOTATION: record}
            raw["metadata"] = {**raw["metadata"], "annotations": annotations}
            simulation.engine.observe(Applied(raw), simulation.now)


def schedule(simulation: Simulation, keys: Iterable[PodKey]) -> bool:
    """Play kube-scheduler for the pods whose claims are allocated, which have only the node of these claims.

    Returns whether one of them got its node.
    """
    engine, joined = simulation.engine, simulation.joined
    before = len(joined)
    pods = [
        simulation.pods[key] for key in keys if key in simulation.pods and engine.reports.pinned_node(key)
    ]
    for pod in by_importance(pods):
        if pod.key in joined or pod.gates or isinstance(simulation.decisions.get(pod.key), Placed):
            continue
        if (misfit := final_answer(partial(engine.placer.misfit, pod.key), engine.extract)) is not None:
            simulation.misfits[pod.key] = misfit
            continue
        simulation.misfits.pop(pod.key, None)
        joined.add(pod.key)
        engine.take("Pod", replace(pod, nominated_node=engine.reports.pinned_node(pod.key)), simulation.now)
    return len(joined) > before


def shortfall(simulation: Simulation) -> Iterator[str]:
    """Warn if fewer pods are placed in turn than in this simulation, which has run.

    A simulation creates all pods at once, so default spreading leaves the clean devices that pending pods
    need. In a cluster, the first workloads are placed before the pods of the last ones exist.
    """
    if simulation.reload is None or not _may_differ(simulation):
        return
    again = simulation.reload()
    check_stored(again)
    play(again)
    at_once, in_turn = _placed(simulation), _placed(again)
    if in_turn < at_once:
        yield (
            f"{at_once} pods are placed if all workloads start at once, but only {in_turn} if they start in "
            "turn, as they may after kubectl apply; see docs/tasks/density.md"
        )


def _may_differ(simulation: Simulation) -> bool:
    """Whether several workloads make pods with claims, and any pod has something to lose."""
    firsts = (simulation.every_pod[rollout.made[0]] for rollout in simulation.applied if rollout.made)
    return sum(bool(pod.claims) for pod in firsts) > 1 and _placed(simulation) > 0


def _placed(simulation: Simulation) -> int:
    return sum(simulation.node_of(key) is not None for key in simulation.pods)
