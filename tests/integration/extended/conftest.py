"""The conversion of extended resources is on while a module of this folder runs."""

import pytest
from harness.control_plane.extended import turned_on


@pytest.fixture(scope="module")
def conversion(control_plane):
    with turned_on(control_plane):
        yield
