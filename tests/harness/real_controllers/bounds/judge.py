"""The promises about lock limits and accepted values.

The record has the order of writes, not of decisions. So a bound is broken only if that holds at each moment
of the last `RACE` beats.
"""

from itertools import pairwise
from math import inf

from harness.real_controllers import judge, progress
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import plans_of
from harness.real_controllers.record import (
    devices_of,
    ends,
    has_finished,
    is_of_daemon_set,
    lost_since,
    name_of,
    namespace_of,
    node_of,
    nodes_of,
    owner_of,
    runs,
    subnet_of,
    uid_of,
)

DRIVER = "SharingAffinityDriver"
AT_LIMIT, NOT_ACCEPTED = "lock limit", "is not accepted"


def breaches(record):
    """Return each breach with the name of its promise, also of those that hold without bounds."""
    usual = [
        (promise, one)
        for promise, one in judge.breaches(record)
        # A bound explains a stopped rollout too. The promises here check that it is the true reason.
        if not (
            promise == "rollouts_finish_or_say_why" and (AT_LIMIT in one.text or NOT_ACCEPTED in one.text)
        )
    ]
    return usual + [(promise.__name__, one) for promise in PROMISES for one in promise(record)]


def refusals(record):
    """Return the bounds that some pod has run into."""
    messages = {progress.refusal_of(change.body) for change in record.changes("Pod")}
    return [text for text in (AT_LIMIT, NOT_ACCEPTED) if any(text in message for message in messages)]


def no_lock_beyond_the_limit(record):
    locks = [(version, claim) for version, claim in allocations(record) if _sets_lock(record, version, claim)]
    for version, claim in locks:
        namespace, since = namespace_of(claim), record.shifted(version, -RACE)
        # Of two locks, each decision knew the other or was known to it. A join may have overtaken this write.
        recent = {uid_of(one) for at, one in locks if since < at < version}
        ((_, node, _),) = devices_of(claim)
        held = _counted_throughout(record, namespace, version, node, recent)
        if len(held) >= max(limit_of(spec, namespace) for spec in _specs(record, version)):
            yield Breach(f"at {version}, {name_of(claim)} set a lock beside {len(held)} devices")


def only_accepted_values_get_devices(record):
    for version, claim in allocations(record):
        if not any(accepts(spec, subnet_of(claim)) for spec in _specs(record, version)):
            yield Breach(f"at {version}, {name_of(claim)} got a device for {subnet_of(claim)}")


def no_plan_beyond_the_bounds(record):
    for plan in plans_of(record):
        namespace, subnet = namespace_of(plan.waiter), record.subnet(plan.waiter)
        held = len(_counted_throughout(record, namespace, plan.began, plan.node))
        if not any(
            accepts(one, subnet) and held < limit_of(one, namespace) for one in _specs(record, plan.began)
        ):
            yield Breach(f"at {plan.began}, {name_of(plan.waiter)} got a plan beside {held} devices")


def running_pods_keep_their_devices(record):
    for life in record.lives("ResourceClaim").values():
        for (_, before, _), (version, claim, _) in pairwise(life):
            if devices_of(before) - devices_of(claim):
                for pod in record.before("Pod", version):
                    if uid_of(pod) == owner_of(claim) and runs(pod) and not ends(pod):
                        yield Breach(f"at {version}, {name_of(pod)} lost its device", may_heal=True)


def waiters_are_told_the_truth(record):
    spec, pods = spec_at(record, inf), record.before("Pod")
    has_empty_node = bool(record.open_nodes() - set(map(node_of, pods)))
    for pod in pods:
        if node_of(pod) or ends(pod) or not (subnet := record.subnet(pod)):
            continue
        message, namespace = progress.refusal_of(pod), namespace_of(pod)
        has_headroom = len(held_by(record, namespace, inf)) < limit_of(spec, namespace)
        could_lock = has_headroom and has_empty_node and "affinity" not in pod["spec"]
        if (NOT_ACCEPTED in message) == accepts(spec, subnet) or (AT_LIMIT in message and could_lock):
            yield Breach(f"{name_of(pod)} with {subnet} waits under {spec}: {message}", may_heal=True)


