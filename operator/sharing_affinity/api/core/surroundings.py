"""Views of the objects that group pods: Namespaces, Services, PodDisruptionBudgets and PriorityClasses."""

from collections.abc import Mapping
from dataclasses import dataclass

from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.selectors import LabelSelector, Requirement, read_label_selector


@dataclass(frozen=True, slots=True)
class Namespace:
    meta: ObjectMeta
    labels: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Service:
    meta: ObjectMeta
    selector: LabelSelector


@dataclass(frozen=True, slots=True)
class DisruptionBudget:
    """``allowed`` more pods may be evicted. The evictions of the ``disrupted`` pods are counted already."""

    meta: ObjectMeta
    selector: LabelSelector
    allowed: int
    disrupted: frozenset[str]
    selects_all: bool = False
    """The selector is empty, and not absent. For the Eviction API, that is every pod of the namespace."""
    guards_unready: bool = True
    """Whether the Eviction API asks the budget also for a pod that is not ready."""
    recovers: bool = False
    """Whether some of its pods are not healthy, so that it may allow more by itself."""
    allows_none: bool = False
    """Whether its spec allows no eviction, however many pods are healthy."""
    expected_pods: int = 0
    desired_healthy: int = 0
    current_healthy: int = 0


@dataclass(frozen=True, slots=True)
class PriorityClass:
    meta: ObjectMeta


def parse_priority_class(raw: object) -> PriorityClass:
    return PriorityClass(read_meta(Reader.document_of(raw, "PriorityClass")))


def parse_namespace(raw: object) -> Namespace:
    root = Reader.document_of(raw, "Namespace")
    return Namespace(read_meta(root), root.obj("metadata").text_map("labels"))


def parse_service(raw: object) -> Service:
    root = Reader.document_of(raw, "Service")
    labels = sorted(root.obj("spec").text_map("selector").items())
    return Service(read_meta(root), LabelSelector(tuple(Requirement(k, "In", (v,)) for k, v in labels)))


def parse_disruption_budget(raw: object) -> DisruptionBudget:
    root = Reader.document_of(raw, "PodDisruptionBudget")
    status, given = root.obj("status"), root.obj("spec").data.get("selector") is not None
    selector = read_label_selector(root.obj("spec").obj("selector"))
    spec = root.obj("spec").data
    always = root.obj("spec").text("unhealthyPodEvictionPolicy") == "AlwaysAllow"
    is_met = status.integer("currentHealthy") >= status.integer("desiredHealthy") > 0
    return DisruptionBudget(
        read_meta(root),
        selector,
        status.integer("disruptionsAllowed"),
        frozenset(status.obj("disruptedPods").data),
        given and not selector.requirements,
        not (always or is_met),
        status.integer("currentHealthy") < status.integer("expectedPods"),
        spec.get("maxUnavailable") in (0, "0%") or spec.get("minAvailable") == "100%",
        status.integer("expectedPods"),
        status.integer("desiredHealthy"),
        status.integer("currentHealthy"),
    )
