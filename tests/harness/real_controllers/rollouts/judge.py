"""The promises about one change. Each is a function in `PROMISES`, which yields its breaches in a record."""

import re
from collections import defaultdict
from itertools import combinations

from harness.real_controllers import progress
from harness.real_controllers.judge import Breach, keys_never_mix
from harness.real_controllers.record import (
    app_of,
    condition,
    devices_of,
    ends,
    name_of,
    owner_of,
    priority_of,
    uid_of,
)
from harness.real_controllers.rollouts import trials
from harness.real_controllers.rollouts.remedies import OUTRANKED, given_up_in, in_the_way_in, remedies_in
from harness.real_controllers.rollouts.situations import BATCH, LOW, RECREATE, WAITER
from harness.real_controllers.rollouts.trials import COST, annotations_of, offered, stopped, verdicts
from harness.real_controllers.steps import BY_DEVICE

TOLD_WITHIN = 120
"""Beats from the last change of a pod to the operator's message. They last 30 seconds or more."""
BEHIND = 48
"""Beats after a remedy in which a condition may still describe the state before it."""
_BAD_ADVICE = re.compile(r"\bwait until\b|\bclose (a|the) device|--lock-preemption", re.IGNORECASE)


def breaches(record, trial):
    """Return each breach with the name of its promise."""
    return [(promise.__name__, one) for promise in PROMISES for one in promise(record, trial)]


def the_workloads_start(record, trial):
    if flaw := trials.unsettled(record, trial.began):
        yield Breach(f"before the change, {flaw}")


def each_device_has_one_cost(record, trial):
    for pod in record.before("Pod", trial.began):
        if COST in annotations_of(pod) and BY_DEVICE not in annotations_of(pod):
            yield Breach(f"{name_of(pod)} has a deletion cost without asking for one")
    for name, costs in _costs(record, trial).items():
        if any(len(one) > 1 for one in costs.values()) or len(set().union(*costs.values())) < len(costs):
            yield Breach(f"the deletion costs of {name} are {dict(costs)}")


def workloads_leave_devices_in_one_order(record, trial):
    for (one, its), (other, theirs) in combinations(_costs(record, trial).items(), 2):
        shared = sorted(its.keys() & theirs.keys())
        if sorted(shared, key=lambda key: min(its[key])) != sorted(shared, key=lambda key: min(theirs[key])):
            yield Breach(f"{one} has the deletion costs {dict(its)}, and {other} has {dict(theirs)}")


def a_promised_end_comes(record, trial):
    if not trial.warning and (names := stopped(record, trial)):
        # A rollout that the operator has given up does not heal.
        given_up = any(verdicts(record, trial, name) for name in names)
        yield Breach(f"simulate did not warn, and {' and '.join(names)} stopped", may_heal=not given_up)


def a_stopped_rollout_is_told_why(record, trial):
    for name in stopped(record, trial):
        yield from _untold(record, trial, name)


def explain_agrees(record, trial):
    for name in stopped(record, trial):
        workload, shown = record.workload(name, trial.decided), dict(trial.explanations).get(name, "")
        text, said = " ".join(shown.split()), verdicts(record, trial, name)
        if not said and (blamed := _blamed(record, trial, name)):
            if not blamed & given_up_in(text):
                yield Breach(f"the conditions of {name} blame {sorted(blamed)}, but explain said:\n{shown}")
        elif not progress.old_pods(record, name, trial.decided):
            continue
        elif progress.heading(workload) not in text or _BAD_ADVICE.search(text):
            yield Breach(f"about {name}, explain said:\n{shown}")
        elif said and not any(_shows(text, remedies_in(message, workload)) for message in said):
            yield Breach(f"the conditions say {said}, but explain said:\n{shown}")


def the_advice_is_a_remedy(record, trial):
    for message, remedies in _advice(record, trial):
        if _BAD_ADVICE.search(message) or not all(remedy.steps for remedy in remedies):
            yield Breach(f"the operator said: {message}")
    nodes = set(map(name_of, record.before("Node", trial.decided)))
    for step in dict.fromkeys(step for remedy in offered(record, trial) for step in remedy.steps):
        if not record.workload(step.target, trial.decided):
            yield Breach(f"{step} names no workload of the namespace")
        elif step.action == "delete_old_pods":
            if step.value != (old := len(progress.old_pods(record, step.target, trial.decided))):
                yield Breach(f"the operator counts {step.value} old pods of {old}", may_heal=True)
        elif step.action.startswith("uncordon") and {one.partition("/")[0] for one in step.value} - nodes:
            yield Breach(f"{step} names a node that the pods cannot use")


