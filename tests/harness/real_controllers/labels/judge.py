"""The promises about keys from pod labels. `breaches` adds those of all other judges of histories.

`keys_never_mix` compares the labels in the allocations. Here, these must be the labels that the pods had.
"""

import json
from collections import defaultdict
from collections.abc import Iterator
from math import inf
from typing import Any

from harness.real_controllers import progress
from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import PLAN
from harness.real_controllers.record import (
    Record,
    condition,
    cores_of,
    devices_of,
    ends,
    has_finished,
    label_in,
    name_of,
    node_of,
    owner_of,
    stored_labels,
    subnet_of,
    uid_of,
)
from harness.real_controllers.steps import HALF, NODE_CPU
from harness.real_controllers.together import judge as together

Json = dict[str, Any]

JOINS, SAMPLE = 360, 40
"""The beats within which a pod joins, and between two looks. They outlast a reservation for a restart."""


def breaches(record: Record) -> list[tuple[str, Breach]]:
    """Return each breach with the name of its promise."""
    own = [(promise.__name__, one) for promise in PROMISES for one in promise(record)]
    return together.breaches(record) + own


def allocations_have_the_label_of_their_pod(record: Record) -> Iterator[Breach]:
    """A write can be on its way when the label changes. So each label of the last `RACE` beats is right."""
    for version, claim in bounds.allocations(record):
        life = [one for one in record.lives("Pod").get(owner_of(claim), ()) if one.version < version]
        earlier = sum(one.version < record.shifted(version, -RACE) for one in life)
        given = {_label(one.body) for one in life[max(earlier - 1, 0) :]}
        if given and (stored := label_in(stored_labels(claim))) not in given:
            yield Breach(f"at {version}, {name_of(claim)} got {stored} for a pod with {sorted(given)}")


def no_pod_waits_beside_a_device_with_its_value_and_room(record: Record) -> Iterator[Breach]:
    version, since = min((life[0].version for life in record.lives("Pod").values()), default=inf), {}
    while version < inf:
        since = {pair: since.get(pair, version) for pair in beside(record, version)}
        for (pod, node), began in since.items():
            if record.shifted(began, JOINS) == version:
                yield Breach(f"from {began} to {version}, {pod} waited beside the device of {node}")
        version = record.shifted(version, SAMPLE)
    for pod, node in sorted(beside(record)):
        yield Breach(f"{pod} waits beside the device of {node}", may_heal=True)


PROMISES = (allocations_have_the_label_of_their_pod, no_pod_waits_beside_a_device_with_its_value_and_room)


def beside(record: Record, version: float = inf) -> set[tuple[str, str]]:
    """Return the names of waiting pods, each with a node on which it could join an open device."""
    pods = {uid_of(pod): pod for pod in record.before("Pod", version)}
    claims = {owner_of(one): one for one in record.before("ResourceClaim", version) if subnet_of(one)}
    spec, holders = bounds.spec_at(record, version), defaultdict(list)
    waiting = [
        pod
        for uid, pod in pods.items()
        if uid in claims and not (node_of(pod) or ends(pod)) and bounds.accepts(spec, record.subnet(pod))
    ]
    for uid, claim in claims.items() if waiting else ():
        for device in devices_of(claim):
            holders[device].append(pods.get(uid))
    plans = [(pod, json.loads(plan["message"])) for pod in waiting if (plan := condition(pod, PLAN))]

    def can_join(pod: Json, device: tuple[str, str, str]) -> bool:
        _, node, name = device
        others = [one for one in holders[device] if one is not pod]
        on_node = [one for one in pods.values() if node_of(one) == node and not has_finished(one)]
        return (
            0 < len(others) < (record.slots // 2 if name.startswith(HALF) else record.slots)
            and all(one and node_of(one) and record.setting(one) == record.setting(pod) for one in others)
            and node in progress.allowed_nodes(record, pod, version)
            and sum(map(cores_of, (pod, *on_node))) <= float(NODE_CPU)
            and not any(list(device) in plan["devices"] for waiter, plan in plans if waiter is not pod)
        )

    return {(name_of(pod), device[1]) for pod in waiting for device in holders if can_join(pod, device)}


def joined_after_relabelling(record: Record) -> int:
    """Count the pods that got a node with another label than their first one."""
    lives = record.lives("Pod").values()
    bound = ((life[0].body, next((one.body for one in life if node_of(one.body)), None)) for life in lives)
    return sum(_label(first) != _label(then) for first, then in bound if then)


def _label(pod: Json) -> str:
    return label_in(pod["metadata"]["labels"])
