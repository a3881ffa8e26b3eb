"""What a pod says about its place among nodes and other pods: affinity terms and spread constraints."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.selectors import (
    LabelSelector,
    Requirement,
    Term,
    read_label_selector,
    read_term,
)

_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"


@dataclass(frozen=True, slots=True)
class PodAffinityTerm:
    """A term of inter-pod affinity or anti-affinity. Without ``namespaces`` and ``namespace_selector``, the
    term is for the pod's own namespace."""

    selector: LabelSelector | None
    topology_key: str
    namespaces: tuple[str, ...]
    all_namespaces: bool
    namespace_labels: bool
    namespace_selector: LabelSelector | None = None


@dataclass(frozen=True, slots=True)
class Spread:
    """A topology spread constraint. ``by_affinity`` and ``by_taints`` say which nodes count."""

    max_skew: int
    topology_key: str
    selector: LabelSelector | None
    by_affinity: bool
    by_taints: bool
    min_domains: int = 1


class Preferences(NamedTuple):
    """The soft constraints of a pod. Terms come with their weight, which is negative for anti-affinity."""

    nodes: tuple[tuple[int, Term], ...] = ()
    pods: tuple[tuple[int, PodAffinityTerm], ...] = ()
    spread: tuple[Spread, ...] = ()


NO_PREFERENCES: Final = Preferences()


def read_preferences(spec: Reader, labels: Mapping[str, str]) -> Preferences:
    affinity = spec.obj("affinity")
    found = Preferences(
        affinity.obj("nodeAffinity").many(
            _PREFERRED, lambda r: (r.integer("weight"), read_term(r.obj("preference")))
        ),
        tuple(
            (sign * entry.integer("weight"), _term(entry.obj("podAffinityTerm"), labels))
            for field, sign in (("podAffinity", 1), ("podAntiAffinity", -1))
            for entry in affinity.obj(field).each(_PREFERRED)
        ),
        read_spread(spec, labels, "ScheduleAnyway"),
    )
    return found if any(found) else NO_PREFERENCES


def read_required_terms(affinity: Reader, labels: Mapping[str, str]) -> tuple[PodAffinityTerm, ...]:
    return affinity.many("requiredDuringSchedulingIgnoredDuringExecution", lambda r: _term(r, labels))


def read_spread(spec: Reader, labels: Mapping[str, str], when_unsatisfiable: str) -> tuple[Spread, ...]:
    return tuple(
        Spread(
            entry.integer("maxSkew", 1),
            entry.text("topologyKey"),
            _pod_selector(entry, labels),
            by_affinity=entry.text("nodeAffinityPolicy") != "Ignore",
            by_taints=entry.text("nodeTaintsPolicy") == "Honor",
            min_domains=entry.integer("minDomains", 1),
        )
        for entry in spec.each("topologySpreadConstraints")
        if entry.text("whenUnsatisfiable") == when_unsatisfiable
    )


def _term(entry: Reader, labels: Mapping[str, str]) -> PodAffinityTerm:
    given = entry.maybe("namespaceSelector")
    namespaces = read_label_selector(given) if given is not None else None
    return PodAffinityTerm(
        selector=_pod_selector(entry, labels),
        topology_key=entry.text("topologyKey"),
        namespaces=entry.texts("namespaces"),
        all_namespaces=namespaces is not None and not namespaces.requirements,
        namespace_labels=namespaces is not None and bool(namespaces.requirements),
        namespace_selector=namespaces,
    )


def _pod_selector(entry: Reader, labels: Mapping[str, str]) -> LabelSelector | None:
    """Read a labelSelector. The API server adds matchLabelKeys to it, but files have not been there."""
    if not entry.has("labelSelector"):
        return None
    written = read_label_selector(entry.obj("labelSelector")).requirements
    added = tuple(
        Requirement(key, operator, (labels[key],))
        for field, operator in (("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn"))
        for key in entry.texts(field)
        if key in labels and not any((r.key, r.operator) == (key, operator) for r in written)
    )
    return LabelSelector(written + added)
