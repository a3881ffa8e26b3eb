"""Finds the input that excuses a broken promise.

The input has hit the plan's own workloads or nodes. It came after the eviction, or so shortly before it that
the request may have been on its way. A restart of the operator hits nothing, so it excuses nothing.
"""

from math import inf
from typing import NamedTuple

from harness.real_controllers.moves import moves_of
from harness.real_controllers.record import Input, app_of, condition, ends, name_of, node_of, uid_of

RACE = 10
"""Beats before an eviction in which the operator may not know of an input."""
_HARMLESS = ("add_node", "start", "uncordon", "node_group", "burst", "relabel_running")
_ONLY_STOP_PLANS = ("forbid", "resize", "pause", "scale_up")
_HIT_SIBLINGS = ("drain", "fail", "finish", "preempt")


class Excuse(NamedTuple):
    name: str
    cause: Input


def for_eviction(record, move):
    """Excuse an eviction from a workload that had just changed."""
    hits = {"the victim's workload": {app_of(move.victim)}}
    return _find(record, move, move.version, hits, ("forbid", "resize"))


def for_replacement(record, move, until, displaced=False):
    """Accept no hit on other nodes, because the replacement can return to its old device.

    ``displaced``: the replacement was pending when another subnet took that device. The loss of a sibling can
    keep a StatefulSet from making a replacement, but does not explain this.
    """
    ignored = _ONLY_STOP_PLANS + (_HIT_SIBLINGS if displaced else ())
    at_home = _find(record, move, until, {"the plan's node": {move.plan.node}})
    return at_home or _find(record, move, until, {"the victim's workload": {app_of(move.victim)}}, ignored)


def for_waiter(record, move):
    plan, pods = move.plan, record.before("Pod", move.version)
    alike = [] if plan.by_priority else [p for p in pods if record.setting(p) == record.setting(move.victim)]
    targets = set(map(node_of, alike)) - {None, plan.node}
    hits = {
        "the waiter's workload": {app_of(plan.waiter)},
        "the victim's workload": {app_of(pod) for pod in pods if uid_of(pod) in plan.victims},
        "the plan's node": {plan.node},
        "a node for replacements": targets,
    }
    # A waiter that is bound can still be deleted before it runs.
    bound = record.first(plan.waiter, node_of) <= plan.ended
    until = record.first(plan.waiter, ends) if bound else plan.ended
    ignored = ("preempt",) if plan.by_priority else ()  # its victims need no replacement
    return _find(record, move, max(until, move.version), hits, ignored, _neighbours(record, plan))


def _find(record, move, until, hits, ignored=(), more=()):
    since, waiter = record.shifted(move.version, -RACE), move.plan.waiter
    inputs = sorted((*record.inputs, *_preemptions(record), *more), key=lambda one: one.ended < move.version)
    for one in inputs:
        if one.action in (*_HARMLESS, *ignored) or one.ended < since or one.began > until:
            continue
        if app_of(waiter) in one.apps and one.ended < record.first(waiter):
            continue  # the operator has seen the waiter, which came later
        for what, names in hits.items():
            if names & (one.apps | one.nodes):
                when = "a later input" if one.began > move.version else "an input that raced"
                return Excuse(f"{when} hit {what}", one)
    return None


def _preemptions(record):
    """Yield the ends of pods that gave way to a higher priority."""
    for move in moves_of(record):
        if move.plan and move.plan.by_priority:
            text = f"the operator evicts {name_of(move.victim)} for {name_of(move.plan.waiter)}"
            yield Input("preempt", text, move.version, move.version, {app_of(move.victim)})
    for life in record.lives("Pod").values():
        pod = life[-1].body
        if condition(pod, "DisruptionTarget").get("reason") == "PreemptionByScheduler":
            at = record.first(pod, ends)
            yield Input("preempt", f"kube-scheduler preempts {name_of(pod)}", at, at, {app_of(pod)})


def _neighbours(record, plan):
    """An input to another workload hits a node when it ends a pod there, or brings a more important one."""
    pods = [life[-1].body for life in record.lives("Pod").values()]
    own = {app_of(plan.waiter), *(app_of(pod) for pod in pods if uid_of(pod) in plan.victims)}
    for pod in pods:
        if app_of(pod) in own or not node_of(pod):
            continue
        effects = {"ends": record.first(pod, ends)} if ends(pod) else {}
        if pod["spec"]["priority"] > plan.waiter["spec"]["priority"]:
            # A newer pod can end the plan before it is bound.
            outranks = (
                node_of(pod) == plan.node and record.first(plan.waiter) < record.first(pod) < plan.ended
            )
            effects["brings"] = min(record.first(pod, node_of), plan.ended if outranks else inf)
        for verb, at in effects.items():
            for cause in [one for one in record.inputs if app_of(pod) in one.apps and one.began < at][-1:]:
                yield Input(verb, f"{cause.text} {verb} {name_of(pod)}", at, at, nodes={node_of(pod)})
