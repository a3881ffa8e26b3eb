"""A control plane with priorities and controllers for each module, and a namespace for each test."""

import pytest
from harness.control_plane.priorities import cluster_with_priorities, contest


@pytest.fixture(scope="module")
def installed():
    with cluster_with_priorities() as made:
        yield made


@pytest.fixture
def stage(installed):
    with contest(installed[0]) as made:
        yield made
