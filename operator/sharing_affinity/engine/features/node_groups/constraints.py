"""Describes what a pod requires of the labels of a new node.

These constraints can be compared, and can be given to the placeholder pod that asks for the node.
"""

from collections.abc import Iterable, Mapping
from itertools import islice, product
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.parsing.selectors import NodeSelector, Requirement, Term
from sharing_affinity.nodes.domains import HOSTNAME

type Required = frozenset[Requirement]
"""Label requirements that a node has to meet all together."""
type Constraints = tuple[Required, ...]
"""Alternative sets of label requirements. A node has to meet one set. If empty, no new node will do."""

_NOTHING: Final[Required] = frozenset()
_MAX_TERMS: Final = 64


def constraints_of(pod: Pod, volumes: Iterable[NodeSelector], given: Mapping[str, str]) -> Constraints:
    """Return a pod's constraints on a new node, from its node selector, node affinity and volumes.

    New nodes have the ``given`` labels. Host names are left out: a new node has none that a pod can name, and
    Karpenter ignores pods that name one.
    """
    selected = tuple(Requirement(key, "In", (value,)) for key, value in pod.node_selector.items())
    choices = [selector.terms for selector in (pod.node_affinity, *volumes) if selector is not None]
    found: dict[Required, None] = {}
    for terms in islice(product(*choices), _MAX_TERMS):
        if any(not (t.expressions or t.fields) or any(r.operator == "In" for r in t.fields) for t in terms):
            continue
        required = {*selected, *(r for term in terms for r in term.expressions)}
        settled = {r for r in required if r.key in given or r.key == HOSTNAME}
        if meets({**given, HOSTNAME: "?"}, settled):
            found[frozenset(required - settled)] = None
    return (_NOTHING,) if _NOTHING in found else tuple(found)


def meets(labels: Mapping[str, str], required: Iterable[Requirement]) -> bool:
    return all(requirement.matches(labels) for requirement in required)


def first_met(labels: Mapping[str, str], constraints: Constraints) -> Required | None:
    return next((required for required in constraints if meets(labels, required)), None)


def one_of(label: str, values: Iterable[str]) -> Required:
    return frozenset({Requirement(label, "In", tuple(sorted(values)))})


def as_selector(constraints: Constraints) -> NodeSelector | None:
    """Convert constraints to the node affinity of a placeholder pod, or None if any node will do.

    Equal constraints give equal selectors.
    """
    if _NOTHING in constraints:
        return None
    ordered = (sorted(required, key=lambda r: (r.key, r.operator, r.values)) for required in constraints)
    return NodeSelector(tuple(Term(tuple(requirements), ()) for requirements in ordered))
