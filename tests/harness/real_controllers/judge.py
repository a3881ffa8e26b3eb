"""The promises of the histories. Each is a function in `PROMISES`, which yields its breaches in a record."""

from datetime import datetime
from math import inf
from typing import NamedTuple

from harness.real_controllers import excuses, progress
from harness.real_controllers.moves import first_moves, is_evicted, is_released, moves_of, repacking
from harness.real_controllers.record import (
    app_of,
    condition,
    cpu_of,
    devices_of,
    ends,
    image_of,
    is_of_job,
    name_of,
    node_of,
    overlap,
    owner_of,
    priority_of,
    revision_of,
    runs,
    subnet_of,
    uid_of,
)
from harness.real_controllers.rollouts.remedies import given_up_in, in_the_way_in
from harness.real_controllers.steps import BROKEN

STAYS_PENDING = 40
"""Beats after the loss of its old device in which a replacement may still be bound elsewhere."""
EVICTIONS_END = 800
"""Beats after the last input in which the operator may still evict."""


class Breach(NamedTuple):
    """``may_heal``: the promise is kept if a pod still starts."""

    text: str
    excuse: excuses.Excuse | None = None
    may_heal: bool = False


def breaches(record):
    """Return each breach with the name of its promise."""
    planned = [move for move in moves_of(record) if move.plan]
    return [(promise.__name__, one) for promise in PROMISES for one in promise(record, planned)]


def complaints_about_log(lines):
    return [line for line in lines if "Traceback" in line or "planning failed" in line]


def keys_never_mix(record, _):
    claims = {}
    for version, claim, there in record.changes("ResourceClaim"):
        claims[uid_of(claim)] = (devices := devices_of(claim) if there else set()), subnet_of(claim)
        if len(subnets := {subnet for held, subnet in claims.values() if held & devices}) > 1:
            yield Breach(f"at {version}, {sorted(devices)} has the subnets {sorted(subnets)}")


def evictions_have_plans(record, _):
    for move in moves_of(record):
        if not move.plan:
            yield Breach(f"no plan names {_victim(move)}")


def evictions_come_to_an_end(record, moves):
    last_input = max((one.ended for one in record.inputs), default=0)
    for move in [one for one in moves if one.version > record.shifted(last_input, EVICTIONS_END)][:1]:
        yield Breach(f"{_victim(move)} had to go long after the last input")


def only_whole_workloads_move(record, moves):
    for move in repacking(moves):
        if flaw := _flaw(record, move, move.version):
            since = record.shifted(move.version, -excuses.RACE)
            recent = [one.version + 1 for one in record.changes("Pod") if since < one.version < move.version]
            was_whole = any(not _flaw(record, move, version) for version in (since, *recent))
            excuse = excuses.for_eviction(record, move) if was_whole else None
            yield Breach(f"the workload of {_victim(move)} {flaw}", excuse)


def moved_replicas_run_again(record, moves):
    for move in repacking(moves):
        replacements = _replacements(record, move)
        bound = min((record.first(pod, node_of) for pod in replacements), default=inf)
        taken, taker = next(_takers(record, move), (inf, None))
        displaced = bool(taker) and any(
            record.first(pod) < taken < record.first(pod, ends) for pod in replacements
        )
        if taker and record.shifted(taken, STAYS_PENDING) < bound:
            text = f"{name_of(taker)} took the device of {_victim(move)}, whose replacement had none"
            yield Breach(text, excuses.for_replacement(record, move, taken, displaced))
        elif all(record.first(pod, runs) == inf for pod in replacements):
            until = taken if bound == inf else inf
            excuse = excuses.for_replacement(record, move, until, displaced and bound == inf)
            yield Breach(f"no replacement of {_victim(move)} runs", excuse, may_heal=True)


