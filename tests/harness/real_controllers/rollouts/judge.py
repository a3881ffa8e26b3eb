"""The promises about one rollout. Each is a function in `PROMISES`, which yields its breaches in a record.

A rollout is on its own from `Trial.began` to `Trial.decided`. A remedy may follow until `Trial.ended`.
"""

import re
from collections import defaultdict
from dataclasses import dataclass
from math import inf

from harness.real_controllers import progress
from harness.real_controllers.judge import Breach, keys_never_mix
from harness.real_controllers.record import (
    app_of,
    condition,
    devices_of,
    ends,
    name_of,
    node_of,
    owner_of,
    uid_of,
)
from harness.real_controllers.rollouts.remedies import advice_in, remedies_in
from harness.real_controllers.rollouts.situations import WAITER, WEB, Situation
from harness.real_controllers.steps import BY_DEVICE, Step

COST = "controller.kubernetes.io/pod-deletion-cost"
TOLD_WITHIN = 120
"""Beats from the last change of a pod to the operator's message. They last 30 seconds or more."""
_WARNING = re.compile(r"the rollout (stops|can stop)")
_BAD_ADVICE = re.compile(r"\bwait until\b|\bclose (a|the) device|--lock-preemption", re.IGNORECASE)


@dataclass
class Trial:
    """One change of `web`. Numbers are resourceVersions.

    ``forecast`` is the standard error of `simulate`, and ``explanation`` the output of `explain`.
    """

    situation: Situation
    forecast: str
    began: int
    explanation: str = ""
    explained: int = 0
    decided: float = inf
    remedy: Step | None = None
    ended: float = inf

    @property
    def warning(self):
        """Return "stops", "can stop", or nothing."""
        found = _WARNING.search(self.forecast)
        return found[1] if found else ""


def breaches(record, trial):
    """Return each breach with the name of its promise."""
    return [(promise.__name__, one) for promise in PROMISES for one in promise(record, trial)]


def finished(record, trial):
    return progress.is_complete(record, WEB, trial.decided)


def verdicts(record, trial):
    """Return the pending pods' messages that name the rollout, at the time of the decision."""
    workload = record.workload(WEB, trial.decided)
    messages = map(progress.refusal_of, progress.pending_pods(record, WEB, trial.decided))
    return sorted({progress.without_nodes(one) for one in messages if progress.names_rollout(one, workload)})


def offered(record, trial):
    workload = record.workload(WEB, trial.decided)
    found = (step for message in verdicts(record, trial) for step in remedies_in(message, workload))
    return list(dict.fromkeys(filter(None, found)))


def last_change(record, version=inf, state=lambda pod: ()):
    """Return when a pod was last created, bound, started, deleted or removed, or changed its ``state``."""
    last = 0
    for life in record.lives("Pod").values():
        known = None
        for at, pod, there in life:
            now = there, node_of(pod), pod["status"]["phase"], ends(pod), state(pod)
            if at < version and known != now:
                known, last = now, max(last, at)
    return last


def unsettled(record, version=inf):
    """Say what is missing before a change. Only the waiter may be pending."""
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        for name in map(name_of, record.before(kind, version)):
            waits = name == WAITER and any(map(progress.refusal_of, record.pods(name, version)))
            if not waits and not progress.is_complete(record, name, version):
                return f"{name} lacks a ready replica"
    for pod in record.before("Pod", version):
        if BY_DEVICE in _annotations(pod) and COST not in _annotations(pod):
            return f"{name_of(pod)} has no deletion cost"
    return ""


def the_workloads_start(record, trial):
    if flaw := unsettled(record, trial.began):
        yield Breach(f"before the change, {flaw}")


def each_device_has_one_cost(record, trial):
    held = {owner_of(claim): devices_of(claim) for claim in record.before("ResourceClaim", trial.began)}
    costs = defaultdict(set)
    for pod in record.before("Pod", trial.began):
        if cost := _annotations(pod).get(COST):
            if BY_DEVICE not in _annotations(pod):
                yield Breach(f"{name_of(pod)} has a deletion cost without asking for one")
            for device in held.get(uid_of(pod), ()):
                costs[device].add(cost)
    if any(len(one) > 1 for one in costs.values()) or len(set().union(*costs.values())) < len(costs):
        yield Breach(f"the deletion costs are {dict(costs)}")


def a_promised_end_comes(record, trial):
    if not trial.warning and not finished(record, trial):
        # A rollout that the operator has given up does not heal.
        yield Breach("simulate did not warn, and the rollout stopped", may_heal=not verdicts(record, trial))


