"""The extractors that fail on the configs of existing claims.

The result of every extraction is noted here. A failure counts as long as its claim exists. Pools with the
same extractors have the same failures.

A failure never makes a driver unready, because any tenant could cause one.
"""

from collections import Counter
from typing import Final

from sharing_affinity.affinity.extraction import Extracted, Extraction, Failure, SliceError
from sharing_affinity.affinity.pools import ExtractorSet, Pool

_SETS: Final = 4096
"""Maximum number of stored extractor sets without failures."""


class ExtractorHealth:
    """Records which extractors fail on claims, for each set of extractors."""

    def __init__(self) -> None:
        self._by_claim: dict[str, dict[tuple[ExtractorSet, str], tuple[Failure, ...]]] = {}
        """By the claim's UID, then by extractors and request."""
        self._totals: dict[ExtractorSet, Counter[Failure]] = {}
        """The number of requests by failure. Empty: the extractors work."""
        self._changed: set[ExtractorSet] = set()

    def note(self, uid: str, request: str, pool: Pool, outcome: Extraction) -> None:
        """Note the result of a pool's extractors for a request of a claim."""
        extractors = (pool.driver, pool.extractors)
        if isinstance(outcome, SliceError):
            self.note_failures(uid, request, extractors, outcome.failures)
        elif uid in self._by_claim:
            self.note_failures(uid, request, extractors, ())
        if not isinstance(outcome, Extracted):
            return
        if extractors not in self._totals:
            if len(self._totals) >= _SETS:
                self._totals = {known: total for known, total in self._totals.items() if total}
            self._totals[extractors] = Counter()
            self._changed.add(extractors)

    def note_failures(
        self, uid: str, request: str, extractors: ExtractorSet, after: tuple[Failure, ...]
    ) -> None:
        """Note which of these extractors fail on a request of a claim."""
        before = self._by_claim.get(uid, {}).pop((extractors, request), ())
        if after:
            self._by_claim.setdefault(uid, {})[(extractors, request)] = after
        if after != before:
            self._count(extractors, before, after)

    def forget(self, uid: str) -> None:
        """Forget the extractor failures of a deleted claim."""
        for (extractors, _), failures in self._by_claim.pop(uid, {}).items():
            self._count(extractors, failures, ())

    def failures(self, pool: Pool) -> tuple[Failure, ...] | None:
        """Return the failures of the pool's extractors, or ``None`` if no claim has used them."""
        total = self._totals.get((pool.driver, pool.extractors))
        return tuple(sorted(total)) if total is not None else None

    def preferred_failures(self, pool: Pool) -> tuple[Failure, ...]:
        """Return the failures of the extractors of the pool's preferred keys."""
        return tuple(self._totals.get((pool.driver, pool.preferred), ())) if pool.preferred else ()

    def changed(self) -> frozenset[ExtractorSet]:
        """Return the extractor sets whose failures changed since the last call."""
        changed = frozenset(self._changed)
        self._changed.clear()
        return changed

    def _count(
        self, extractors: ExtractorSet, before: tuple[Failure, ...], after: tuple[Failure, ...]
    ) -> None:
        known = self._totals.get(extractors, Counter())
        total = known + Counter(after) - Counter(before)
        if total:
            self._totals[extractors] = total
        else:
            self._totals.pop(extractors, None)
        if total.keys() != known.keys():
            self._changed.add(extractors)
