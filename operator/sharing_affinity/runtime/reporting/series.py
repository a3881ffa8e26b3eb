"""Gauges whose label values come and go, and a bound on the number of such values."""

from collections.abc import Collection, Mapping
from typing import Final

from prometheus_client import Gauge

OTHER: Final = "(other)"
UNKNOWN: Final = "(unknown)"


class BoundedLabel:
    """Limits a metric label to ``most`` distinct values. Further names share the value ``(other)``.

    A name keeps its own value while it is in use.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._own: set[str] = set()

    def of(self, name: str) -> str:
        if name and len(self._own) < self._most:
            self._own.add(name)
        return name if name in self._own else OTHER if name else UNKNOWN

    def keep(self, names: Collection[str]) -> set[str]:
        """Free the label values of all names that are not in ``names``. Returns the freed names."""
        freed = self._own.difference(names)
        self._own -= freed
        return freed


class Series:
    """Sets the labelled series of one gauge, and removes the series that no longer apply."""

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
