"""The search for victims: chooses the node on which freeing devices for a preemptor costs least.

Devices can be freed in several ways: unbound pods lose their allocation (:mod:`unbound`), or running pods
are evicted or awaited (:mod:`planner`). Each way is a subclass that selects the victims of one node. This
module compares the nodes for all of them, by one `Cost`, so that they agree on which pods matter most. Among
equal nodes, the first one wins.

A search must not hold up scheduling. So it pauses after `STEP` nodes and device searches, and keeps only its
`PausedSearch`. The cluster may change meanwhile, so the best node is checked again at the end.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.features.plans.holders import Holder
from sharing_affinity.engine.features.plans.outcome import Outcome, without
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.nodes.preemption import Victims, ranked

NODES: Final = 200
"""The most nodes to compare after the first one with victims. kube-scheduler compares a hundred."""
STEP: Final = 25
FULL: Final = 5
"""A device search counts this many times if it also has to predict kube-scheduler's preemption."""
_NOBODY: Final = Victims()


class Cost(NamedTuple):
    """The harm of freeing devices for a pod. Less is better, and the first field that differs decides."""

    robs_preemptor: float = False
    """Whether the pod takes devices or CPU for which another pod has already evicted its victims."""
    bound_victims: tuple[float, ...] = _NOBODY.harm
    """The bound pods that end, also those that kube-scheduler then preempts. They compare as in
    kube-scheduler: by violated budgets, highest priority, sum of priorities, number, and start time."""
    unbound_victims: tuple[float, ...] = _NOBODY.harm
    wait: tuple[float, ...] = ()
    """If no pod is made to leave, an estimate of how long the devices stay in use."""


_WORST: Final = Cost(inf)


class Option(NamedTuple):
    """One way to free devices on a node: the victims, their cost, and the devices that the preemptor gets."""

    cost: Cost
    node: str
    devices: tuple[DeviceId, ...]
    outcome: Outcome
    victims: tuple[Pod, ...]
    to_deallocate: tuple[Holder, ...] = ()
    """The claims to deallocate, if the victims are unbound."""


class UnfinishedError(Exception):
    """The search for victims has paused to let other pods be scheduled. Call it again to continue."""


@dataclass(slots=True)
class PausedSearch:
    """The state of a paused search for victims: a stack of nodes to try, and the best node so far."""

    left: list[str]
    best: str = ""
    cost: Cost = _WORST
    compared: int = 0
    searches: int = 0


class VictimSearch:
    """Compares nodes for one preemptor. A subclass selects the victims on each node.

    Paused searches are stored in ``paused``. If that is None, a search runs to its end. Methods raise
    `Abort`, `NotReady` and `UnfinishedError`.
    """

    def __init__(self, state: Handle, attempt: Attempt, paused: dict[str, PausedSearch] | None) -> None:
        self._attempt, self._state, self._pod = attempt, state, attempt.pod
        self._paused, self._searches = paused, 0

    def _cost(
        self, devices: Collection[DeviceId], victims: Iterable[Pod] = (), preempted: Victims = _NOBODY
    ) -> Cost:
        """Compute the harm of taking ``devices`` from ``victims``.

        ``preempted`` are further pods that kube-scheduler would then preempt for CPU or memory. They count
        too.
        """
        table = self._state.reservations
        on_counters = (one for device in devices for _, one in table.on_counters_of(device))
        rivals = chain(on_counters, *(table.by_device.get(device, ()) for device in devices))
        robs = any(rival.victims and rival.pod != self._pod.key for rival in rivals)
        robs = robs or any(map(table.awaits_victims, preempted.pods))
        hit = (*victims, *preempted.pods)
        bound = ranked((pod for pod in hit if pod.node_name), preempted.violations)
        return Cost(robs, bound.harm, unbound_victims=ranked(pod for pod in hit if not pod.node_name).harm)

    def _try(self, node: Node, holders: Iterable[Holder], victims: Collection[Pod] = ()) -> Outcome | None:
        found = without(self._state, self._attempt, node, holders, victims)
        self._searches += FULL if found is not None and found.shortage else 1
        return found

    def _matching_nodes(self) -> set[str]:
        """Find the nodes with devices that match the preemptor's requests, whether these are free or not."""
        choice = self._state.placer.choose(self._attempt.pod_claims)
        names = {*nodes for nodes in choice.matching} & self._state.nodes.keys()
        return names if choice.only is None else names.intersection(choice.only)

    def _cheapest(
        self,
        purpose: str,
        nodes: Callable[[], Sequence[str]],
        on_node: Callable[[Node, Cost], Option | None],
        is_enough: Callable[[PausedSearch], bool],
    ) -> Option | None:
        """Try ``nodes`` in order until ``is_enough``, and return the option of least cost, or None.

        ``on_node`` returns the option of one node, if it costs less than the best so far. A long search
        stores its progress under the key ``purpose``, and raises `UnfinishedError`.
        """

        def try_node(name: str, limit: Cost) -> Option | None:
            return on_node(node, limit) if (node := self._state.nodes.get(name)) else None

        paused = {} if self._paused is None else self._paused
        search = paused[purpose] = paused.get(purpose) or PausedSearch([*reversed(nodes())])
        best, self._searches, step_end = None, search.searches, search.searches + STEP
        while search.left:
            if self._searches >= step_end and self._paused is not None:
                raise UnfinishedError
            if (found := try_node(search.left[-1], search.cost)) is not None:
                best, search.best, search.cost = found, search.left[-1], found.cost
            search.left.pop()  # only now, because `NotReady` repeats the node
            search.compared += bool(search.best)
            search.searches, step_end = self._searches, step_end - 1
            if search.left and is_enough(search):
                search.left.clear()
        self._searches = 0
        if search.best and (best := best or try_node(search.best, _WORST)) is None:
            del paused[purpose]  # the best node has changed during a pause
            raise UnfinishedError
        return best
