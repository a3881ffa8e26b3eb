"""Saves the time that Python would spend on freeing the input of a command that ends soon."""

import atexit
import gc
from collections.abc import Iterator
from contextlib import contextmanager

_YOUNG_OBJECTS = 20_000_000


@contextmanager
def few_collections() -> Iterator[None]:
    """Pause the garbage collector. The input becomes millions of objects that stay until the command ends."""
    before = gc.get_threshold()
    gc.set_threshold(_YOUNG_OBJECTS)
    try:
        yield
    finally:
        # Count all objects as old without a look at them, and leave them to the system at the exit.
        gc.freeze()
        gc.unfreeze()
        atexit.register(gc.freeze)
        gc.set_threshold(*before)


def leave_to_the_system(objects: object) -> None:
    """Keep objects until the process ends. Freeing a large dump object by object takes half a second.

    Only the garbage collector frees a cycle, and it is paused while a command reads files.
    """
    cycle = [objects]
    cycle.append(cycle)
