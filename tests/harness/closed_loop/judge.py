"""Says whether pods fit, by brute force. It shares no code with the engine."""

from collections import Counter
from dataclasses import dataclass, field, replace
from itertools import combinations
from typing import NamedTuple

from harness.closed_loop.workloads import AGENT, CPUS, SLOTS, UNITS, Ask, Machine, Tenancy, Want


class Held(NamedTuple):
    node: str
    devices: tuple[str, ...]
    want: Want
    namespace: str = "default"
    exempt: tuple[str, ...] = ()
    """The devices on which the claim does not count for the lock limit."""


@dataclass(frozen=True)
class Scene:
    """``zones`` are by node, ``where`` by pod, and ``held`` by claim. Each change returns a new scene."""

    machine: Machine
    asks: dict[str, Ask]
    zones: dict[str, str]
    where: dict[str, str]
    held: dict[str, Held]
    ending: frozenset[str] = field(default_factory=frozenset)
    tenancy: Tenancy = field(default_factory=Tenancy)

    def pods_on(self, node):
        return [pod for pod, there in self.where.items() if there == node]

    def users(self, claim):
        return [pod for pod in self.where if claim in self.asks[pod].claims(pod)]

    def holders(self, node, devices):
        on = (
            claim for claim, held in self.held.items() if held.node == node and {*held.devices} & {*devices}
        )
        return {pod for claim in on for pod in self.users(claim)}

    def locked(self, namespace=None):
        """The devices with a claim of a namespace, or with any claim. Each is a pair of node and name."""
        own = (held for held in self.held.values() if namespace in (None, held.namespace))
        return {(held.node, device) for held in own for device in held.devices}

    def headroom(self, namespace):
        """How many clean devices a namespace may lock. Negative: it is above its limit."""
        own = (held for held in self.held.values() if held.namespace == namespace)
        counted = {
            (held.node, device) for held in own for device in held.devices if device not in held.exempt
        }
        return self.tenancy.limit - len(counted) if self.tenancy.limit else float("inf")

    def keeps_limit(self, before, namespace):
        """Whether a namespace had the headroom for the devices that it has locked since an earlier scene."""
        if not self.tenancy.limit:
            return True
        return len(self.locked(namespace) - before.locked()) <= max(before.headroom(namespace), 0)

    def without(self, pods, keeping=()):
        """Pods have ended. Their claims are released, except those to keep."""
        where = {pod: node for pod, node in self.where.items() if pod not in pods}
        scene = replace(self, where=where)
        ended = {claim for pod in pods for claim in self.asks[pod].claims(pod) if claim not in keeping}
        return replace(
            scene, held={c: held for c, held in self.held.items() if c not in ended or scene.users(c)}
        )

    def with_node(self, node, zone):
        agents = {f"agent-{node}": node} if self.machine.agent else {}
        asks = self.asks | dict.fromkeys(agents, AGENT)
        return replace(self, asks=asks, zones=self.zones | {node: zone}, where=self.where | agents)

    def has_room(self, pod, node, *, spreading=True):
        """Whether a pod may run on a node, devices aside."""
        ask = self.asks[pod]
        others = {name: self.asks[name] for name in self.where if name != pod}
        here = [other for name, other in others.items() if self.where[name] == node]
        neighbours = [other for other in here if other.namespace == ask.namespace]
        return (
            ask.zone in ("", self.zones[node])
            and (not ask.cpu or ask.cpu + sum(other.cpu for other in here) <= CPUS)
            and not any(ask.avoids == other.app or other.avoids == ask.app for other in neighbours)
            and not (ask.disk and any(other.disk == ask.disk for other in here))
            and not (ask.volume and any(other.volume == ask.volume for other in others.values()))
            and all(self.held[claim].node == node for claim in ask.claims(pod) if claim in self.held)
            and not (spreading and ask.spreads and self._is_skewed(pod, node))
        )

    def _is_skewed(self, pod, node):
        app = self.asks[pod].app
        alike = (name for name in self.where if name != pod and self.asks[name].app == app)
        counts = Counter(self.zones.get(self.where[name]) for name in alike if name not in self.ending)
        return counts[self.zones[node]] > min(counts[zone] for zone in self.zones.values())

    def is_sound(self, node):
        """Whether each device of a node has one lock and enough slots, and the counter suffices."""
        claims, apart = {}, self.tenancy.share_within
        for held in self.held.values():
            for device in held.devices if held.node == node else ():
                claims.setdefault(device, []).append(held)
        return sum(self.machine.units[device] for device in claims) <= UNITS and all(
            len({(held.want.subnet, apart and held.namespace) for held in here}) == 1
            and here[0].want.subnet
            and sum(held.want.slots for held in here) <= SLOTS
            for here in claims.values()
        )

    def fits(self, pods, node, devices=None, **rules):
        """Whether all these pods get room and devices on a node. ``devices`` limits the choice."""
        return any(self.placing(pods, node, devices, **rules))

    def placing(self, pods, node, devices=None, **rules):
        """Yield each scene in which they do."""
        if not pods:
            yield self
        elif self.has_room(pod := pods[0], node, **rules):
            placed = replace(self, where=self.where | {pod: node})
            claims = [item for item in self.asks[pod].claims(pod).items() if item[0] not in self.held]
            namespace, usable = self.asks[pod].namespace, self.machine.units if devices is None else devices
            for scene in placed._allocating(claims, namespace, node, usable):
                if scene.keeps_limit(self, namespace):
                    yield from scene.placing(pods[1:], node, devices, **rules)

    def _allocating(self, claims, namespace, node, devices):
        if not claims:
            yield self
            return
        (claim, want), *rest = claims
        for chosen in combinations(devices, want.count):
            scene = replace(self, held=self.held | {claim: Held(node, chosen, want, namespace)})
            if scene.is_sound(node):
                yield from scene._allocating(rest, namespace, node, devices)