def evictions_serve_a_pod(record, moves):
    for move in first_moves(moves):
        plan = move.plan
        served = [plan.waiter, *(pod for version, pod in _takers(record, move) if version < plan.ended)]
        if all(record.first(pod, runs) == inf for pod in served):
            text = f"{name_of(plan.waiter)} does not run, despite {_victim(move)}"
            yield Breach(text, excuses.for_waiter(record, move), may_heal=True)


def nothing_moves_for_room_that_is_coming(record, moves):
    for move in first_moves(repacking(moves)):
        waiter = move.plan.waiter
        # From then on, the operator must have known.
        known = max(record.first(waiter) + 1, record.shifted(move.plan.began, -excuses.RACE))
        for test, why in ((_rolls_in_place, "its rollout frees"), (_has_ending_node, "ending pods free")):
            if all(test(record, waiter, version) for version in (known, move.plan.began, move.version)):
                yield Breach(f"{_victim(move)} moved for {name_of(waiter)}, although {why} room")


def rollouts_finish_or_say_why(record, _):
    for workload in progress.services(record):
        if progress.has_rolled(record, workload) and (flaw := _unexplained(record, workload)):
            yield Breach(f"the rollout of {name_of(workload)} {flaw}", may_heal=True)


PROMISES = (
    keys_never_mix,
    evictions_have_plans,
    evictions_come_to_an_end,
    only_whole_workloads_move,
    moved_replicas_run_again,
    evictions_serve_a_pod,
    nothing_moves_for_room_that_is_coming,
    rollouts_finish_or_say_why,
)


def _victim(move):
    return f"{name_of(move.victim)} (evicted at {move.version})"


def _seconds(stamp):
    return datetime.fromisoformat(stamp).timestamp()


def _flaw(record, move, version):
    """Say why the victim's workload could spare no pod just before a resourceVersion."""
    app = app_of(move.victim)
    workload = record.workload(app, version)
    if not workload:
        return "was deleted"
    if workload["kind"] not in ("Deployment", "StatefulSet"):
        return "makes no replacement elsewhere"
    spec, pods = workload["spec"], [pod for pod in record.pods(app, version) if not ends(pod)]
    now = _seconds(condition(move.victim, "DisruptionTarget")["lastTransitionTime"])
    ready = [_seconds(one["lastTransitionTime"]) for pod in pods if (one := condition(pod, "Ready"))]
    delay = spec.get("minReadySeconds", 0)
    available = sum(not delay or since + delay <= now for since in ready)
    revisions = set(map(revision_of, pods if spec.get("paused") else (*pods, spec["template"])))
    flaws = [f"{available} of {spec['replicas']} replicas available"] if available < spec["replicas"] else []
    flaws += [f"the revisions {sorted(revisions)}"] if len(revisions) > 1 else []
    return f"had {' and '.join(flaws)}" if flaws else ""


def _unexplained(record, workload):
    """Say what the owner of an unfinished rollout has not learned from the operator."""
    app = name_of(workload)
    if progress.is_complete(record, app) or progress.is_held_by_its_owner(record, workload):
        return ""
    if progress.is_moving(record, app):
        return "still starts or ends pods"
    pending = progress.pending_pods(record, app)
    messages = list(filter(None, map(progress.refusal_of, pending)))
    if not messages:
        return "has not finished, and no pending pod has the operator's condition"
    new = [pod for pod in pending if not progress.is_old(pod, workload)]
    hopeless = (pod for pod in new if not (_awaits_a_job(record, pod) or _awaits_unready_pods(record, pod)))
    blocked = any(progress.old_pods_are_in_the_way(record, pod, workload) for pod in hopeless)
    if blocked and not any(progress.names_rollout(message, workload) for message in messages):
        return f"waits for its own old pods, but the condition says: {messages[0]}"
    return ""


