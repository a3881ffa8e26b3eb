"""Finds the ``rebalance`` command that would serve waiting pods, for ``explain`` and ``capacity``.

It asks the planner of ``rebalance``: first without flags, and then with ``--delete-emptydir-data``. A run
serves waiting pods first. So ``--max-moves`` keeps it from also spreading other pods.
"""

from collections.abc import Collection
from functools import cached_property
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.commands.cluster import partial_view
from sharing_affinity.engine import PodKey
from sharing_affinity.engine.features.moves.side_by_side import Relief
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.policy import on_demand
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.features.room_planner.urgency import Urgency, urgencies
from sharing_affinity.engine.scenario import Scenario
from sharing_affinity.simulator.simulation import Simulation

MUST_SEE: Final = frozenset({"Node", "PodDisruptionBudget", "Service", partial_view.SETTINGS})
"""The kinds without which no move can be planned."""


class Remedy(NamedTuple):
    """A run of ``rebalance``, with the pods that it serves and the moves that it begins for them.

    ``open_moves`` is the number of unfinished moves, which each run finishes first. ``devices`` are those
    that its pods leave or get.
    """

    deletes_empty_dirs: bool
    served: frozenset[PodKey]
    moves: int
    open_moves: int
    devices: frozenset[DeviceId]

    @property
    def total_moves(self) -> int:
        return self.open_moves + self.moves

    @property
    def command(self) -> str:
        command = f"sharing-affinity rebalance --max-moves={self.moves}"
        return f"{command} --delete-emptydir-data" if self.deletes_empty_dirs else command


class Remedies:
    """Plans each run only when it is first needed. The simulation must not change meanwhile.

    ``cordoned`` are the devices that the reader is told to cordon before the run.
    """

    def __init__(self, simulation: Simulation, cordoned: Collection[DeviceId] = ()) -> None:
        self._simulation, self._cordoned = simulation, cordoned

    def for_pod(self, key: PodKey) -> Remedy | None:
        """Return the run with the fewest flags that serves a pod, or None."""
        if key in self._plain.served:
            return self._plain
        return self._with_empty_dirs if key in self._with_empty_dirs.served else None

    def best(self, world: Scenario) -> Remedy:
        """Return the run that serves the most urgent pods, and simulate its moves for them in ``world``."""
        best = max(self._plain, self._with_empty_dirs, key=self._worth)
        if best.served:
            self._simulate(world, deletes_empty_dirs=best.deletes_empty_dirs)
        return best

    def _worth(self, remedy: Remedy) -> list[Urgency]:
        state = self._simulation.engine.handle
        served = by_importance(state.pods[key] for key in remedy.served)
        return sorted(urgencies(state, served).values(), reverse=True)

    @cached_property
    def _plain(self) -> Remedy:
        return self._remedy(deletes_empty_dirs=False)

    @cached_property
    def _with_empty_dirs(self) -> Remedy:
        pods = self._simulation.engine.handle.pods.values()
        if any(pod.claims and pod.replica.local_data.empty_dirs for pod in pods):
            return self._remedy(deletes_empty_dirs=True)
        return self._plain

    def _remedy(self, *, deletes_empty_dirs: bool) -> Remedy:
        relief = Relief()
        if MUST_SEE.isdisjoint(self._simulation.unseen):
            with self._simulation.engine.handle.scenario() as world:
                relief = self._simulate(world, deletes_empty_dirs=deletes_empty_dirs)
        open_moves = self._count_open_moves()
        served = [*relief.fitting, *relief.served] if open_moves else relief.served
        # Without its Event, the move that has failed may be among these.
        doubtful = () if self._simulation.failed_moves else self._simulation.after_failed_move
        devices = frozenset(one for move in relief.moves for one in (*move.source, *move.destination.devices))
        return Remedy(
            deletes_empty_dirs, frozenset(served).difference(doubtful), len(relief.moves), open_moves, devices
        )

    def _count_open_moves(self) -> int:
        """Count the open moves, unless the operator finishes them."""
        state = self._simulation.engine.handle
        if state.options.move_pods:
            return 0
        return sum(map(len, state.workload_objects.open_moves.released.values()))

    def _simulate(self, world: Scenario, *, deletes_empty_dirs: bool) -> Relief:
        engine, failed = self._simulation.engine, dict(self._simulation.failed_moves)
        scope = Scope(deletes_empty_dirs=deletes_empty_dirs, failed=failed)
        candidates = Candidates(engine.handle, self._simulation.now, scope)
        return on_demand(engine.handle, candidates, self._cordoned).serve(world, inf)
