"""What the eviction of its pods does to a Job.

An evicted pod has the condition DisruptionTarget. Its exit codes and its other conditions are not known
beforehand, so each rule of ``podFailurePolicy`` that reads them may match. The first matching rule decides.

A failed index is a loss even within ``maxFailedIndexes``, because the Job then fails at its end. With
``restartPolicy: OnFailure``, restarts of containers have a count of their own, which no eviction raises.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/job/job_controller.go
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.parsing.reader import Reader

_ENDS: Final = ("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")
_NO_LIMIT: Final = 2**31 - 1


class Evicted(NamedTuple):
    """A pod of a Job: the earlier failures of its index, and how often it and its successors are evicted."""

    index_failures: int = 0
    times: int = 1


@dataclass(frozen=True, slots=True)
class Retries:
    """The failures that a Job can still take."""

    actions: frozenset[str]
    """The actions that an eviction may cause."""
    left: int
    """What is left of ``backoffLimit``."""
    per_index: int | None
    terminating: int
    """The pods that are ending, and that the status does not count as failed yet."""
    has_deadline: bool

    def risk(self, pods: Collection[Evicted], ending: int = 0) -> str:
        """Say how these evictions can fail the Job or an index, or return an empty text.

        ``ending`` is the number of its pods that the caller sees ending. The status can lag behind them.
        """
        if fatal := self.actions - {"Count", "Ignore"}:
            return f"a rule {min(fatal)} of its podFailurePolicy can match an evicted pod"
        if "Count" in self.actions:
            left = max(self.left - max(self.terminating, ending), 0)
            if sum(pod.times for pod in pods) > left:
                return f"its backoffLimit allows {left} more failed pod(s)"
            if self.per_index is not None and any(p.index_failures + p.times > self.per_index for p in pods):
                return "an index has used up its backoffLimitPerIndex"
        return "its activeDeadlineSeconds keep running while a pod starts again" if self.has_deadline else ""


def read_retries(job: Reader) -> Retries:
    """Read a Job. Raises `BadObject`."""
    spec, status = job.obj("spec"), job.obj("status")
    per_index = spec.integer("backoffLimitPerIndex") if spec.has("backoffLimitPerIndex") else None
    failed = status.integer("failed") + len(status.obj("uncountedTerminatedPods").items("failed"))
    counts_late = spec.has("podFailurePolicy") or spec.text("podReplacementPolicy") == "Failed"
    return Retries(
        actions=frozenset(_actions(spec.obj("podFailurePolicy"))),
        left=spec.integer("backoffLimit", 6 if per_index is None else _NO_LIMIT) - failed,
        per_index=per_index,
        terminating=status.integer("terminating") if counts_late else 0,
        has_deadline=spec.has("activeDeadlineSeconds"),
    )


def has_ended(job: Reader) -> bool:
    """Whether a Job has its result, so that it makes no more pods."""
    conditions = job.obj("status").each("conditions")
    return any(one.text("type") in _ENDS and one.text("status") == "True" for one in conditions)


def replaces_pods(job: Reader) -> bool:
    """Whether a Job makes a new pod for a failed one. Without ``completions``, one success ends that."""
    spec = job.obj("spec")
    is_done = not spec.has("completions") and job.obj("status").integer("succeeded") > 0
    return not (is_done or has_ended(job) or spec.flag("suspend"))


def runs_at_once(job: Reader) -> bool:
    """Whether a Job runs all its pods at the same time, so that any later pod replaces a failed one."""
    spec = job.obj("spec")
    return spec.integer("completions") <= spec.integer("parallelism", 1)


def _actions(policy: Reader) -> Iterator[str]:
    for rule in policy.each("rules"):
        patterns = [(one.text("type"), one.text("status") or "True") for one in rule.each("onPodConditions")]
        if ("DisruptionTarget", "True") in patterns:
            yield rule.text("action")
            return
        if not patterns or any(kind != "DisruptionTarget" for kind, _ in patterns):
            yield rule.text("action")
    yield "Count"
