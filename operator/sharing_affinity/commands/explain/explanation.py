"""Builds the answer of ``sharing-affinity explain`` for one pod, as JSON: its devices, or why it waits."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Actor, Cause, Finding, Variant
from sharing_affinity.commands.cluster import partial_view, reservations, unstarted_holders
from sharing_affinity.commands.explain import (
    binding_conditions,
    failed_starts,
    missing_keys,
    odd_holders,
    pod_devices,
    reported,
    stuck_holders,
    tainted_devices,
)
from sharing_affinity.commands.explain.reported import OUTAGE as OUTAGE
from sharing_affinity.commands.explain.staying_pods import StayingPods
from sharing_affinity.commands.rebalance.remedy import Remedies, Remedy
from sharing_affinity.engine import Engine, Placed, PodKey, Reason, Unplaced
from sharing_affinity.engine.evaluations import final_answer
from sharing_affinity.engine.features.advice import own_group
from sharing_affinity.engine.features.node_groups.planning.requests import request_for
from sharing_affinity.engine.placement.refusals.hidden import hidden_device
from sharing_affinity.process.command_errors import CommandError, suggestion
from sharing_affinity.simulator import kueue, offline, preemption
from sharing_affinity.simulator.simulation import Simulation, elsewhere

_REPAIRED = 60.0
"""Seconds after which the operator has certainly handled a bound pod whose claim has no allocation."""
_SERVED = (
    Cause.PODS_MOVE, Cause.THESE_PODS_MOVE, Cause.AWAITS_MOVES, Cause.AWAITS_UNBOUND, Cause.AWAITS_VICTIMS,
)  # fmt: skip
"""The causes which say that the operator is making room for a pod."""
_OUTDONE = (Cause.PODS_CANNOT_MOVE, Cause.NO_NODE_GROUP, Cause.NO_NODE_REQUESTED)
"""The causes whose advice is needless if ``rebalance`` serves the pod."""


def explanation(
    simulation: Simulation, key: tuple[str, str], brief: bool = False, remedies: Remedies | None = None
) -> dict[str, Any]:
    """Return the answer of ``explain`` for a pod: its result in the simulation, or else a new decision.

    Raises `CommandError` if there is no such pod.

    `docs/schemas/explain.schema.json` has the fields. `Options.ranked` adds ``ranking``, for ``-o wide``.
    ``brief`` is far quicker: only some nodes have details, and there is no suggestion.
    If the caller sees too little for a decision, the answer is what the cluster has reported.
    A caller that asks for several pods passes the same ``remedies``, so that moves are planned only once.
    """
    pod = simulation.every_pod.get(key)
    if pod is None:
        hint = suggestion(key[1], [name for namespace, name in simulation.every_pod if namespace == key[0]])
        if not hint:
            others = sorted(namespace for namespace, name in simulation.every_pod if name == key[1])
            hint = f'; namespace "{others[0]}" has one' if others else ""
        raise CommandError(f'pod "{key[1]}" not found in namespace "{key[0]}"{hint}')
    content: dict[str, Any] = {
        "namespace": key[0],
        "name": key[1],
        "node": simulation.settled_on(pod),
        "reason": "AlreadyAllocated",
        "message": "",
        "finding": None,
        "requests": [],
        "devices": [],
        "nodes": [],
        "rest": [],
        "unseen": [],
    }
    if partial_view.can_decide(simulation.unseen):
        decided = _decided(simulation, pod, dict(content), brief)
        if partial_view.holds(decided, pod, simulation.unseen):
            if not brief:
                _add_moves(simulation, pod, decided, remedies or Remedies(simulation))
            return decided | tainted_devices.of_answer(simulation, decided)
    content |= _reported(simulation, pod) | {"reported": True}
    return content | tainted_devices.of_answer(simulation, content)


def remedy_for(content: Mapping[str, Any], remedies: Remedies) -> Remedy | None:
    """Return the run of ``rebalance`` that serves the pod of an answer, unless the operator does that."""
    return remedies.for_pod((content["namespace"], content["name"])) if _is_unserved(content) else None


def _is_unserved(content: Mapping[str, Any]) -> bool:
    """Check whether the pod of an answer finds no node, and the operator makes no room for it."""
    if content["reason"] != Reason.NO_NODE or "reported" in content:
        return False
    causes = {Cause[content[field]["cause"]] for field in ("outlook", "suggestion") if field in content}
    return causes.isdisjoint(_SERVED)


def _add_moves(simulation: Simulation, pod: Pod, content: dict[str, Any], remedies: Remedies) -> None:
    """Add the moves that would help a pending pod, and the pods that stay. Say if a running pod can move."""
    staying = StayingPods(simulation)
    if not _is_unserved(content):
        content |= staying.of_running(pod) if content["reason"] == "AlreadyAllocated" else {}
        return
    if remedy := remedies.for_pod(pod.key):
        _advise_only(remedy, content)
    if "rollout" not in content and (stays := staying.in_the_way(pod.key, remedy)):
        content["stays"] = stays


def _advise_only(remedy: Remedy, content: dict[str, Any]) -> None:
    """Suggest ``rebalance`` in an answer, and drop the advice to wait, to add devices or to evict pods."""
    served = len(remedy.served)
    variant = Variant.COULD_REBALANCE_WITH_LOSS if remedy.deletes_empty_dirs else Variant.COULD_REBALANCE
    finding = variant(victims=remedy.total_moves, served=served, command=remedy.command)
    content["suggestion"] = finding_fields(finding)
    devices = (device for node in content["nodes"] for device in node["devices"])
    for entry in (*content["nodes"], *devices, *content["rest"]):
        if Cause[entry["cause"]].actor is Actor.NOBODY:
            entry["advice"] = ""
    for field in ("outlook", "nodeGroup"):
        if field in content and Cause[content[field]["cause"]] in _OUTDONE:
            if "until" in content[field]["names"]:  # why the operator does not do this itself
                content[field]["advice"] = ""
            else:
                del content[field]


def _reported(simulation: Simulation, pod: Pod) -> dict[str, Any]:
    if reported.is_settled(simulation, pod):
        return _after_allocation(simulation, pod, None)
    reason, finding, message = reported.why_waiting(simulation, pod)
    content: dict[str, Any] = {"node": None, "reason": str(reason), "message": message}
    if finding is not None:
        content.update(message=finding.sentence, finding=finding_fields(finding))
        content["finding"]["reason"] += _similar(simulation, pod, finding)
    return content


def _decided(simulation: Simulation, pod: Pod, content: dict[str, Any], brief: bool) -> dict[str, Any]:
    placed = simulation.decisions.get(key := pod.key)
    if key in simulation.bound:
        return content | {"node": simulation.bound[key][0], "reason": "Allocatable"}
    if key not in simulation.decisions and (binding := binding_conditions.unmet(simulation, pod)):
        return content | {
            "node": None,
            "message": "its claims are allocated",
            "finding": finding_fields(binding),
        }
    if content["node"] is not None and not isinstance(placed, Placed):
        return content | _with_allocation(simulation, pod, content["node"])
    # A claim of a bound pod gets another allocation only after a while.
    after = simulation.now - offline.EPOCH + (_REPAIRED if pod.node_name else 0.0)
    decision = placed if isinstance(placed, Placed) else offline.decide(simulation.engine, key, after)
    if isinstance(decision, Placed):
        content.update(node=decision.node, reason="Allocatable")
        if simulation.engine.reports.options.ranked:
            content["ranking"] = decision.ranking
        if outage := simulation.outage:
            content.update(reason=OUTAGE, message=outage.sentence, finding=finding_fields(outage))
        elif decision.node in simulation.engine.reports.down_nodes:
            content["finding"] = finding_fields(Cause.ON_DOWN_NODE(node=decision.node))
        content["devices"] = pod_devices.devices(simulation, pod, decision)
        return content
    if isinstance(decision, Unplaced) and not brief:
        engine = simulation.engine
        decision = final_answer(lambda: engine.explain(key, offline.EPOCH + after), engine.extract)
    assert not isinstance(decision, Placed)
    if isinstance(decision, Unplaced):
        decision = stuck_holders.blamed(simulation, decision)
        if simulation.what_if and decision.outlook is not None:
            decision = replace(decision, outlook=decision.outlook.as_what_if())
    if decision.finding is not None and decision.finding.cause is Cause.NOT_GENERATED:
        decision = replace(decision, finding=simulation.without_claim.get(key, decision.finding))
    content.update(reason=decision.reason.value, message=decision.message or simulation.notes.get(key, ""))
    if decision.finding is not None:
        content["message"] = content["message"] or decision.finding.sentence
        content["finding"] = finding_fields(decision.finding)
        content["finding"]["reason"] += _similar(simulation, pod, decision.finding)
    elif simulation.outage:
        content["finding"] = finding_fields(simulation.outage)
    if isinstance(decision, Unplaced):
        requests = offline.claim_keys(simulation.engine, key)
        content["requests"] = [missing_keys.as_json(found) for found in requests]
        if not brief and (suspect := missing_keys.suspect(simulation, requests)):
            content["extractor"] = finding_fields(suspect)
        fields = partial(finding_fields, lasting=decision.lasting)
        content["rest"] = [{**fields(reason), "nodes": count} for reason, count in decision.diagnosis.rest]
        content["nodes"] = [
            {
                "node": node.node,
                **fields(node.reason),
                "devices": [
                    {"driver": d.driver, "pool": d.pool, "device": d.device, **fields(d.reason)}
                    for d in node.devices
                ],
            }
            for node in (odd_holders.with_holders(simulation.engine, n) for n in decision.diagnosis.nodes)
        ]
        if reserved := reservations.in_the_way(
            simulation.engine.reports.reserved_devices(simulation.now), pod, decision.diagnosis
        ):
            content["reservations"] = [
                dict(zip(("driver", "pool", "device"), one.device, strict=True), **reservations.fields(one))
                for one in reserved
            ]
        if corrections := [one.text for one in decision.corrections if one.has_remedy]:
            content["corrections"] = corrections
        if stuck := stuck_holders.in_the_way(simulation, decision):
            content.update(stuckHolders=finding_fields(stuck[0]), stuck=stuck[1])
        if not brief:
            content |= _node_group(simulation, pod, decision)
        if decision.stall is not None:
            found = {"rollout": decision.stall, "suggestion": decision.advice}
            return content | {field: finding_fields(one) for field, one in found.items() if one}
        if decision.diagnosis.cordon is not None:
            content["cordon"] = finding_fields(decision.diagnosis.cordon)
        plan = None
        if decision.outlook is not None and decision.outlook != simulation.outage:
            # There is no plan if unbound pods give way.
            if plan := next(
                (plan for plan in simulation.engine.preemption.described() if plan.pod == key), None
            ):
                content["plan"] = preemption.plan_fields(plan)
            content["outlook"] = finding_fields(decision.outlook)
        if plan is None or not plan.evicts:
            closed = plan.devices if plan else ()
            if holders := unstarted_holders.in_the_way(simulation, decision.diagnosis.nodes, closed):
                content["neverStartedHolders"] = finding_fields(holders)
        if advice := decision.advice or own_group(
            pod, decision.diagnosis.nodes, simulation.engine.reports.options
        ):
            content["suggestion"] = finding_fields(advice)
        by_nodes = decision.finding is None and not brief
        if by_nodes and (hidden := _hidden_device(simulation.engine, key, offline.EPOCH + after)):
            content["hidden"] = finding_fields(
                kueue.blamed(pod, hidden) if key in simulation.in_topology else hidden
            )
    return content


def _node_group(simulation: Simulation, pod: Pod, decision: Unplaced) -> dict[str, Any]:
    if simulation.autoscaler is None or decision.reason is not Reason.NO_NODE or decision.outlook:
        return {}
    found = request_for(
        simulation.engine.node_groups,
        pod.key,
        simulation.autoscaler,
        simulation.now,
    )
    return {"nodeGroup": finding_fields(found)} if found else {}


def keeps_crashing(pod: Pod) -> bool:
    """Check whether a pod is in a crash loop. Its status says so only between two attempts."""
    return pod.crash_loops or (not pod.ready and pod.replica.restarts > 1)


def is_fine(content: Mapping[str, Any]) -> bool:
    """Check whether an answer of ``explain`` says that the pod runs, or is about to start."""
    return content["node"] is not None and content["reason"] != OUTAGE and "neverStarted" not in content


def _with_allocation(simulation: Simulation, pod: Pod, node: str) -> dict[str, Any]:
    """Return the fields of the ``explain`` answer for a pod whose claims are all allocated on ``node``.

    They say why an unbound pod does not fit on that node. Otherwise they list its devices, and any reason why
    it does not start.
    """
    engine = simulation.engine
    if not pod.node_name and pod.key not in simulation.joined:
        misfit = simulation.misfits.get(pod.key) or final_answer(
            lambda: engine.placer.misfit(pod.key), engine.extract
        )
        if misfit is not None:
            return {"node": None, "message": elsewhere(node), "finding": finding_fields(misfit)}
    return _after_allocation(simulation, pod, odd_holders.mixed_with(engine, pod.key))


def _after_allocation(simulation: Simulation, pod: Pod, finding: Finding | None) -> dict[str, Any]:
    content = {"devices": pod_devices.devices(simulation, pod)}
    if changed := simulation.engine.reports.changed_labels(pod):
        content["changedLabels"] = [
            {
                "claim": held.claim,
                "key": held.extractor.name,
                "podLabel": held.extractor.label,
                "claimValue": held.value,
                "podValue": pod.labels.get(held.extractor.label, ""),
            }
            for held in changed
        ]
    if stuck := stuck_holders.of_pod(simulation, pod):
        return {**content, "finding": finding_fields(finding or stuck)}
    if failure := failed_starts.failure(simulation, pod):
        return {**content, "finding": finding_fields(finding or failure), "neverStarted": True}
    if finding is None and keeps_crashing(pod):
        finding = Variant.CRASH_LOOP()
    if finding is None and pod.phase == "Pending":
        ordinary = Cause.BOUND() if pod.node_name else Cause.ALLOCATED()
        finding = failed_starts.refusal(simulation, pod) or ordinary
    return {**content, "finding": finding and finding_fields(finding)}


def _similar(simulation: Simulation, pod: Pod, finding: Finding) -> str:
    """Return a "did you mean" hint if a finding is about a missing DeviceClass or claim."""
    names = dict(finding.names)
    if finding.cause is Cause.MISSING_CLASS:
        known = [found.meta.name for found in simulation.engine.reports.classes_and_pools()[0]]
        return suggestion(names["device_class"], known)
    if finding.cause is Cause.MISSING_CLAIM:
        here = [name for namespace, name in simulation.claims if namespace == pod.meta.namespace]
        return suggestion(names["claim"], [name for name in here if name != names["claim"]])
    return ""


def finding_fields(finding: Finding, lasting: bool = False) -> dict[str, Any]:
    """Convert a finding to the JSON fields of ``explain``: reason, cause, advice and who can act.

    Key values are included, because a reader of the claim may see them. ``lasting`` says that the pods in the
    way do not end by themselves. The advice then needs no waiting.
    """
    finding = finding.lasts(lasting)
    return {
        "reason": str(finding),
        "values": finding.values,
        "cause": finding.cause.name,
        "names": dict(finding.names),
        "advice": finding.advice,
        "actor": finding.actor.value,
    }


def _hidden_device(engine: Engine, key: PodKey, now: float) -> Finding | None:
    """Find a device that a refused pod would get without its node selector and required node affinity."""
    return final_answer(lambda: engine.placer.attempt(key, now, hidden_device), engine.extract)