PROMISES = (
    no_lock_beyond_the_limit,
    only_accepted_values_get_devices,
    no_plan_beyond_the_bounds,
    running_pods_keep_their_devices,
    waiters_are_told_the_truth,
)


def _moments(record, kind, version):
    """Return a resourceVersion for each state of a kind in the last beats."""
    since = record.shifted(version, -RACE)
    return [since, *(one.version + 1 for one in record.changes(kind) if since <= one.version < version)]


def spec_at(record, version=inf):
    return next((driver["spec"] for driver in record.before(DRIVER, version)), {})


def _specs(record, version):
    return [spec_at(record, moment) for moment in _moments(record, DRIVER, version)]


def limit_of(spec, namespace):
    limits = spec.get("lockLimits", {})
    return limits.get("namespaces", {}).get(namespace, limits.get("default", inf))


def accepts(spec, subnet):
    return subnet in spec.get("acceptedValues", {}).get("subnet", [subnet])


def allocations(record):
    for life in record.lives("ResourceClaim").values():
        for before, (version, claim, _) in pairwise(life):
            if subnet_of(claim) and devices_of(claim) - devices_of(before.body):
                yield version, claim


def _holders(record, namespace, version):
    return [
        c for c in record.before("ResourceClaim", version) if subnet_of(c) and namespace_of(c) == namespace
    ]


def held_by(record, namespace, version=inf):
    return set().union(*map(devices_of, _holders(record, namespace, version)))


def counted_by(record, namespace, version):
    """Return the devices that count for a namespace's limit."""
    claims = _holders(record, namespace, version)
    return set().union(*(devices_of(one) for one in claims if _counts(record, one, version)))


def _counts(record, claim, version):
    """Tell whether an allocated claim counts. It does not if its pod has to leave a cordoned or lost node."""
    nodes = [one for one in record.before("Node", version) if name_of(one) in nodes_of(claim)]
    if not nodes or name_of(nodes[0]) in record.open_nodes(version):
        return True
    pod = next((one for one in record.before("Pod", version) if uid_of(one) == owner_of(claim)), None)
    if not pod or has_finished(pod):
        return False
    if nodes[0]["spec"].get("unschedulable") and not is_of_daemon_set(pod):  # those tolerate cordons
        return False
    if not (since := lost_since(nodes[0])):
        return True
    is_new = claim["status"]["allocation"].get("allocationTimestamp", since) > since
    return bool(node_of(pod)) and (is_new or version <= record.overdue(pod))


def _counted_throughout(record, namespace, version, node, recent=()):
    """Return the devices that surely counted for a lock on a node. On a cordoned or lost node, all count.

    The claims with the UIDs ``recent`` are taken as allocated in all that time.
    """
    new = [one for one in _holders(record, namespace, version) if uid_of(one) in recent]
    moments = {version}.union(*(_moments(record, kind, version) for kind in ("ResourceClaim", "Node")))
    held, young = [], []
    for at in moments:
        counts_all = node in {name_of(one) for one in record.before("Node", at)} - record.open_nodes(at)
        held.append((held_by if counts_all else counted_by)(record, namespace, at))
        young.append(set().union(*(devices_of(c) for c in new if counts_all or _counts(record, c, at))))
    return set.intersection(*held) | set.intersection(*young)


def _sets_lock(record, version, claim):
    """Tell whether no claim was there to join: none just before, and none of another team just after."""
    since, until = record.shifted(version, -RACE), record.shifted(version, RACE)
    near = record.before("ResourceClaim", since) + [
        other
        for at, other, _ in record.changes("ResourceClaim")
        if since <= at < (version if namespace_of(other) == namespace_of(claim) else until)
    ]
    return not any(devices_of(one) & devices_of(claim) and subnet_of(one) == subnet_of(claim) for one in near)
