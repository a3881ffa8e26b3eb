"""Divides the seeds and sizes of a test between the stages `unit` and `long`."""

import pytest


def long(*values):
    """The parameters of one case that only `make test-long` runs."""
    return pytest.param(*values, marks=pytest.mark.long)


def first(count, values):
    """Parameters, of which `make test` runs only the first."""
    return [value if number < count else long(value) for number, value in enumerate(values)]
