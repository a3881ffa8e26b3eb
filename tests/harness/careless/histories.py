"""Draws a busy cluster, and the steps of its administrator and its tenants."""

import random
from typing import NamedTuple

from harness.builders.running import PREFERRED, TIER

SLOTS = 4
MTU = {"name": "mtu", "expression": 'has(object.mtu) ? string(object.mtu) : ""', "default": "1500"}
OBJECTS = (
    {"sharingAffinity": []},
    {"sharingAffinity": [PREFERRED]},
    {"sharingAffinity": [TIER]},
    {"sharingAffinity": [TIER, MTU]},
    {"sharingAffinity": [MTU]},
    {"sharingAffinity": [], "shareWithin": "Namespace"},
    {"sharingAffinity": [TIER], "shareWithin": "Namespace"},
)
"""The objects of the guides. No claim has an MTU, so no key from a config forbids a place."""


class Workload(NamedTuple):
    """``tenant`` is the number of its namespace. Its pods lack the label if ``tier`` is empty."""

    name: str
    kind: str
    tenant: int
    tier: str
    replicas: int
    by_resource: bool
    """Whether its pods ask for an extended resource, in place of a claim."""


class Step(NamedTuple):
    """All parts of a step begin together. The operator has to refuse its own removal meanwhile."""

    spec: dict | None
    deleted: tuple[str, ...]
    rolled: tuple[str, ...]


class History(NamedTuple):
    seed: int
    nodes: int
    per_node: int
    workloads: tuple[Workload, ...]
    steps: tuple[Step, ...]


def draw(seed):
    pick = random.Random(f"careless {seed}")
    nodes, per_node = pick.choice(((1, 1), (1, 2), (2, 1), (2, 2), (3, 1)))
    shares = SLOTS * nodes * per_node
    left, workloads = pick.randint(shares * 3 // 4, shares), []
    while left:
        replicas = min(left, pick.choice((1, 1, 2, 3)))
        kind, tier = pick.choice(("Deployment", "StatefulSet")), pick.choice(("online", "offline", ""))
        by_resource = seed % 4 == 3 and not workloads
        workloads.append(
            Workload(f"app{len(workloads)}", kind, pick.randrange(2), tier, replicas, by_resource)
        )
        left -= replicas
    names, policy, steps = [one.name for one in workloads], pick.choice(("Pack", "Spread")), []
    for number in range(6):
        spec = pick.choice(OBJECTS) | {"allocationPolicy": policy} if number % 3 != 2 else None
        deleted = pick.sample(names, pick.randint(number > 0, len(names)))
        steps.append(Step(spec, tuple(deleted), tuple(pick.sample(names, pick.randint(0, 1)))))
    return History(seed, nodes, per_node, tuple(workloads), tuple(steps))
