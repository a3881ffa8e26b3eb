"""RE2 patterns, which are compiled while they are in use.

RE2 takes time linear in the text for every pattern, but may use as much memory as its options allow. So
patterns get a small limit, which does not slow down ordinary ones, and programs keep only the text of
patterns.
"""

from functools import lru_cache
from typing import Any

import re2

from kubernetes_cel.errors import EvaluationError

#: Bytes that a pattern may take, its states included.
_ORDINARY = 1 << 20
#: The same for patterns that do not fit. Upstream compiles them, too.
_LARGE = 16 << 20


#: What an instruction of a compiled pattern counts, in characters that an evaluation builds. Upstream charges
#: nothing for compiling, which may take a tenth of a second for a pattern of a few characters.
_INSTRUCTION = 8
#: The weight of an invalid pattern: that of the largest valid one.
_FAILED = 1 << 23


def weight(pattern: str) -> int:
    """The weight of one use of a pattern, which may have to be compiled again each time."""
    try:
        return _INSTRUCTION * int(compile_pattern(pattern).programsize)
    except EvaluationError:
        return _FAILED


def compile_pattern(pattern: str) -> Any:
    """A compiled pattern. Raises `EvaluationError` for a bad one."""
    return _ordinary(pattern) or _large(pattern)


@lru_cache(maxsize=32)
def _ordinary(pattern: str) -> Any:
    try:
        return _compile(pattern, _ORDINARY)
    except re2.error:
        return None


@lru_cache(maxsize=1)
def _large(pattern: str) -> Any:
    try:
        return _compile(pattern, _LARGE)
    except re2.error as problem:
        detail = problem.args[0] if problem.args else "invalid"
        text = detail.decode("utf-8", "replace") if isinstance(detail, bytes) else str(detail)
        raise EvaluationError(f"error parsing regexp: {text}") from None


def _compile(pattern: str, most: int) -> Any:
    options = re2.Options()
    options.log_errors = False
    options.max_mem = most
    try:
        return re2.compile(pattern, options)
    finally:
        # The binding keeps the last 128 patterns of any size.
        re2.purge()