def downtime_is_named_and_comes_last(record, trial):
    for message, remedies in _advice(record, trial):
        numbers = [remedy.down or 0 for remedy in remedies]
        if numbers != sorted(numbers) or any(one.disrupted and one.down is None for one in remedies):
            yield Breach(f"the operator said: {message}")


def old_pods_are_kept_only_beside_a_higher_priority(record, trial):
    for message, remedies in _advice(record, trial):
        ends_pods = any(one.disrupted for one in remedies)
        if OUTRANKED in message and (ends_pods or not trials.is_outranked(record, trial.began)):
            yield Breach(f"the operator said: {message}")


def no_false_alarm(record, trial):
    """A rollout that was told that it cannot finish does not finish when left alone, also after a remedy."""
    before = [text for _, text in (*trials.said(record, trial), *trial.explanations)]
    after = list(trials.news(record, record.shifted(trial.remedied, BEHIND), trial.ended))
    for name in trial.names:
        for texts, version, how in ((before, trial.decided, "itself"), (after, trial.ended, "the remedy")):
            alarms = [text for text in texts if name in given_up_in(text)]
            if alarms and progress.is_complete(record, name, version):
                yield Breach(f"{name} finished by {how}, but it was told: {alarms[0]}")


def the_remedy_works(record, trial):
    for name in trial.promised if trial.remedy else ():
        if not progress.is_complete(record, name, trial.ended):
            left = sum(map(progress.is_available, record.pods(name, trial.ended)))
            yield Breach(f"{name} did not finish after {trial.remedy}, and has {left} available replica(s)")


def the_remedy_takes_no_more_down_than_it_says(record, trial):
    if not (remedy := trial.remedy):
        return
    counted = set() if remedy.down is None else remedy.disrupted or {remedy.owner}
    allowed = {name: trials.allowed_down(record, name, trial.decided) for name in set(trial.names) - counted}
    for version, down in trials.outages(record, {*trial.names, *counted}, trial.decided, trial.ended):
        if sum(down[name] for name in counted) > (remedy.down or 0) or any(
            down[name] > most for name, most in allowed.items()
        ):
            yield Breach(f"at {version}, the replicas down were {down}, after {remedy}")
            return


def a_restart_outlasts_a_job(record, trial):
    """With `Recreate`, a workload gets back a device that it shared only with a Job, unless outranked."""
    if trials.is_outranked(record, trial.began):
        return
    before, after = trials.holders(record, trial.began), trials.holders(record, trial.decided)
    for name in stopped(record, trial):
        if record.workload(name, trial.decided)["spec"].get("strategy") == RECREATE:
            for device in (one for one in before if before[one] == {name, BATCH} and WAITER in after[one]):
                yield Breach(f"{WAITER} took {'/'.join(device)}, for which {name} had waited")


def no_pod_is_said_to_have_never_started(record, trial):
    """The kubelets start each bound pod, or its init container."""
    for name, text in (*trials.said(record, trial), *trial.explanations):
        if "never started" in " ".join(text.split()):
            yield Breach(f"{name} was told: {text}")


def the_example_ends_as_written(record, trial):
    situation, names = trial.situation, stopped(record, trial)
    if situation.finishes and names:
        yield Breach(f"{' and '.join(names)} did not finish without a remedy", may_heal=True)
    # `simulate` does not know when a Job ends.
    if situation.finishes and trial.warning and not situation.job_seconds:
        yield Breach(f"simulate warned in vain: {trial.forecast}")
    locks = sum(not apps.isdisjoint(trial.names) for apps in trials.holders(record, trial.decided).values())
    if situation.new_locks not in (0, locks):
        yield Breach(f"the new pods have {locks} devices instead of {situation.new_locks}")
    remedies = offered(record, trial)
    if situation.remedy and situation.remedy not in (remedy.action for remedy in remedies):
        yield Breach(f"{situation.remedy} is not among {list(map(str, remedies))}", may_heal=bool(names))
    for name, text in situation.says.items():
        heard = [message for to, message in trials.said(record, trial) if to == name]
        if not any(text in message for message in heard):
            heard = sorted(set(map(progress.without_nodes, heard)))
            yield Breach(f"{name} was not told `{text}`, but {heard}", may_heal=bool(names))


