"""What happens in the week, and when: plain data drawn from a seed. Nothing here touches a cluster.

The apps need at most about half of the devices at any time, so that every pod fits that is not made hopeless.
Only three scarce devices are contested: a service fills them, and jobs with other subnets need them.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from random import Random
from typing import Any, Literal

TENANTS = tuple(f"tenant-{number}" for number in range(8))
NOISY = "noisy"
"""The tenant that starts hundreds of pods that can never run."""
COMPONENTS = ("operator", "scheduler", "controller-manager", "apiserver")
SUBNETS = tuple(f"subnet-{number}" for number in range(12))
LOW, MIDDLE, HIGH = PRIORITIES = (-10, 10, 1000)
"""The values of the PriorityClasses."""
SCARCE_DEVICES, SLOTS = 3, 8
"""The number of scarce devices, and the capacity of each shared device."""


@dataclass(frozen=True, slots=True)
class App:
    """A Deployment with ``pods`` replicas or, if its pods run only for some ``seconds``, a Job."""

    name: str
    tenant: str
    pods: int
    subnet: str
    seconds: float = 0.0
    shared_claim: bool = False
    """One named claim for all pods instead of one claim for each."""
    dedicated: bool = False
    """Devices that take one claim only."""
    spread: bool = False
    """At most one pod on a node."""
    host_port: bool = False
    recreate: bool = False
    """An update ends all old pods before it starts new ones."""
    hopeless: Literal["", "too much", "nowhere"] = ""
    """Asks for more than any device has, or for a node that does not exist."""
    priority: int = 0
    scarce: bool = False
    """Needs one of the scarce devices."""

    @property
    def fitting(self) -> Literal["all", "one", "none"]:
        """How many of its pods can run at the same time."""
        if self.hopeless:
            return "none"
        return "one" if self.shared_claim and self.spread else "all"


@dataclass(frozen=True, slots=True)
class Start:
    app: App


@dataclass(frozen=True, slots=True)
class Update:
    """A new version of the app: its pods are replaced."""

    app: App


@dataclass(frozen=True, slots=True)
class End:
    app: App


@dataclass(frozen=True, slots=True)
class LoseNode:
    """The node stops to answer; if it is ``deleted``, its object and its devices go as well."""

    node: int
    deleted: bool


@dataclass(frozen=True, slots=True)
class ReturnNode:
    node: int


@dataclass(frozen=True, slots=True)
class UpgradeDriver:
    """The node's devices are withdrawn and published again."""

    node: int


@dataclass(frozen=True, slots=True)
class Restart:
    component: str
    kill: bool
    """SIGKILL instead of SIGTERM."""


Action = Start | Update | End | LoseNode | ReturnNode | UpgradeDriver | Restart


@dataclass(frozen=True, slots=True)
class Size:
    """Of a plan: hand-made nodes, seconds that it takes, and pods in all (roughly, from below)."""

    nodes: int
    seconds: float
    pods: int


FILLER = App("filler", TENANTS[0], (SCARCE_DEVICES - 1) * SLOTS + 2, SUBNETS[0], priority=LOW, scarce=True)
"""A service on all scarce devices. It has to end before all other pods can be expected to run."""


def urgent(name: str) -> App:
    """A job that gets a scarce device only if `FILLER` is evicted, or ends."""
    return App(name, TENANTS[1], pods=1, subnet=name, seconds=1, priority=HIGH, scarce=True)


def draw(seed: int, size: Size) -> list[tuple[float, Action]]:
    """The plan of a seed: seconds since the beginning and what happens then, in order."""
    chance = Random(seed)
    drawn = [
        *_services(chance, size),
        *_hopeless(chance, size),
        *_nodes(chance, size),
        *_restarts(chance, size),
        *_contest(Random(seed), size),
    ]
    running = sum(action.app.pods for _, action in drawn if isinstance(action, Start | Update))
    drawn += _jobs(chance, size.pods - running)
    return sorted(((share * size.seconds, action) for share, action in drawn), key=lambda moment: moment[0])


def _priority(number: int) -> int:
    """Every second app has a PriorityClass."""
    return 0 if number % 2 else PRIORITIES[number % len(PRIORITIES)]


