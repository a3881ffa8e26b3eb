"""Gauges whose label values come and go, and a bound on the number of such values."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from prometheus_client import Gauge

OTHER: Final = "(other)"
"""The label of all names beyond the bound. No driver and no capacity can have this name."""


def bounded(names: Iterable[str], most: int) -> dict[str, str]:
    """Return the label of each name: the first ``most`` in the alphabet are their own."""
    return {name: name if rank < most else OTHER for rank, name in enumerate(sorted(set(names)))}


class Series:
    """All series of one gauge."""

    def __init__(self, gauge: Gauge) -> None:
        self._gauge = gauge
        self._shown: set[tuple[str, ...]] = set()

    def show(self, values: Mapping[tuple[str, ...], float]) -> None:
        """Set these series, by their label values, and remove all others."""
        for labels, value in values.items():
            self._gauge.labels(*labels).set(value)
        for labels in self._shown - values.keys():
            self._gauge.remove(*labels)
        self._shown = set(values)
