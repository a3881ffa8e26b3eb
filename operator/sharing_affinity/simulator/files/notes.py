"""Warnings about objects. A dump has one mistake many times, so equal warnings share a line."""

import re
from collections import Counter

from sharing_affinity.simulator.files.documents import Document


class Notes:
    """Collects warnings. Objects of a cluster get none: the caller did not write them."""

    def __init__(self) -> None:
        self._first: dict[tuple[str, str, str], str] = {}
        self._counts: Counter[tuple[str, str, str]] = Counter()
        self.failed: dict[str, None] = {}
        """The objects that would be refused or would not work, in the order of their warnings."""

    def add(self, document: Document, path: str, problem: str, *, fails: bool = False) -> None:
        if document.origin is None:
            return
        if fails:
            self.failed[document.title] = None
        topic = document.raw["kind"], re.sub(r"\[\d+\]", "", path), problem
        if topic not in self._first:
            self._first[topic] = document.describe(path, problem)
        self._counts[topic] += 1

    def has(self, document: Document, path: str, other_than: str) -> bool:
        """Whether a field has another warning already, in any object of this kind."""
        field = document.raw["kind"], re.sub(r"\[\d+\]", "", path)
        return any(topic[:2] == field and topic[2] != other_than for topic in self._first)

    def lines(self) -> list[str]:
        return [
            line + (f" (and {self._counts[topic] - 1} more)" if self._counts[topic] > 1 else "")
            for topic, line in self._first.items()
        ]
