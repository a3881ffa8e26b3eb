"""Judges the promise of restarts. It shares no code with the engine.

A workload that restarts gets its replicas back if its old devices can serve them, unless a pod of higher
priority took their place. To see whether the devices can serve them, the judge puts each replica where its
predecessor was. It leaves out the claims that had no right to be in the way. These claims have that right:

1. Claims of pods that were running when the restart began.
2. Claims of pods with a higher priority.
3. Claims with which another workload returns to its own share of a device. One of lower priority has to keep
   its setting.
4. Claims that left room for the replicas of all restarts when they were allocated.

CPU is not reserved, so every pod counts with its CPU.
"""

from collections import Counter
from dataclasses import replace
from typing import NamedTuple

from harness.closed_loop.judge import Held
from harness.closed_loop.workloads import Ask, Want


class Share(NamedTuple):
    """What one claim of a workload has held on one device."""

    ask: Ask
    device: tuple[str, str]
    want: Want

    @classmethod
    def of(cls, pod, scene):
        ask = scene.asks[pod]
        claims = filter(None, map(scene.held.get, ask.claims(pod)))
        return [cls(ask, (held.node, device), held.want) for held in claims for device in held.devices]


class Comeback(NamedTuple):
    """A restart. ``ask`` describes the successors, and ``places`` has the claims of each predecessor.
    ``staying`` are the claims of rules 1 and 4, and ``shares`` what the other workloads had before."""

    ask: Ask
    places: dict[str, tuple[Held, ...]]
    staying: dict[str, Held]
    shares: tuple[Share, ...]

    @classmethod
    def begun(cls, ask, pods, scene, left):
        """``left`` are the shares of ended pods whose workloads still lack replicas."""
        places = {pod: tuple(map(scene.held.get, scene.asks[pod].claims(pod))) for pod in pods}
        shares = (*left, *(share for pod in scene.where for share in Share.of(pod, scene)))
        return cls(ask, places, scene.without(scene.ending).held, shares)

    def known_to_new_process(self, scene):
        """Nothing is stored about a pod that has gone, so a new process cannot reserve its devices."""
        return self._replace(places={pod: held for pod, held in self.places.items() if pod in scene.ending})

    def missing(self, scene):
        """The number of replicas that are not back."""
        back = sum(scene.asks[pod] == self.ask for pod in scene.where.keys() - scene.ending)
        return max(len(self.places) - back, 0)

    def describe(self, scene):
        """Say what is missing, and which pods of other workloads are on the old devices."""
        lines = [
            f"{self.ask.app} (priority {self.ask.priority}) lacks {self.missing(scene)} of {len(self.places)}"
        ]
        devices = {
            (held.node, one) for claims in self.places.values() for held in claims for one in held.devices
        }
        for node, device in sorted(devices):
            others = sorted(pod for pod in scene.holders(node, [device]) if scene.asks[pod] != self.ask)
            named = ", ".join(f"{pod} (priority {scene.asks[pod].priority})" for pod in others)
            lines.append(f"{node}/{device} has {named or 'no other pod'}")
        return "; ".join(lines)

    def obstacle(self, scene):
        """Why the old devices cannot serve the replicas, or "" if they can."""
        ask, nodes = self.ask, {claims[0].node for claims in self.places.values()}
        if not nodes <= scene.zones.keys():
            return "a node is gone"
        others = {pod: node for pod, node in scene.where.items() if scene.asks[pod].app != ask.app}
        held = self._rightful(scene) | self.returned()
        where = {pod: claims[0].node for pod, claims in self.places.items()}
        back = replace(scene, asks=scene.asks | dict.fromkeys(where, ask), where=others | where, held=held)
        if not all(back.is_sound(node) for node in nodes):
            return "a device is taken"
        if not all(back.has_room(pod, node) for pod, node in where.items()):
            return "a node is full"
        return "the lock limit is too low" if back.headroom(ask.namespace) < 0 else ""

    def returned(self):
        """The claims of the replicas, each where its predecessor was."""
        return {
            claim: old._replace(want=want)
            for pod, claims in self.places.items()
            for (claim, want), old in zip(self.ask.claims(pod).items(), claims, strict=True)
        }

    def _rightful(self, scene):
        """The claims of other workloads that have the right to be where they are."""
        free, found = Counter(), {}
        for share in self.shares:
            free[share.ask.app, share.device] += share.want.slots
        settings = {(share.ask.app, share.device, share.want.subnet) for share in self.shares}
        for pod, other in scene.asks.items():
            for claim, want in other.claims(pod).items() if other.app != self.ask.app else ():
                if (held := scene.held.get(claim)) is None:
                    continue
                own = [(other.app, (held.node, device)) for device in held.devices]
                returns = pod not in scene.ending and all(free[one] >= want.slots for one in own)
                may_lock = other.priority == self.ask.priority or all(
                    (*one, want.subnet) in settings for one in own
                )
                if (
                    self.staying.get(claim) == held
                    or other.priority > self.ask.priority
                    or (returns and may_lock)
                ):
                    found[claim] = held
                    free.subtract(dict.fromkeys(own, want.slots))
        return found


def all_replicas_fit(comebacks, scene):
    """Whether the replicas of all restarts fit on their old devices, beside each claim of other workloads."""
    apps = {one.ask.app for one in comebacks}
    own = {claim for pod, ask in scene.asks.items() if ask.app in apps for claim in ask.claims(pod)}
    held = {claim: one for claim, one in scene.held.items() if claim not in own}
    for one in comebacks:
        held |= one.returned()
    back = replace(scene, held=held)
    keeps_limits = all(back.headroom(one.ask.namespace) >= 0 for one in comebacks)
    return keeps_limits and all(map(back.is_sound, scene.zones))
