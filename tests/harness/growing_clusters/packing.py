"""The least number of GPUs that pods need."""

from math import ceil


def packed(sizes, capacity):
    """Count the GPUs for the pods of one value. ``sizes`` has the number of pods by their shares.

    Powers of two leave no gap. A pod with three of four shares leaves one, which only a single share fills.
    """
    threes = sizes.get(3, 0)
    assert capacity == 4 or not threes
    rest = sum(size * count for size, count in sizes.items() if size != 3) - min(threes, sizes.get(1, 0))
    return threes + ceil(rest / capacity)
