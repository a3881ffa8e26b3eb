"""Draws a busy cluster, and the steps of its administrator and its tenants."""

import random
from typing import NamedTuple

from harness.builders.running import PREFERRED, TIER

SLOTS = 4
MTU = {"name": "mtu", "expression": 'has(object.mtu) ? string(object.mtu) : ""', "default": "1500"}
STRICT = {name: value for name, value in TIER.items() if name != "default"}
OBJECTS = (
    {"sharingAffinity": []},
    {"sharingAffinity": [PREFERRED]},
    {"sharingAffinity": [TIER]},
    {"sharingAffinity": [TIER, MTU]},
    {"sharingAffinity": [MTU]},
    {"sharingAffinity": [STRICT]},
    {"sharingAffinity": [STRICT], "shareWithin": "Namespace"},
    {"sharingAffinity": [], "shareWithin": "Namespace"},
    {"sharingAffinity": [TIER], "shareWithin": "Namespace"},
)
"""The guides' objects, also without a default. No claim has an MTU, so that key forbids no place."""


class Workload(NamedTuple):
    """``tenant`` is the number of its namespace. Its pods lack the label if ``tier`` is empty."""

    name: str
    kind: str
    tenant: int
    tier: str
    replicas: int
    by_resource: bool
    """Whether its pods ask for an extended resource, in place of a claim."""
    at_adoption: str = "running"
    """Whether its pods are ``running``, still ``starting``, or ``absent`` when the adoption is applied."""


class Step(NamedTuple):
    """All parts of a step begin together. The operator has to refuse its own removal meanwhile."""

    spec: dict | None
    deleted: tuple[str, ...]
    rolled: tuple[str, ...]
    outage: bool
    """Whether no operator runs while the pods end."""


class History(NamedTuple):
    seed: int
    nodes: int
    per_node: int
    workloads: tuple[Workload, ...]
    steps: tuple[Step, ...]
    trains_after: int | None
    """The step after which the workers of a Job fail on a closed GPU, if there is such a Job."""


def draw(seed):
    pick = random.Random(f"careless {seed}")
    nodes, per_node = pick.choice(((1, 1), (1, 2), (2, 1), (2, 2), (3, 1)))
    shares = SLOTS * nodes * per_node
    left, workloads = pick.randint(shares * 3 // 4, shares), []
    while left:
        replicas = min(left, pick.choice((1, 1, 2, 3)))
        kind, tier = pick.choice(("Deployment", "StatefulSet")), pick.choice(("online", "offline", ""))
        by_resource = seed % 4 == 3 and not workloads
        one = Workload(f"app{len(workloads)}", kind, pick.randrange(2), tier, replicas, by_resource)
        if by_resource:  # its own tenant's kubelets can then be slow
            one = one._replace(tenant=2, at_adoption=("starting", "absent", "running")[seed // 4 % 3])
        workloads.append(one)
        left -= replicas
    names, policy, steps = [one.name for one in workloads], pick.choice(("Pack", "Spread")), []
    for number in range(6):
        spec = pick.choice(OBJECTS) | {"allocationPolicy": policy} if number % 3 != 2 else None
        deleted = pick.sample(names, pick.randint(number > 0, len(names)))
        rolled = pick.sample(names, pick.randint(0, 1))
        steps.append(Step(spec, tuple(deleted), tuple(rolled), outage=spec is None))
    trains_after = pick.randrange(6) if seed % 4 == 1 else None
    return History(seed, nodes, per_node, tuple(workloads), tuple(steps), trains_after)
