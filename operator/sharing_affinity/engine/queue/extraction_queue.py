"""Extracts affinity keys between decisions, because an evaluation may take long.

Decisions and holders ask for the keys of a list of configs. An evaluation that has not been made yet is
queued, and :class:`Awaited` is returned. :meth:`ExtractionQueue.run` makes the queued evaluations one by one.

Expressions take turns, and so do small and large configs. So a hundred large configs for a slow extractor
delay neither other pools nor small configs.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import NamedTuple

from kubernetes_cel.memory import Memory
from sharing_affinity.api import DeviceConfig, Extractor
from sharing_affinity.api.pod_labels import NO_LABELS, Labels
from sharing_affinity.engine.queue.turns import Turns
from sharing_affinity.extraction import (
    NOT_READ,
    CelEvaluator,
    Evaluation,
    Extraction,
    Preferred,
    extract,
    extract_preferred,
)

Extractors = tuple[Extractor, ...]


class Awaited(NamedTuple):
    """A queued evaluation."""

    extractor: Extractor
    config: DeviceConfig


class _OnlyKnown:
    """Returns cached results only, and collects the missing evaluations."""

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
        self._queue: Turns[tuple[str, int], Awaited] = Turns(self.room)
        self.evaluations = 0

    def outcome(
        self, extractors: Extractors, configs: Sequence[DeviceConfig], labels: Labels = NO_LABELS
    ) -> Extraction | Awaited:
        """Return the keys, or queue the missing evaluations and return one of them."""
        known = _OnlyKnown(self.evaluator)
        outcome = extract(extractors, configs, known, labels)
        return self._await(known) if known.unknown else outcome

    def preferred(
        self, extractors: Extractors, configs: Sequence[DeviceConfig], labels: Labels = NO_LABELS
    ) -> Preferred | Awaited:
        """As :meth:`outcome`, for preferred keys."""
        known = _OnlyKnown(self.evaluator)
        outcome = extract_preferred(extractors, configs, known, labels)
        return self._await(known) if known.unknown else outcome

    def _await(self, known: _OnlyKnown) -> Awaited:
        awaited = [
            self._queue.put(
                (entry.extractor.expression, len(entry.config.text).bit_length()), entry, weight(entry.config)
            )
            for entry in known.unknown
        ]
        return awaited[-1]

    @property
    def busy(self) -> bool:
        return bool(self._queue)

    @property
    def waiting(self) -> int:
        return len(self._queue)

    def run(self, budget: int) -> list[Awaited]:
        """Make at most ``budget`` evaluations and return them."""
        made: list[Awaited] = []
        while self._queue and len(made) < budget:
            awaited = self._queue.first()
            self._queue.done(turn_over=True)
            self.evaluator.evaluate(*awaited)
            made.append(awaited)
        self.evaluations += len(made)
        return made


def weight(config: DeviceConfig) -> int:
    """The memory of a config in bytes."""
    return sys.getsizeof(config.text) + 500