def availability_follows_the_strategy(record, trial):
    steps = trial.remedy.steps if trial.remedy else ()
    for name in trial.names:
        by_hand = any((step.action, step.target) == ("delete_old_pods", name) for step in steps)
        for version, down in trials.outages(
            record, {name}, trial.began, trial.decided if by_hand else trial.ended
        ):
            if down[name] > (most := trials.allowed_down(record, name, version)):
                yield Breach(f"at {version}, {down[name]} replicas of {name} were down instead of {most}")
                break


def nothing_is_evicted(record, trial):
    """Only `--lock-preemption=evict` ends pods, and only those of a lower priority."""
    for life in record.lives("Pod").values():
        pod = life[-1].body
        if not trial.began < record.first(pod, ends) < trial.ended:
            continue
        if trial.situation.features.preemption == "evict" and priority_of(pod) == LOW:
            continue
        succeeded = app_of(pod) == BATCH and "deletionTimestamp" not in pod["metadata"]
        evicted = any(condition(one.body, "DisruptionTarget") for one in life)
        if evicted or not (succeeded or app_of(pod) in trial.names):
            yield Breach(f"{name_of(pod)} was evicted or deleted")


PROMISES = (
    the_workloads_start,
    each_device_has_one_cost,
    workloads_leave_devices_in_one_order,
    a_promised_end_comes,
    a_stopped_rollout_is_told_why,
    explain_agrees,
    the_advice_is_a_remedy,
    downtime_is_named_and_comes_last,
    old_pods_are_kept_only_beside_a_higher_priority,
    no_false_alarm,
    the_remedy_works,
    the_remedy_takes_no_more_down_than_it_says,
    a_restart_outlasts_a_job,
    no_pod_is_said_to_have_never_started,
    the_example_ends_as_written,
    availability_follows_the_strategy,
    nothing_is_evicted,
    keys_never_mix,
)


def _costs(record, trial):
    """Return the deletion costs before the change, by workload and device."""
    held = {owner_of(claim): devices_of(claim) for claim in record.before("ResourceClaim", trial.began)}
    costs = defaultdict(lambda: defaultdict(set))
    for pod in record.before("Pod", trial.began):
        if cost := annotations_of(pod).get(COST):
            for device in held.get(uid_of(pod), ()):
                costs[app_of(pod)][device].add(int(cost))
    return costs


def _advice(record, trial):
    """Yield each verdict that a workload ever got on its own rollout, with the remedies."""
    for name, message in sorted(
        {(to, progress.without_nodes(one)) for to, one in trials.said(record, trial)}
    ):
        if progress.names_rollout(message, workload := record.workload(name, trial.decided)):
            yield message, remedies_in(message, workload)


def _shows(text, remedies):
    return all(one.text in text and (not one.annotated or BY_DEVICE in text) for one in remedies)


def _blamed(record, trial, name):
    """Return the other rollouts that cannot finish, by the conditions of a workload's pending pods."""
    messages = map(progress.refusal_of, progress.pending_pods(record, name, trial.decided))
    return set().union(*map(given_up_in, messages)) - {name}


def _untold(record, trial, name):
    workload, has_old = record.workload(name, trial.decided), progress.old_pods(record, name, trial.decided)

    def fits(message):
        others = in_the_way_in(message)
        if not all(record.workload(one) and progress.old_pods(record, one, trial.decided) for one in others):
            return False
        if progress.names_rollout(message, workload):
            return True
        if others:
            # The message sends its reader to the remedies of the other rollout.
            return others == given_up_in(message) and all(verdicts(record, trial, one) for one in others)
        return not has_old and "nodes are available" in message

    pending = progress.pending_pods(record, name, trial.decided)
    told = [pod for pod in pending if fits(progress.refusal_of(pod))]
    if not told:
        said = sorted(set(map(progress.refusal_of, pending)))
        yield Breach(f"{name} has {len(has_old)} old pod(s), and the conditions say {said}", may_heal=True)
        return
    deadline = record.shifted(max(trial.began, trials.last_change(record, trial.decided)), TOLD_WITHIN)
    if min(record.first(pod, lambda one: fits(progress.refusal_of(one))) for pod in told) > deadline:
        yield Breach(f"the condition came more than {TOLD_WITHIN} beats after {name} had stopped")
    events = [event for event in trials.events(record, trial, name) if fits(event["note"])]
    if not events:
        yield Breach(f"no Event of {name} has the message of the condition", may_heal=True)
    # The resourceVersion of a repeated Event is that of its last repetition.
    elif all("series" not in one and int(one["metadata"]["resourceVersion"]) > deadline for one in events):
        yield Breach(f"the Event came more than {TOLD_WITHIN} beats after {name} had stopped")
