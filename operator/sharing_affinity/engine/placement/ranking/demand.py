"""Estimates whether pending pods need a clean device, before they have had their turn.

Their keys may not be extracted yet. So only claims of one namespace with equal configs count as sharing a
device, and room on locked devices is left out. Both err towards a need. A pod that was refused needs none of
the clean devices, until an event wakes it.

`IdleDemand` is for `allocationPolicy: Spread`, which takes many more clean devices, also without keys.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property, partial
from itertools import chain, islice
from typing import Any, Final, NamedTuple

from sharing_affinity.allocator import Candidate, Solution, capacity, device_use
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.api import Node, Pod, RequestSpec
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.empty_node import can_run
from sharing_affinity.engine.placement.ranking.packing import newly_locked
from sharing_affinity.engine.state.device_index import Matches
from sharing_affinity.engine.state.node_index import NodeIndex
from sharing_affinity.engine.state.wishes import Reach, Setting
from sharing_affinity.nodes import static_reason

REACHES: Final = 64
"""For this many kinds of requests, the nodes that they may use are looked at. Others only add to the sum."""


class Demand:
    """The pending pods beside that of ``attempt``. Those with its settings could join its new lock.

    With ``namespace``, only its pods count."""

    def __init__(self, attempt: Attempt, namespace: str = "") -> None:
        self._attempt, self._state, self._namespace = attempt, attempt.state, namespace

    @cached_property
    def _pending(self) -> dict[Reach, dict[Setting, int]]:
        wishes, undecided = self._state.wishes, self._state.pending.undecided()
        if self._attempt.pod.key not in self._attempt.state.pods:
            return {}  # a copy in the rehearsal of a rollout, which only asks whether it fits
        if self._namespace:
            undecided = (key for key in undecided if key[0] == self._namespace)
        own = {setting for _, setting in wishes[self._attempt.pod.key].requests}
        found: dict[Reach, dict[Setting, int]] = defaultdict(dict)
        for wish, pods in Counter(map(wishes.__getitem__, undecided)).items():
            for reach, setting in wish.requests:
                if setting not in own:
                    found[reach][setting] = found[reach].get(setting, 0) + pods
        return found

    def rival(self, node: Node, solution: Solution) -> Pod | None:
        """A pod that stands for those which would lack a device after this solution."""
        locking = list(newly_locked(self._state, solution))
        for chosen in locking:
            own = self._state.device_index.matches(chosen.leaf.device_class, chosen.leaf.spec)
            needs: dict[Reach, tuple[Matches, int]] = {}
            for reach, settings in self._pending.items():
                matches = self._matching(reach.spec, chosen.candidate, own)
                if matches is None or static_reason(reach.pod, node) is not None:
                    continue
                if devices := self._needed(reach, settings, chosen.candidate):
                    needs[reach] = matches, devices
            clean = sum(tally.clean for tally in own.where.tallies.values())
            if needs and clean - len(locking) < sum(devices for _, devices in needs.values()):
                return max(needs, key=lambda reach: needs[reach][1]).pod
            for reach, (matches, devices) in islice(needs.items(), REACHES):
                if not self._has_clean(reach.pod, matches, devices + len(locking)):
                    return reach.pod
        return None

    def devices(self, like: Candidate) -> int:
        """How many devices of a driver the pending pods need, if all are like this one."""
        index, classes = self._state.device_index, self._state.classes
        return sum(
            max(self._needed(reach, settings, like), len(settings))
            for reach, settings in self._pending.items()
            if (known := classes.get(reach.spec.device_class)) and index.may_match(known, like.id[0])
        )

    def _needed(self, reach: Reach, settings: Mapping[Any, int], like: Candidate) -> int:
        shares = self._shares(reach.spec, like)
        return shares and sum(-(-pods // shares) for pods in settings.values()) * max(reach.spec.count, 1)

    def _matching(self, spec: RequestSpec, device: Candidate, own: Matches) -> Matches | None:
        """The devices of a request that matches this one. Selectors that wait for their evaluation are taken
        to match the same devices as the pod's ``own``."""
        index, device_class = self._state.device_index, self._state.classes.get(spec.device_class)
        if device_class is None or not index.may_match(device_class, device.id[0]):
            return None
        if (matches := index.known(device_class, spec)) is None:
            return own
        return matches if matches.verdicts.get(device.id[:2], {}).get(device.id[2]) is True else None

    def _shares(self, spec: RequestSpec, candidate: Candidate) -> int:
        """How many such requests a device serves."""
        device, version = candidate.entry.device, self._state.options.kubernetes_version
        with suppress(capacity.CapacityError):
            amounts, problem = capacity.of_request(spec, device, candidate.id[0], version)
            if not problem:
                sizes = (device.capacity[name].value.nano // a.nano for name, a in amounts.items() if a.nano)
                return min(sizes, default=1 << 30) if device.allow_multiple else 1
        return 0

    def _has_clean(self, pod: Pod, matches: Matches, wanted: int) -> bool:
        """Whether the nodes that a pod may use have this many clean devices."""
        nodes, down = self._state.nodes, self._state.down_nodes
        for place in matches.where.places.values():
            node = nodes.get(place.node) if place.clean_devices and place.node not in down else None
            if not place.node or (node is not None and static_reason(pod, node) is None):
                wanted -= place.clean_devices
                if wanted <= 0:
                    return True
        return False


class Rival(NamedTuple):
    """A pending pod that needs the clean devices of the nodes that suit it and have at least ``clean``."""

    pod: Pod
    where: NodeIndex
    clean: int = 0
    waits: bool = False
    """Whether it also needs devices of these nodes that are still in use."""

    def needs(self, node: Node) -> bool:
        return self.where.clean_on(node.name) >= self.clean and static_reason(self.pod, node) is None


class IdleDemand(Demand):
    """The pending pods that could not share the idle devices which the pod of ``attempt`` would take.

    Those are pods with other keys, and pods that request other amounts. A pod with several devices needs them
    on one node, so it needs the nodes with the most clean devices, also after it was refused.
    """

    @cached_property
    def _pending(self) -> dict[Reach, dict[Setting, int]]:
        state, key = self._state, self._attempt.pod.key
        if key not in state.pods:
            return {}
        large = state.large_pods.waiting(partial(can_run, state, {}))
        pods = dict.fromkeys(chain(state.pending.undecided(), large))
        pods.pop(key, None)
        wishes = Counter(map(state.wishes.__getitem__, pods))
        if len((own := state.wishes[key]).requests) == 1:
            del wishes[own]  # usually its siblings are all that is pending
        found: dict[Reach, dict[Setting, int]] = defaultdict(dict)
        for wish, count in wishes.items():
            for reach, setting in wish.requests:
                found[reach][setting] = found[reach].get(setting, 0) + count
        return found

    def rival_for(self, node: Node, solution: Solution) -> Rival | None:
        """Find a pod that stands for those which would lack a device after this solution."""
        if not self._pending:
            return None
        occupancy, holding = self._state.ledger.occupancy, device_use.holding(solution.results)
        idle = {one.candidate.id for one in holding if not occupancy(one.candidate.id).holds}
        for chosen in {id(one.leaf): one for one in holding}.values():
            own = self._state.device_index.matches(chosen.leaf.device_class, chosen.leaf.spec)
            taken = sum(device[0] == chosen.candidate.id[0] for device in idle)
            needs = sorted(self._needs(node, chosen, own, only_large=not taken), key=lambda need: -need[0])
            left = sum(tally.clean for tally in own.where.tallies.values()) - taken
            for devices, reach, matches in needs[:REACHES]:
                if rival := self._short(reach, matches, devices, node, taken):
                    return rival
            if taken and len(needs) > 1 and left < sum(devices for devices, _, _ in needs):
                return Rival(needs[0][1].pod, own.where)
        return None

    def _needs(
        self, node: Node, chosen: Chosen, own: Matches, *, only_large: bool
    ) -> Iterator[tuple[int, Reach, Matches]]:
        """Yield how many devices like the chosen one each request needs, if its pods may use the node."""
        for reach, settings in self._pending.items():
            apart = self._apart(reach, settings, chosen) if _is_large(reach.spec) or not only_large else None
            if not apart or static_reason(reach.pod, node):
                continue
            matches = self._matching(reach.spec, chosen.candidate, own)
            if matches is not None and (devices := self._needed(reach, apart, chosen.candidate)):
                yield devices, reach, matches

    def _apart(self, reach: Reach, settings: Mapping[Setting, int], chosen: Chosen) -> Counter[Hashable]:
        """Count a request's pods by their keys, without those that are like the pod of ``chosen``."""
        pool, found = chosen.candidate.pool, Counter[Hashable]()

        def keys(setting: Setting) -> Hashable:
            return setting if pool.by_namespace else setting.inputs if pool.extractors else None

        for setting, pods in settings.items():
            found[keys(setting)] += pods
        if reach.spec.capacity == chosen.leaf.spec.capacity:
            for _, setting in self._state.wishes[self._attempt.pod.key].requests:
                del found[keys(setting)]
        return found

    def _short(self, reach: Reach, matches: Matches, devices: int, node: Node, taken: int) -> Rival | None:
        """Find out whether the pods of a request lack ``devices`` once ``taken`` are gone from a node."""
        where, pod, each = matches.where, reach.pod, max(reach.spec.count, 1)
        here = where.clean_on(node.name)
        if not (here and _is_large(reach.spec)):
            return Rival(pod, where) if taken and not self._has_clean(pod, matches, devices + taken) else None
        # Each of the pods needs a node that is as near to serving it as this one.
        size = here if reach.spec.mode == "All" else min(each, here)
        waits = here < each or reach.spec.mode == "All"
        pods, nodes = devices // each, self._state.nodes
        for name in where.nodes:
            clean = where.clean_on(name) if name != node.name else 0 if waits else here - taken
            other = nodes.get(name) if clean >= size else None
            if other is not None and not (other.is_down or static_reason(pod, other)):
                pods -= clean // size
                if pods <= 0:
                    return None
        return Rival(pod, where, size, waits)


def _is_large(spec: RequestSpec) -> bool:
    return spec.count > 1 or spec.mode == "All"
