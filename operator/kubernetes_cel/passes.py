"""Processes deep trees without deep recursion.

An expression within the limits can nest 250 macros of several nodes each. That is more than Python's
recursion limit, which should not be changed for the whole process. So such functions are generators: they
`yield` the work on a child and get its result, and `drive` runs them with a stack of its own.
"""

from collections.abc import Generator
from typing import Any

#: Work that yields other work and is resumed with its result.
type Work[T] = Generator[Work[Any], Any, T]


def drive[T](work: Work[T]) -> T:
    """The result of a piece of work."""
    stack: list[Work[Any]] = [work]
    value: Any = None
    while True:
        try:
            child = stack[-1].send(value)
        except StopIteration as done:
            value = done.value
            stack.pop()
            if not stack:
                return value  # type: ignore[no-any-return]
        else:
            stack.append(child)
            value = None
