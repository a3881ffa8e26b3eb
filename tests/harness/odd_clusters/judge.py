"""Checks the promises of docs/tasks/idle-gpus.md. Each function yields the broken ones."""

from collections import Counter
from dataclasses import replace
from math import ceil

from harness.odd_clusters.clusters import SHARES, place


def broken_promises(cluster):
    spread, pack = (place(cluster, cluster.pending, policy) for policy in ("Spread", "Pack"))
    yield from _pending_pods_run(cluster, spread, pack)
    yield from _idle_gpus_have_reasons(cluster, spread)
    count = min(len(cluster.pending), 10)
    replicas = [replace(cluster.pending[0], is_job=False, number=number) for number in range(count)]
    spread, pack = (place(cluster, replicas, policy) for policy in ("Spread", "Pack"))
    yield from _deployment_spreads(cluster, spread, pack)
    yield from _idle_gpus_have_reasons(replace(cluster, pending=replicas), spread)


def _pending_pods_run(cluster, spread, pack):
    """Pods of lower priority get what is left."""
    highest = max(pod.priority for pod in cluster.pending)
    ours, theirs = (sum(pod.priority == highest for pod in placed) for placed in (spread, pack))
    if ours < theirs:
        yield f"{ours} pods run, and {theirs} with Pack"


def _deployment_spreads(cluster, spread, pack):
    ours, theirs = ({gpu for held in placed.values() for gpu in held} for placed in (spread, pack))
    if len(spread) < len(pack):
        yield f"{len(spread)} replicas run, and {len(pack)} with Pack"
    for noun, unit in (("GPUs", lambda gpu: gpu), ("nodes", lambda gpu: gpu.node)):
        unused = {*map(unit, theirs)} - {*map(unit, ours)}
        if len({*map(unit, ours)}) < len({*map(unit, theirs)}) and _had_choice(cluster, spread, unit, unused):
            yield f"the replicas have fewer {noun} than with Pack"


def _had_choice(cluster, placed, unit, unused):
    """Check whether a replica joined a sibling, although one of the ``unused`` GPUs or nodes was as good.

    The manual has two exceptions. A less used GPU wins, and replicas on three nodes take no empty node.
    """
    for before, pod, held in _steps(cluster, placed):
        own = [gpu for one, gpus in before.running.items() if one.app == pod.app for gpu in gpus]
        in_use = {gpus[0].node for gpus in before.running.values()}
        nodes = cluster.cpus.keys() if len({gpu.node for gpu in own}) < 3 else in_use
        for node in nodes - cluster.marked:
            room = _open_to(before, pod, node)
            room.sort(key=lambda gpu: (len(before.holders(gpu)), unit(gpu) not in unused))
            least, gained = room[: pod.gpus], {*map(unit, held)} - {*map(unit, own)}
            is_as_good = len(least) == pod.gpus and _claims(before, least) <= _claims(before, held)
            if is_as_good and len({*map(unit, least)} & unused) > len(gained):
                return True
    return False


def _claims(cluster, gpus):
    return sum(len(cluster.holders(gpu)) for gpu in gpus)


def _steps(cluster, placed):
    running = dict(cluster.running)
    for pod, held in placed.items():
        yield cluster.with_pods(dict(running)), pod, held
        running[pod] = held


def _idle_gpus_have_reasons(cluster, placed):
    for before, pod, held in _steps(cluster, placed):
        if not (claims := _claims(before, held)) or _spreads_as_with_pack(before, pod, held):
            continue
        waiting = [one for one in cluster.pending if one != pod and one not in before.running]
        rivals = [one for one in waiting if one.priority >= pod.priority]
        for node in sorted(cluster.cpus.keys() - cluster.marked):
            # A pod with several GPUs can use an idle one only together with others of its node.
            least = sorted(_open_to(before, pod, node), key=lambda gpu: len(before.holders(gpu)))[: pod.gpus]
            is_better = (
                len(least) == pod.gpus and _claims(before, least) < claims and before.is_idle(least[0])
            )
            if is_better and not any(_could_use(before, one, node) for one in rivals if _differs(one, pod)):
                yield f"{pod.name} shares, although {node}/{least[0].name} is idle"


def _spreads_as_with_pack(cluster, pod, held):
    """While GPUs stay clean, a replica's second or third node comes before an idle GPU on its first."""
    nodes = {gpus[0].node for one, gpus in cluster.running.items() if one.app == pod.app}
    is_further = not pod.is_job and 0 < len(nodes) < 3 and held[0].node not in nodes
    idle = [gpu for gpu in cluster.gpus if pod.accepts(gpu) and cluster.is_idle(gpu)]
    return is_further and any(_stays_clean(cluster, pod, gpu) for gpu in idle)


def _differs(other, pod):
    """A replica with one GPU leaves no GPU to its siblings."""
    return other.app != pod.app or pod.gpus > 1 or pod.model in ("M", "half")


def _open_to(cluster, pod, node):
    """List the GPUs of a node that have room for a pod, and need not stay clean."""
    room = cluster.room_on(node, pod)
    return [gpu for gpu in room if cluster.holders(gpu) or not _stays_clean(cluster, pod, gpu)]


def _stays_clean(cluster, pod, gpu):
    """Check whether an idle GPU has to stay clean: for its model, or for the GPUs that the pod could get."""
    present = [one for one in cluster.gpus if cluster.holders(one) or cluster.is_idle(one)]
    matching = [one for one in present if pod.accepts(one)]
    usable = [one for one in matching if cluster.cpus[one.node] >= pod.cpu]
    if cluster.key == "no key" and not any(_is_filled(cluster, one) for one in matching):
        return False
    of_model = ([one for one in gpus if one.model == gpu.model] for gpus in (present, usable))
    return any(_spare(cluster, gpus) < pod.gpus for gpus in (usable, *of_model))


def _is_filled(cluster, gpu):
    return any(one.shares == SHARES for one in cluster.holders(gpu))


def _spare(cluster, gpus):
    """Count the idle GPUs that pods may still spread to."""
    idle = sum(map(cluster.is_idle, gpus))
    if cluster.key == "no key":
        return idle - len(gpus) // 5
    shares = Counter()
    for gpu in gpus:
        for holder in cluster.holders(gpu):
            shares[holder.value] += holder.shares
    extra = len(gpus) - idle - sum(ceil(used / SHARES) for used in shares.values())
    return min(len(gpus) * cluster.extra_percent // 100 - extra, idle - max(1, len(gpus) // 10))


def _could_use(cluster, pod, node):
    """Check whether a pending pod fits on a node now, or when its Jobs have ended."""
    services = {one: held for one, held in cluster.running.items() if not one.is_job}
    return bool(cluster.room_on(node, pod) or cluster.with_pods(services).room_on(node, pod))