def a_stopped_rollout_is_told_why(record, trial):
    if finished(record, trial):
        return
    workload = record.workload(WEB, trial.decided)
    has_old = progress.old_pods(record, WEB, trial.decided)

    def fits(message):
        return progress.names_rollout(message, workload) if has_old else message.startswith("0/")

    pending = progress.pending_pods(record, WEB, trial.decided)
    told = [pod for pod in pending if fits(progress.refusal_of(pod))]
    if not told:
        said = sorted(set(map(progress.refusal_of, pending)))
        yield Breach(f"{len(has_old)} old pod(s) are left, and the conditions say {said}", may_heal=True)
        return
    deadline = record.shifted(max(trial.began, last_change(record, trial.decided)), TOLD_WITHIN)
    if min(record.first(pod, lambda one: fits(progress.refusal_of(one))) for pod in told) > deadline:
        yield Breach(f"the condition came more than {TOLD_WITHIN} beats after the rollout had stopped")
    events = [event for event in _events(record, trial) if fits(event["note"])]
    if not events:
        yield Breach("no Event has the message of the condition", may_heal=True)
    # The resourceVersion of a repeated Event is that of its last repetition.
    elif all("series" not in one and int(one["metadata"]["resourceVersion"]) > deadline for one in events):
        yield Breach(f"the Event came more than {TOLD_WITHIN} beats after the rollout had stopped")


def explain_agrees(record, trial):
    text, said = " ".join(trial.explanation.split()), verdicts(record, trial)
    workload = record.workload(WEB, trial.decided)
    if finished(record, trial) or not progress.old_pods(record, WEB, trial.decided):
        return
    if progress.heading(workload) not in text or _BAD_ADVICE.search(text):
        yield Breach(f"explain said:\n{trial.explanation}")
    elif said and not any(all(one in text for one in advice_in(message)) for message in said):
        yield Breach(f"the conditions say {said}, but explain said:\n{trial.explanation}")


def the_advice_is_a_remedy(record, trial):
    workload = record.workload(WEB, trial.decided)
    old = len(progress.old_pods(record, WEB, trial.decided))
    for message in sorted(_said(record, trial)):
        if _BAD_ADVICE.search(message) or not all(remedies_in(message, workload)):
            yield Breach(f"the operator said: {message}")
    for step in offered(record, trial):
        if step.action == "delete_old_pods" and step.value != old:
            yield Breach(f"the operator counts {step.value} old pods of {old}", may_heal=True)


def no_false_alarm(record, trial):
    if finished(record, trial) and (said := _said(record, trial)):
        yield Breach(f"the rollout finished by itself, but the operator had said: {min(said)}")


def the_remedy_works(record, trial):
    if trial.remedy and not progress.is_complete(record, WEB, trial.ended):
        yield Breach(f"the rollout did not finish after {trial.remedy}, from {verdicts(record, trial)}")


def the_example_ends_as_written(record, trial):
    situation = trial.situation
    if situation.finishes and not finished(record, trial):
        yield Breach("the rollout did not finish by itself", may_heal=True)
    if situation.finishes and trial.warning:
        yield Breach(f"simulate warned in vain: {trial.forecast}")
    if situation.remedy and situation.remedy not in (step.action for step in offered(record, trial)):
        text = f"{situation.remedy} is no remedy in {verdicts(record, trial)}"
        yield Breach(text, may_heal=not finished(record, trial))


def availability_follows_the_strategy(record, trial):
    by_hand = trial.remedy and trial.remedy.action == "delete_old_pods"
    for version, pod, _ in record.changes("Pod"):
        if app_of(pod) == WEB and trial.began < version < (trial.decided if by_hand else trial.ended):
            available = sum(map(progress.is_available, record.pods(WEB, version + 1)))
            if available < (least := _least_available(record, version)):
                yield Breach(f"at {version}, {available} replicas were available instead of {least}")
                return


def nothing_is_evicted(record, trial):
    for life in record.lives("Pod").values():
        pod = life[-1].body
        ended = trial.began < record.first(pod, ends) < trial.ended
        if ended and (app_of(pod) != WEB or any(condition(one.body, "DisruptionTarget") for one in life)):
            yield Breach(f"{name_of(pod)} was evicted or deleted")


PROMISES = (
    the_workloads_start,
    each_device_has_one_cost,
    a_promised_end_comes,
    a_stopped_rollout_is_told_why,
    explain_agrees,
    the_advice_is_a_remedy,
    no_false_alarm,
    the_remedy_works,
    the_example_ends_as_written,
    availability_follows_the_strategy,
    nothing_is_evicted,
    keys_never_mix,
)


def _annotations(pod):
    return pod["metadata"].get("annotations", {})


def _events(record, trial):
    """Yield the Events of the pods that the rollout has made. An Event may be written after its pod ran."""
    for _, event, _ in record.changes("Event"):
        life = record.lives("Pod").get(event["regarding"].get("uid"))
        if life and app_of(life[0].body) == WEB and trial.began < life[0].version < trial.decided:
            yield event


def _said(record, trial):
    """Return all messages that named the rollout while it was on its own."""
    changes = (one for one in record.changes("Pod") if trial.began < one.version < trial.decided)
    messages = {progress.refusal_of(one.body) for one in changes}
    messages |= {event["note"] for event in _events(record, trial)}
    return {one for one in messages if progress.names_rollout(one, record.workload(WEB, trial.decided))}


def _least_available(record, version):
    workload = record.workload(WEB, version)
    strategy = workload["spec"][progress.strategy_field(workload)]
    if strategy.get("type") == "Recreate":
        return 0
    size, spare = (
        progress.size_of(record, workload, version),
        strategy.get("rollingUpdate", {}).get("maxUnavailable", 1),
    )
    return size - (size * int(spare.rstrip("%")) // 100 if isinstance(spare, str) else spare)
