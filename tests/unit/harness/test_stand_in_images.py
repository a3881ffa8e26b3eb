"""Without Docker Hub, the tests on kind can build only a Dockerfile whose base has a stand-in."""

import re

import pytest
from harness.stand_in_images import python

from e2e import revisions
from e2e.product import ROOT


def bases(tree):
    dockerfiles = (tree / "operator/Dockerfile", tree / "driver/Dockerfile")
    return [re.search(r"^ARG BASE=(\S+)", file.read_text(), re.MULTILINE)[1] for file in dockerfiles]


def test_the_base_of_this_revision_has_a_stand_in():
    assert bases(ROOT) == [python.NAME, python.NAME]


@pytest.mark.parametrize("release", revisions.RELEASES)
def test_the_base_of_each_release_has_a_stand_in(release, tmp_path):
    assert bases(revisions.extract(release, tmp_path)) == [python.NAME, python.NAME]
