"""Caches that share one memory limit.

Programs, results and verdicts can be computed again, so they are kept only while there is room. A cache has
answers by subject, which is a text: programs by expression, results by configuration. A subject is stored
once with all its answers, and removed with all of them.

Rule 1: Subjects compete with those of the same cache and about the same size. Above the limit, the group with
the most bytes loses subjects. So many huge expressions replace only huge expressions.

Rule 2: Within a group, the least recently used subject is removed first.

Rule 3: The last added subject always stays, even if it is larger than the limit, so that its answer can be
read.
"""

import sys
import threading
from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Any, Final

DEFAULT_LIMIT: Final = 64 << 20
"""Bytes for a process that does not say how much it can spare."""
SUBJECT: Final = 450
"""Bytes that a subject takes beside its text and its answers."""
ANSWER: Final = 160
"""Bytes that an answer takes beside its own weight."""


@dataclass(slots=True, eq=False)
class _Group:
    """Subjects of one memo and of about the same weight; the one used last stands at the end."""

    memo: dict[str, _Subject]
    order: OrderedDict[str, None] = field(default_factory=OrderedDict)
    weight: int = 0


@dataclass(slots=True, eq=False)
class _Subject:
    """It names its group by key, because a reference cycle would keep a dropped cache in memory."""

    group: tuple[int, int]
    order: OrderedDict[str, None]
    weight: int
    answers: dict[Any, Any] = field(default_factory=dict)


class Memory:
    """A budget of ``limit`` bytes. Safe to share between threads, together with its memos."""

    def __init__(self, limit: int = DEFAULT_LIMIT) -> None:
        self.limit = limit
        self.used = 0
        self.lock = threading.Lock()
        self._groups: dict[tuple[int, int], _Group] = {}

    def add(self, memo: dict[str, _Subject], text: str, weight: int, answers: dict[Any, Any]) -> None:
        """Make room for a subject, and store it in its group as the one used last."""
        while self.used and self.used + weight > self.limit:
            group = max(self._groups.values(), key=lambda group: group.weight)
            oldest = next(iter(group.order))
            self.remove(oldest, group.memo.pop(oldest))
        # Each group spans a factor of four.
        key = (id(memo), weight.bit_length() // 2)
        group = self._groups.get(key) or self._groups.setdefault(key, _Group(memo))
        group.order[text] = None
        group.weight += weight
        self.used += weight
        memo[text] = _Subject(key, group.order, weight, answers)

    def remove(self, text: str, subject: _Subject) -> None:
        """Count a subject no longer."""
        del subject.order[text]
        self._groups[subject.group].weight -= subject.weight
        self.used -= subject.weight


class Memo[Question, Answer]:
    """Answers by subject and question, within the budget of ``memory``."""

    def __init__(self, memory: Memory) -> None:
        self._memory = memory
        self._subjects: dict[str, _Subject] = {}

    def get(self, subject: str, question: Question) -> Answer | None:
        """The answer, or ``None`` when it is not known (any more)."""
        with self._memory.lock:
            found = self._subjects.get(subject)
            if found is None:
                return None
            found.order.move_to_end(subject)
            return found.answers.get(question)

    def put(self, subject: str, question: Question, answer: Answer, weight: int = 0) -> None:
        """Remember an answer of ``weight`` bytes."""
        memory = self._memory
        with memory.lock:
            total, answers = SUBJECT + sys.getsizeof(subject), {}
            found = self._subjects.pop(subject, None)
            if found is not None:
                memory.remove(subject, found)
                total, answers = found.weight, found.answers
            if question not in answers:
                total += ANSWER + weight
            answers[question] = answer
            memory.add(self._subjects, subject, total, answers)