# Each of these yields (share of the week, action).


def _services(chance: Random, size: Size) -> Iterator[tuple[float, Action]]:
    """Deployments of every kind that live for most of the week and are updated now and then."""
    kinds: tuple[dict[str, Any], ...] = (
        {},
        {"recreate": True},
        {"shared_claim": True},
        {"shared_claim": True, "recreate": True},
        {"shared_claim": True, "spread": True},
        {"shared_claim": True, "host_port": True},
        {"dedicated": True},
    )
    for number in range(max(2 * len(kinds), size.nodes // 3)):
        kind = kinds[number % len(kinds)]
        alone = kind.get("host_port")
        app = App(
            name=f"service-{number}",
            tenant=chance.choice(TENANTS),
            pods=1 if alone else chance.randint(2, 5),
            subnet=chance.choice(SUBNETS),
            priority=_priority(number),
            **kind,
        )
        end = chance.uniform(0.5, 0.95)
        yield chance.uniform(0, 0.1), Start(app)
        for _ in range(chance.randint(1, 4)):
            yield chance.uniform(0.15, end), Update(app)
        if chance.random() < 0.3:
            yield end, End(app)


def _jobs(chance: Random, pods: int) -> Iterator[tuple[float, Action]]:
    """Short work of all tenants, most of it small; now and then a tenant wants a lot at once."""
    number = 0
    while pods > 0:
        number += 1
        wanted = min(pods, chance.choice((1, 1, 2, 2, 5, 5, 10, 20, 100)))
        pods -= wanted
        app = App(
            name=f"job-{number}",
            tenant=chance.choice(TENANTS),
            pods=wanted,
            subnet=chance.choice(SUBNETS),
            seconds=chance.uniform(0.5, 8),
            dedicated=wanted <= 5 and chance.random() < 0.2,
            priority=_priority(number),
        )
        yield chance.uniform(0.02, 0.98), Start(app)


def _contest(chance: Random, size: Size) -> Iterator[tuple[float, Action]]:
    """Urgent jobs need the scarce devices. One of these has a holder that no job outranks."""
    yield 0, Start(replace(FILLER, name="important", pods=1, priority=HIGH))
    yield 0, Start(FILLER)
    for number in range(4 + int(size.seconds) // 30):
        job = replace(urgent(f"urgent-{number}"), pods=chance.randint(1, 2), seconds=chance.uniform(0.5, 3))
        yield chance.uniform(0.15, 0.9), Start(replace(job, priority=chance.choice((MIDDLE, HIGH))))


def _hopeless(chance: Random, size: Size) -> Iterator[tuple[float, Action]]:
    """Groups of pods that can never run. Some are deleted much later, others stay."""
    for number in range(4):
        app = App(
            name=f"hopeless-{number}",
            tenant=NOISY,
            pods=size.nodes,
            subnet=chance.choice(SUBNETS),
            hopeless="nowhere" if number % 4 == 3 else "too much",
        )
        begin = chance.uniform(0.05, 0.6)
        yield begin, Start(app)
        if number % 2:
            yield begin + chance.uniform(0.2, 0.35), End(app)


def _nodes(chance: Random, size: Size) -> Iterator[tuple[float, Action]]:
    """Some nodes are away for a while, and the driver is upgraded on one node after the other."""
    for node in chance.sample(range(size.nodes), max(2, size.nodes // 10)):
        begin = chance.uniform(0.1, 0.85)
        yield begin, LoseNode(node, deleted=chance.random() < 0.5)
        yield begin + chance.uniform(0.03, 0.1), ReturnNode(node)
    begin = chance.uniform(0.2, 0.7)
    for node in range(size.nodes):
        yield begin + 0.2 * node / size.nodes, UpgradeDriver(node)


def _restarts(chance: Random, size: Size) -> Iterator[tuple[float, Action]]:
    """Every component is restarted, in a long week more often."""
    for component in COMPONENTS:
        for _ in range(1 + int(size.seconds) // 300):
            # An API server that gets SIGTERM waits for all watches to end.
            kill = component == "apiserver" or chance.random() < 0.5
            yield chance.uniform(0.15, 0.9), Restart(component, kill)
