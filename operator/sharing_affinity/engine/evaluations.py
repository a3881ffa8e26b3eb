"""Runs the queued CEL evaluations, and repeats the calls that had to wait for their results.

No decision evaluates an extractor or a selector. It queues the work, and raises `NotReady` or answers
`Reason.EXTRACTION_PENDING`. A pod in the queue is then woken by a hint. All other callers use `until_ready`.
"""

from collections.abc import Callable, Generator, Sequence
from math import inf
from typing import cast

from sharing_affinity.engine.hints import evaluated
from sharing_affinity.engine.queue.debts import SHORT
from sharing_affinity.engine.queue.extraction_queue import ExtractionQueue
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import DeviceIndex, NotReady, Signature
from sharing_affinity.engine.types import Changes

type Steps[T] = Generator[None, None, T]
"""A generator that does work in short steps, and returns the result at its end."""


class Evaluations:
    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._turn = False
        """Key extractions and selector look-ups alternate, so that neither delays the other."""

    def run(self, budget: int = 1) -> int:
        """Do at most ``budget`` steps of queued work. Returns the minimum number of remaining steps."""
        state = self._state
        for _ in range(budget):
            if state.pool_cache.stale:
                state.note(state.refresh_stale(1))
            elif state.device_index.busy and state.scarcity.is_urgent():
                state.scarcity.work()  # before any pod, so that a restart changes no decision
            elif state.device_index.busy and self._is_turn_of_index():
                self._turn = False
                state.note(Changes(state.device_index.work()))
            elif state.extractions.busy:
                self._turn = True
                state.note(Changes(frozenset(evaluated(*made) for made in state.extractions.run(1))))
            elif state.scarcity.waiting:
                state.scarcity.work()
            else:
                break
        if state.holders.unextracted and not state.extractions.busy_for_holders:
            state.note(state.settle_extractions())
        selectors = state.device_index.waiting + state.scarcity.waiting
        return len(state.pool_cache.stale) + selectors + state.extractions.waiting

    @property
    def is_busy(self) -> bool:
        """Whether CEL expressions or changed ResourceSlices still wait to be processed."""
        state = self._state
        return bool(state.extractions.busy or state.device_index.busy or state.pool_cache.stale)

    def answer[T](self, ask: Callable[[], T]) -> T:
        """Return the result of ``ask``, and repeat the call until its CEL expressions are evaluated."""
        return at_once(until_ready(ask, lambda: self.run(1000)))

    def least_debt(self) -> float:
        """Return the debt (excess work) of the namespace whose CEL evaluation is next.

        Returns infinity if no evaluation is queued.
        """
        state = self._state
        if not (state.device_index.busy or state.extractions.busy):
            return state.scarcity.debt
        return min(self._debt(state.device_index), self._debt(state.extractions))

    def pods_go_first(self, now: float) -> bool:
        """Check whether the next pending pod should go before the next CEL evaluation.

        That is so if the pod's namespace has clearly less debt (excess work) than the namespace that has
        asked for the evaluation.
        """
        debt, state = self.least_debt() - SHORT, self._state
        return 0 < debt < inf and state.pending.least_debt(now, state.debts.of_pods) < debt

    def _is_turn_of_index(self) -> bool:
        index, extractions = self._debt(self._state.device_index), self._debt(self._state.extractions)
        return self._turn if index == extractions else index < extractions

    def _debt(self, queue: DeviceIndex | ExtractionQueue) -> float:
        return self._state.debts.of(queue.next_asker()) if queue.busy else inf


def until_ready[T](ask: Callable[[], T], work: Callable[[], object]) -> Steps[T]:
    """Call ``ask`` until it no longer raises `NotReady`, and return its result.

    Calls ``work`` and yields between two attempts.
    """
    while True:
        try:
            return ask()
        except NotReady:
            work()
        yield


def at_once[T](steps: Steps[T]) -> T:
    while True:
        try:
            next(steps)
        except StopIteration as end:
            return cast("T", end.value)


def coarser[T](steps: Steps[T], count: int) -> Steps[T]:
    """Wrap a generator of tiny steps, so that it yields only once for each ``count`` steps."""
    while True:
        try:
            for _ in range(count):
                next(steps)
        except StopIteration as end:
            return cast("T", end.value)
        yield


def final_answer[T](ask: Callable[[], T], evaluate: Callable[[int], int]) -> T:
    """Run all queued evaluations, and return the result of ``ask`` once it queues no further one.

    This is for callers that can wait. ``evaluate`` is `Evaluations.run`.
    """

    def checked() -> T:
        if not evaluate(0):
            answer = ask()
            if not evaluate(0):
                return answer
        raise NotReady(())

    return at_once(until_ready(checked, lambda: evaluate(1000)))


def catch_up(state: ClusterState, signatures: Sequence[Signature], asker: str) -> None:
    """Update the device index at once for these sets of selectors, after simulated changes.

    ``asker`` is the namespace that is charged for the work. Waiting for the usual update would not help,
    because each simulation makes its changes again.
    """
    index = state.device_index
    at_once(until_ready(lambda: index.require(signatures, asker), lambda: state.note(Changes(index.work()))))
