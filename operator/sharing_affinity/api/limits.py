"""The most that one pod and its unallocated claims may have, where the API server allows too much.

The limits keep one decision short. They are checked before any selector is compiled, and never apply to a
claim that has its devices.
"""

from collections.abc import Iterator, Sequence
from enum import Enum
from operator import gt
from typing import Final, NamedTuple, override

from sharing_affinity.api.core.affinity import NO_PREFERENCES
from sharing_affinity.api.core.pods import Pod
from sharing_affinity.api.dra.claims import Claim
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.selectors import Requirement


class Limit(Enum):
    """Each has what it counts, and the most that is allowed."""

    CLAIMS = "claims", 64
    TOLERATIONS = "tolerations", 256
    VOLUMES = "persistent volumes", 512
    EXPRESSIONS = "expressions in node selector, affinity and topology spread", 512
    VALUES = "values in affinity and topology spread", 10_000

    REQUESTS = "requests and subrequests", 128
    SELECTOR_TEXT = "characters in different selectors", 64 << 10
    SELECTORS = "selectors", 512
    CONFIG_TEXT = "characters in opaque configs", 320 << 10  # as much as the API server allows in one claim
    REQUEST_TOLERATIONS = "tolerations in one request", 64

    def __init__(self, counts: str, most: int) -> None:
        self.counts, self.most = counts, most


class Excess(NamedTuple):
    """An ``amount`` above a limit, which these ``claims`` have together, or else the pod itself."""

    limit: Limit
    amount: int
    claims: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        if len(self.claims) > 1:
            return f"claims {some(self.claims)} together have"
        return f"claim {self.claims[0]} has" if self.claims else "the pod has"

    @override
    def __str__(self) -> str:
        counted = f"{self.amount:,} {self.limit.counts}"
        return f"{self.subject} {counted}, and the limit for one pod is {self.limit.most:,}"


_MOST: Final = tuple(limit.most for limit in Limit)
_NO_POD: Final = (0,) * 5


def excess(pod: Pod | None, claims: Sequence[Claim]) -> Excess | None:
    """Find the first limit that a pod or its claims exceed."""
    of_pod = _of_pod(pod) if pod is not None else _NO_POD
    if not any(map(gt, amounts := of_pod + _of_claims(claims), _MOST, strict=True)):
        return None
    index, limit = next((index, one) for index, one in enumerate(Limit) if amounts[index] > one.most)
    if index < len(of_pod):
        return Excess(limit, amounts[index])
    alone = filter(None, (excess(None, [claim]) for claim in claims)) if claims[1:] else iter(())
    return next(alone, Excess(limit, amounts[index], tuple(claim.meta.name for claim in claims)))


def comparisons(pod: Pod) -> int:
    """Estimate how many comparisons it takes to check a pod against one node."""
    _, tolerations, volumes, expressions, values = _of_pod(pod)
    return tolerations + volumes + expressions + values // 10


def _of_pod(pod: Pod) -> tuple[int, ...]:
    """Return the amounts of the first limits, in their order."""
    expressions, values = len(pod.node_selector), 0
    has_terms = pod.node_affinity or pod.pod_affinity or pod.pod_anti_affinity or pod.spread
    if has_terms or pod.preferences is not NO_PREFERENCES:
        for term in _terms(pod):
            expressions += len(term) or 1
            values += sum([len(one.values) for one in term])
    return len(pod.claims), len(pod.tolerations), len(pod.volumes), expressions, values


def _of_claims(claims: Sequence[Claim]) -> tuple[int, ...]:
    """Return the amounts of the other limits, in their order."""
    selectors: list[str] = []
    requests = configs = tolerations = 0
    for claim in claims:
        for config in claim.configs:
            configs += len(config.text)
        for request in claim.requests:
            for _, spec in request.alternatives():
                requests, tolerations = requests + 1, max(tolerations, len(spec.tolerations))
                selectors += spec.selectors
    return requests, sum(map(len, set(selectors))), len(selectors), configs, tolerations


def _terms(pod: Pod) -> Iterator[tuple[Requirement, ...]]:
    """Yield the expressions of each term and constraint, whether it is required or preferred."""
    soft = pod.preferences
    if pod.node_affinity:
        for term in pod.node_affinity.terms:
            yield term.expressions + term.fields
    for _, term in soft.nodes:
        yield term.expressions + term.fields
    for other in (*pod.pod_affinity, *pod.pod_anti_affinity, *(one for _, one in soft.pods)):
        selectors = filter(None, (other.selector, other.namespace_selector))
        named = (Requirement("", "In", other.namespaces),) if other.namespaces else ()
        yield (*(one for selector in selectors for one in selector.requirements), *named)
    for spread in (*pod.spread, *soft.spread):
        yield spread.selector.requirements if spread.selector else ()
