"""Estimates whether pending pods that the queue has not reached yet need an unused device.

Their keys may not be extracted yet. So only claims of one namespace with equal configs count as sharing a
device, and free capacity on locked devices is ignored. Both overestimate the need. A refused pod needs no
unused device until an event requeues it.

`IdleDemand` is for `allocationPolicy: Spread`, which takes many more unused devices, also without keys.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Mapping
from contextlib import suppress
from functools import cached_property
from itertools import filterfalse, islice
from typing import Any, Final, override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Candidate, Solution, capacity, device_use
from sharing_affinity.allocator.model import Chosen
from sharing_affinity.api import Node, Pod, RequestSpec
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.packing import newly_locked
from sharing_affinity.engine.state.devices.device_index import Matches
from sharing_affinity.engine.state.wishes import Reach, Setting
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes import static_reason

REACHES: Final = 64
"""Maximum number of kinds of requests whose usable nodes are checked. Further kinds only add to the sum."""
_COUNTED: Final = 4 * REACHES
"""Maximum number of kinds of requests to count, so that one namespace cannot slow down another."""


class Demand:
    """Counts the unused devices that other pending pods need, while the pod of ``attempt`` is placed.

    Pods with the same settings do not count, because they could join the new lock. With ``namespace``, only
    the pods of that namespace count.
    """

    def __init__(self, attempt: Attempt, namespace: str = "") -> None:
        self._attempt, self._state, self._namespace = attempt, attempt.state, namespace

    @cached_property
    def _pending(self) -> dict[Reach, dict[Any, int]]:
        wishes, undecided = self._state.wishes, self._state.pending.undecided()
        if self._attempt.pod.key not in self._attempt.state.pods:
            return {}  # a copy in the simulation of a rollout, which only asks whether it fits
        if self._attempt.packs:  # in a trial, the pods before this one have their places
            undecided = filterfalse(self._state.usage.placements().__contains__, undecided)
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
        """Return a pending pod that would lack a clean device if the current pod got ``solution``.

        Returns None if enough clean devices would be left.
        """
        lacking = self._lacking(node, solution)
        return lacking[0].pod if lacking else None

    def _taken(self, solution: Solution) -> list[Chosen]:
        return list(newly_locked(self._state, solution))

    def _lacking(self, node: Node, solution: Solution) -> tuple[Reach, Matches] | None:
        locking = self._taken(solution)
        for chosen in locking:
            own = self._state.device_index.matches(chosen.leaf.device_class, chosen.leaf.spec)
            needs: dict[Reach, tuple[Matches, int]] = {}
            for reach, settings in islice(self._pending.items(), _COUNTED):
                matches = self._matching(reach.spec, chosen.candidate, own)
                if matches is None or static_reason(reach.pod, node) is not None:
                    continue
                if devices := self._needed(reach, settings, chosen.candidate):
                    needs[reach] = matches, devices
            clean = sum(tally.clean for tally in own.where.tallies.values())
            if needs and clean - len(locking) < sum(devices for _, devices in needs.values()):
                largest = max(needs, key=lambda reach: needs[reach][1])
                return largest, needs[largest][0]
            for reach, (matches, devices) in islice(needs.items(), REACHES):
                if not self._has_clean(reach.pod, matches, devices + len(locking)):
                    return reach, matches
        return None

    def devices(self, like: Candidate) -> int:
        """Estimate how many clean devices of one driver the other pending pods need.

        The device ``like`` gives the driver, and the size that all devices are assumed to have.
        """
        index, classes = self._state.device_index, self._state.classes
        return sum(
            max(self._needed(reach, settings, like), len(settings))
            for reach, settings in islice(self._pending.items(), _COUNTED)
            if (known := classes.get(reach.spec.device_class)) and index.may_match(known, like.id[0])
        )

    def _needed(self, reach: Reach, settings: Mapping[Any, int], like: Candidate) -> int:
        shares = self._shares(reach.spec, like)
        return shares and sum(-(-pods // shares) for pods in settings.values()) * max(reach.spec.count, 1)

    def _matching(self, spec: RequestSpec, device: Candidate, own: Matches) -> Matches | None:
        """Return the devices that a pending pod's request ``spec`` matches, or None if ``device`` is not one.

        Selectors that are not evaluated yet are assumed to match ``own``, the devices of the pod that is
        being placed.
        """
        index, device_class = self._state.device_index, self._state.classes.get(spec.device_class)
        if device_class is None or not index.may_match(device_class, device.id[0]):
            return None
        if (matches := index.known(device_class, spec)) is None:
            return own
        return matches if matches.verdicts.get(device.id[:2], {}).get(device.id[2]) is True else None

    def _shares(self, spec: RequestSpec, candidate: Candidate) -> int:
        """Return how many requests like ``spec`` fit on one empty device."""
        device, version = candidate.entry.device, self._state.options.kubernetes_version
        with suppress(capacity.CapacityError):
            amounts, problem = capacity.of_request(spec, device, candidate.id[0], version)
            if not problem:
                sizes = (device.capacity[name].value.nano // a.nano for name, a in amounts.items() if a.nano)
                return min(sizes, default=1 << 30) if device.allow_multiple else 1
        return 0

    def _has_clean(self, pod: Pod, matches: Matches, wanted: int) -> bool:
        """Check whether the nodes that a pod may use have at least ``wanted`` unused matching devices."""
        nodes, down = self._state.nodes, self._state.down_nodes
        for place in matches.where.places.values():
            node = nodes.get(place.node) if place.clean_devices and place.node not in down else None
            if not place.node or (node is not None and static_reason(pod, node) is None):
                wanted -= place.clean_devices
                if wanted <= 0:
                    return True
        return False


class IdleDemand(Demand):
    """Counts the idle devices that pending ``pods`` need, while a pod that spreads is placed.

    ``chosen`` is a device that this pod would get. Only the pods that could not share it count: those with
    other keys, and those that request other amounts.
    """

    def __init__(self, attempt: Attempt, pods: Collection[PodKey], chosen: Chosen) -> None:
        super().__init__(attempt)
        self._pods, self._chosen = pods, chosen

    @cached_property
    @override
    def _pending(self) -> dict[Reach, dict[Any, int]]:
        wishes, pool = self._state.wishes, self._chosen.candidate.pool

        def keys(setting: Setting) -> Hashable:
            return setting if pool.by_namespace else setting.inputs if pool.extractors else None

        own = {keys(setting) for _, setting in wishes[self._attempt.pod.key].requests}
        found: dict[Reach, dict[Any, int]] = defaultdict(Counter)
        for wish, count in Counter(map(wishes.__getitem__, self._pods)).items():
            for reach, setting in wish.requests:
                if keys(setting) not in own or reach.spec.capacity != self._chosen.leaf.spec.capacity:
                    found[reach][keys(setting)] += count
        return found

    @override
    def _taken(self, solution: Solution) -> list[Chosen]:
        chosen = {one.candidate.id: one for one in device_use.holding(solution.results)}
        return [one for device, one in chosen.items() if not self._state.ledger.occupancy(device).holds]

    def needed_devices(self, node: Node, solution: Solution) -> Callable[[DeviceId], bool]:
        """Return a test for the idle devices that should be left to a pending pod.

        That pod is one that would lack a device if the current pod got ``solution`` on ``node``. The test is
        true for the idle devices that it could use, and always false if there is no such pod.
        """
        state, lacking = self._state, self._lacking(node, solution)

        def is_needed(device: DeviceId) -> bool:
            if lacking is None or state.ledger.occupancy(device).holds:
                return False
            (reach, matches), there = lacking, state.nodes.get(state.pools[device[:2]].node_name)
            is_reached = there is None or static_reason(reach.pod, there) is None
            return is_reached and device[2] in matches.verdicts.get(device[:2], ())

        return is_needed
