"""Extracts affinity keys between decisions, because an evaluation may take long.

Decisions and holders ask for the keys of a list of configs. An evaluation that has not been made yet is
queued, and :class:`Awaited` is returned. :meth:`ExtractionQueue.run` makes the queued evaluations one by one.

Namespaces take turns (:mod:`debts`), and so do expressions, and small and large configs. So a hundred large
configs for a slow extractor delay neither other pools nor small configs. Holders belong to no namespace here,
because every pod needs their locks.
"""

import sys
from collections.abc import Sequence
from typing import NamedTuple

from kubernetes_cel.memory import Memory
from sharing_affinity.affinity.extraction import (
    NOT_READ,
    CelEvaluator,
    Evaluation,
    Extraction,
    Preferred,
    extract,
    extract_preferred,
)
from sharing_affinity.api import DeviceConfig, Extractor
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels
from sharing_affinity.engine.queue.debts import EVALUATION, Debts
from sharing_affinity.engine.queue.turns import Turns

type Extractors = tuple[Extractor, ...]


class Awaited(NamedTuple):
    """An evaluation of an extractor on a config that is queued, and has no result yet."""

    extractor: Extractor
    config: DeviceConfig


class _OnlyKnown:
    """A stand-in for the CEL evaluator that returns only cached results, and collects the missing ones."""

    def __init__(self, evaluator: CelEvaluator) -> None:
        self._evaluator = evaluator
        self.unknown: list[Awaited] = []

    def evaluate(self, extractor: Extractor, config: DeviceConfig) -> Evaluation:
        found = self._evaluator.known(extractor, config)
        if found is None:
            self.unknown.append(Awaited(extractor, config))
            return NOT_READ
        return found


class ExtractionQueue:
    def __init__(self, memory: Memory | None = None) -> None:
        memory = memory or Memory()
        self.evaluator = CelEvaluator(memory)
        self.room = memory.limit // 8
        """Maximum size of all configs of a pod, in bytes."""
        self._queue: Turns[tuple[str, str, int], Awaited] = Turns(self.room)
        self.debts = Debts()
        self.evaluations = 0

    def outcome(
        self,
        extractors: Extractors,
        configs: Sequence[DeviceConfig],
        labels: Labels = NO_LABELS,
        asker: str = "",
    ) -> Extraction | Awaited:
        """Return the affinity keys of these configs, or queue the missing evaluations and return one of them.

        ``asker`` is the namespace of a pending pod.
        """
        known = _OnlyKnown(self.evaluator)
        outcome = extract(extractors, configs, known, labels)
        return self._await(known, asker) if known.unknown else outcome

    def preferred(
        self,
        extractors: Extractors,
        configs: Sequence[DeviceConfig],
        labels: Labels = NO_LABELS,
        asker: str = "",
    ) -> Preferred | Awaited:
        """Return the preferred keys of these configs and pod labels.

        If CEL results are missing, queue their evaluations and return one of them. ``asker`` is the namespace
        of a pending pod.
        """
        known = _OnlyKnown(self.evaluator)
        outcome = extract_preferred(extractors, configs, known, labels)
        return self._await(known, asker) if known.unknown else outcome

    def _await(self, known: _OnlyKnown, asker: str) -> Awaited:
        for entry in known.unknown:
            lane = asker, entry.extractor.expression, len(entry.config.text).bit_length()
            awaited = self._queue.put(lane, entry, weight(entry.config))
        return awaited

    @property
    def busy(self) -> bool:
        return bool(self._queue)

    @property
    def busy_for_holders(self) -> bool:
        return any(not asker for asker, _, _ in self._queue)

    def next_asker(self) -> str:
        """Return the namespace whose evaluation is next. The queue must not be empty."""
        return self._queue.least(lambda lane: self.debts.of(lane[0]))[0]

    @property
    def waiting(self) -> int:
        return len(self._queue)

    def run(self, budget: int) -> list[Awaited]:
        """Make at most ``budget`` evaluations and return them."""
        made: list[Awaited] = []
        while self._queue and len(made) < budget:
            asker, awaited = self.next_asker(), self._queue.first()
            self._queue.done(turn_over=True)
            cost = self.evaluator.evaluate(*awaited).cost
            self.debts.charge(asker, EVALUATION + cost + len(awaited.config.text), is_free=not asker)
            made.append(awaited)
        self.evaluations += len(made)
        return made


def weight(config: DeviceConfig) -> int:
    """Estimate the memory that a config takes, in bytes."""
    return sys.getsizeof(config.text) + 500
