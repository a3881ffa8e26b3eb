"""Importing this gives the classes of `sharing_affinity.engine` their members and arguments of c90b21c.

Programs of that release keep their own queue of pods, and fill it from `Changes.pods`.
"""

import functools
from collections.abc import Callable, Iterable
from typing import Any

from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.deprecated.forwarding import Arguments, accept_arguments, add_member, without
from sharing_affinity.engine import Changes, ClaimWrite, Engine, NotServed, Options, PodKey, Unplaced


class _HintsWithPods(frozenset[Any]):
    """Carries the way to `Changes.pods`, which is computed only if a program reads it."""

    __slots__ = ("pods",)
    pods: Callable[[], Iterable[PodKey]]


def _pods(self: Changes) -> frozenset[PodKey]:
    """All pending pods, if the change may help one."""
    return frozenset(self.hints.pods() if isinstance(self.hints, _HintsWithPods) else ())


def _naming_pods(method: Callable[..., Changes], *, always: bool) -> Callable[..., Changes]:
    @functools.wraps(method)
    def call(self: Engine, /, *args: Any, **kwargs: Any) -> Changes:
        changes = method(self, *args, **kwargs)
        if always or changes.hints or changes.pools:
            hints = _HintsWithPods(changes.hints)
            hints.pods = self.pods
            object.__setattr__(changes, "hints", hints)
        return changes

    return call


def _finished(self: Engine) -> int:
    """A number that grows whenever `Engine.extract` had work. It counts from the first time it is read."""
    own = vars(self)

    def extract(budget: int = 1) -> int:
        own["_finished"] += bool(budget and type(self).extract(self, 0))
        return type(self).extract(self, budget)

    own.setdefault("extract", extract)
    return int(own.setdefault("_finished", self.extractions.evaluations))


class _Message(Finding):
    """A finding without advice."""

    @property
    def sentence(self) -> str:
        return str(self)


def _has_message(args: tuple[Any, ...], named: Arguments) -> bool:
    return "message" in named or (len(args) > 1 and isinstance(args[1], str))


def _with_finding(old: Arguments) -> Arguments:
    return {
        **without(old, "message"),
        "finding": _Message(Cause.CANNOT_JUDGE, (("problem", old["message"]),)),
    }


def _changes(old: Arguments) -> Arguments:
    hints = _HintsWithPods()
    hints.pods = lambda: old.get("pods", ())
    problems = (old["problem"],) if old.get("problem") else ()
    return {**without(old, "pods", "problem"), "hints": hints, "problems": problems}


for _name in ("observe", "settle", "confirm", "forget", "rebuild"):
    # A new pod gives no hint.
    setattr(Engine, _name, _naming_pods(getattr(Engine, _name), always=_name in ("observe", "rebuild")))
add_member(Changes, "pods", _pods, "Engine.work", attribute=True)
add_member(Engine, "finished", _finished, "Engine.work", attribute=True)
accept_arguments(
    Changes,
    "pods=, pools=, slices=, problem=",
    lambda args, named: (
        "pods" in named or "problem" in named or (len(args) == 4 and type(args[3]) is not tuple)
    ),
    _changes,
    "the arguments hints and problems",
)
accept_arguments(
    Options,
    "sharing_affinity=, scoring=, scheduler_names=, rule_fences=, fence_settle=, cool_down=, exclusion=, "
    "grace=",
    lambda args, _: len(args) == 8 and not isinstance(args[7], bool),
    dict,
    "grace as a named argument",
)
accept_arguments(
    ClaimWrite,
    "namespace, name, uid, resource_version, allocation, record",
    lambda args, named: len(args) + len(named) == 6,
    lambda old: {**old, "reserved_for": {}},
    "the argument reserved_for too",
)
accept_arguments(NotServed, "reason, message=", _has_message, _with_finding, "the argument finding")
accept_arguments(
    Unplaced,
    "reason, message, diagnosis=, retry_at=, excluded=, claim=",
    _has_message,
    _with_finding,
    "the argument finding",
)
