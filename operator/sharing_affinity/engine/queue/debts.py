"""Shares the engine's work between namespaces, if one of them causes much of it.

A namespace is charged for compiling and evaluating its selectors, for extracting its keys, and for its
decisions. Beyond an allowance, it has a *debt*, and the work of namespaces with less debt goes first. All
their work pays the debt off, so the debtor still gets its equal share. An ordinary decision causes no debt,
so ordinary pods keep their order.

Work is counted, so that no order depends on the machine. The unit is that of CEL's cost, about 0.4 µs.
"""

from collections.abc import Iterable
from typing import Final

from sharing_affinity.api import Claim, Pod

ALLOWANCE: Final = 100_000
ORDINARY: Final = 40_000
"""The most that the decision on an ordinary pod costs, also in a large cluster."""
SHORT: Final = 12_000
"""The minimum cost of a decision, including its writes."""
REQUEST: Final = 5000
"""The cost of reading a request or subrequest in a decision, and of ranking nodes for it."""
DEVICE: Final = 30
"""The cost of trying one device in a search."""
EVALUATION: Final = 200
"""The base cost of running any CEL expression."""
TERM: Final = 1000
"""The cost of counting an inter-pod affinity term of a pod, and of updating it on the pod's events."""
LOOK_UP: Final = 10
"""The cost of finding the cached result of a selector on a device."""


class Debts:
    def __init__(self) -> None:
        self._spent: dict[str, int] = {}
        self._deciding, self._cost = "", 0

    def of(self, namespace: str) -> int:
        return max(self._spent.get(namespace, 0) - ALLOWANCE, 0)

    def of_pods(self, namespace: str) -> int:
        """Return the debt (excess work) of a namespace that moves its pending pods back in the queue.

        The cost of one short decision is deducted. So short steps cause no such debt, however many they were.
        """
        return max(self._spent.get(namespace, 0) - ALLOWANCE - SHORT, 0)

    def begin_decision(self, pod: Pod, claims: Iterable[Claim]) -> None:
        """Start counting the cost of a decision on a pod. ``claims`` are the pod's unallocated claims."""
        requests = sum([len(request.first_available) or 1 for claim in claims for request in claim.requests])
        terms = len(pod.pod_affinity) + len(pod.pod_anti_affinity) + len(pod.preferences.pods)
        self._deciding, self._cost = pod.meta.namespace, REQUEST * requests + TERM * terms

    def add(self, namespace: str, cost: int) -> None:
        """Add to the cost of the current decision. Work on a pod of another namespace is not counted."""
        if namespace == self._deciding:
            self._cost += cost

    def end_decision(self) -> None:
        self.charge(self._deciding, max(self._cost, SHORT), is_free=self._cost <= ORDINARY)

    def charge(self, namespace: str, cost: int, *, is_free: bool = False) -> None:
        """Charge a namespace for one step of work, and reduce the charges of all other namespaces by as much.

        A step that ``is_free`` only reduces the others. The debt of a namespace is never more than its last
        step, because the others have waited no longer.
        """
        own = min(self._spent.pop(namespace, 0), ALLOWANCE) + (0 if is_free else cost)
        if self._spent:
            self._spent = {name: spent - cost for name, spent in self._spent.items() if spent > cost}
        if own:
            self._spent[namespace] = own