def _awaits_a_job(record, pod):
    """Tell whether only running Jobs lock a node against a pod, or one has the room beside its own lock.

    Their end may let its rollout finish.
    """
    nodes = progress.allowed_nodes(record, pod)
    running = [one for one in record.before("Pod") if node_of(one) in nodes and not ends(one)]
    others = [one for one in running if record.setting(one) != record.setting(pod)]
    with_jobs = {node_of(one) for one in running if is_of_job(one)}
    return bool(with_jobs - {node_of(one) for one in others if not is_of_job(one)})


def _awaits_unready_pods(record, pod):
    """Tell whether a pod is told of a rollout in its way that would go on if its new pods became ready."""
    message, nodes = progress.refusal_of(pod), progress.allowed_nodes(record, pod)
    for app in () if given_up_in(message) else filter(record.workload, in_the_way_in(message)):
        old = progress.old_pods(record, app)
        unready = [one for one in record.pods(app) if runs(one) and not condition(one, "Ready")]
        if nodes.intersection(map(node_of, old)) and any(one not in old for one in unready):
            return True
    return False


def _replacements(record, move):
    """Return the later pods of the victim's controller. A StatefulSet keeps the name."""
    victim = move.victim
    named = victim["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet"
    later = (life[0].body for life in record.lives("Pod").values() if life[0].version > move.version)
    same = name_of if named else owner_of
    return [pod for pod in later if same(pod) == same(victim)]


def _takers(record, move):
    """Yield the pods that lock the plan's devices to another setting, each with its resourceVersion."""
    setting = record.setting(move.victim)
    for version, claim, _ in record.changes("ResourceClaim"):
        locks = version > move.version and overlap(devices_of(claim), move.plan.devices)
        life = locks and record.lives("Pod").get(owner_of(claim))
        if life and record.setting(life[-1].body) != setting:
            yield version, life[0].body


def _rolls_in_place(record, waiter, version):
    """Tell whether the waiter's Deployment has room for all its replicas, and may end an old one first."""
    app = app_of(waiter)
    spec = (record.workload(app, version) or {}).get("spec", {})
    rolling = spec.get("strategy", {}).get("rollingUpdate")
    if not rolling or spec.get("paused") or revision_of(waiter) != revision_of(spec["template"]):
        return False
    spare = rolling["maxUnavailable"]
    if isinstance(spare, str):
        spare = spec["replicas"] * int(spare.rstrip("%")) // 100
    nodes, needs = record.open_nodes(version), (record.setting(waiter), cpu_of(waiter))
    bound = list(filter(node_of, record.pods(app, version)))
    alike = all(node_of(pod) in nodes and (record.setting(pod), cpu_of(pod)) == needs for pod in bound)
    stuck = image_of(waiter).startswith(BROKEN) or any(runs(p) and not condition(p, "Ready") for p in bound)
    old = any(revision_of(pod) != revision_of(waiter) for pod in bound)
    return spare > 0 and old and alike and not stuck and len(bound) >= spec["replicas"]


def _has_ending_node(record, waiter, version):
    """Tell whether all pods of a node are being deleted, and only the waiter wants their room."""
    pods = record.before("Pod", version)
    pending = [uid_of(pod) for pod in pods if not node_of(pod)]
    if pending != [uid_of(waiter)] or "affinity" in waiter["spec"]:
        return False
    ending = {node_of(pod) for pod in pods if ends(pod) and runs(pod)}
    kept = {node_of(pod) for pod in pods if not ends(pod) or (is_evicted(pod) and not is_released(pod))}
    for workload in (one for kind in ("Deployment", "StatefulSet") for one in record.before(kind, version)):
        own = [pod for pod in pods if app_of(pod) == name_of(workload) != app_of(waiter)]
        if sum(not ends(pod) for pod in own) < workload["spec"]["replicas"]:
            # It restarts, and its next pods do not exist yet. Only a higher priority may take their room.
            kept |= {node_of(pod) for pod in own if priority_of(pod) >= priority_of(waiter)}
    return bool((ending - kept) & record.open_nodes(version))
