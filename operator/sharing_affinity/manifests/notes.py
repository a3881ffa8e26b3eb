"""Warnings about objects. A dump has one mistake many times, so equal warnings share a line."""

from __future__ import annotations

import re
from collections import Counter

from sharing_affinity.manifests.documents import Document


class Notes:
    """Collects warnings. Objects of a cluster get none: the caller did not write them."""

    def __init__(self) -> None:
        self._first: dict[tuple[str, str, str], str] = {}
        self._counts: Counter[tuple[str, str, str]] = Counter()

    def add(self, document: Document, path: str, problem: str) -> None:
        if document.origin is None:
            return
        topic = document.raw["kind"], re.sub(r"\[\d+\]", "", path), problem
        if topic not in self._first:
            self._first[topic] = document.describe(path, problem)
        self._counts[topic] += 1

    def lines(self) -> list[str]:
        return [
            line + (f" (and {self._counts[topic] - 1} more)" if self._counts[topic] > 1 else "")
            for topic, line in self._first.items()
        ]
