"""The view of a ResourceQuota."""

from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.core.pods import Pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader

_CPU: Final = ("cpu", "requests.cpu", "limits.cpu")


class QuotaScope(NamedTuple):
    name: str
    operator: str = "Exists"
    values: tuple[str, ...] = ()

    def matches(self, pod: Pod) -> bool:
        """Check a pod without activeDeadlineSeconds. A scope that is not known matches no pod."""
        if self.name == "PriorityClass":
            name = pod.replica.priority_class
            is_in = name in self.values if self.values else bool(name)
            return is_in == (self.operator in ("In", "Exists"))
        is_best_effort = not (pod.requests.get("cpu") or pod.requests.get("memory"))
        return self.name in ("NotTerminating", "BestEffort" if is_best_effort else "NotBestEffort")


@dataclass(frozen=True, slots=True)
class Quota:
    """``used`` is None until kube-controller-manager has counted it."""

    meta: ObjectMeta
    hard: Amounts
    used: Amounts | None
    scopes: tuple[QuotaScope, ...]

    def covers(self, pod: Pod) -> bool:
        return all(scope.matches(pod) for scope in self.scopes)


def parse_quota(raw: object) -> Quota:
    root = Reader.document_of(raw, "ResourceQuota")
    spec, status = root.obj("spec"), root.obj("status")
    selected = spec.obj("scopeSelector").many("matchExpressions", _scope)
    scopes = (*map(QuotaScope, spec.texts("scopes")), *selected)
    used = _amounts(status, "used") if status.has("used") else None
    return Quota(read_meta(root), _amounts(spec, "hard"), used, scopes)


def _scope(expression: Reader) -> QuotaScope:
    return QuotaScope(expression.text("scopeName"), expression.text("operator"), expression.texts("values"))


def _amounts(parent: Reader, field: str) -> Amounts:
    return {name: one.milli if name in _CPU else one.value for name, one in parent.quantities(field).items()}
