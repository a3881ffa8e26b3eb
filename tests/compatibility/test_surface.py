"""Nothing leaves the list of the public surface, and nothing public is missing from it."""

import pytest

from e2e import revisions
from tools import surface


@pytest.fixture(scope="module")
def offered(old_program):
    return surface.offered()


def test_nothing_has_gone(offered):
    assert surface.gone(surface.listed(), offered) == [], (
        "users rely on these: forward them in the package's `deprecated`, see docs/tasks/upgrade.md"
    )


def test_no_line_of_the_last_release_was_deleted(tmp_path):
    released = revisions.extract(revisions.RELEASES[-1], tmp_path) / surface.LIST.relative_to(surface.ROOT)
    assert set(released.read_text().splitlines()) - surface.listed() == set()


def test_everything_public_is_listed(offered):
    assert sorted(offered - surface.listed()) == [], "to add these, run: python -m tools.surface"


@pytest.mark.parametrize(
    "item",
    [
        "flag affinity-driver run --colour",
        "python sharing_affinity.nowhere:Engine",
        "python sharing_affinity.engine:Motor",
        "python sharing_affinity.engine:Engine.start()",
        "python sharing_affinity.engine:Engine.observe(event, now=, colour=)",
        "python sharing_affinity.engine:Engine.observe(now, event)",
        "python sharing_affinity.engine:Engine.observe(event=, now=)",
        "python sharing_affinity.engine:Engine.observe()",
    ],
)
def test_a_loss_is_noticed(item, offered):
    assert surface.gone([item, "python sharing_affinity.engine:Engine.observe(event)"], offered) == [item]


def test_the_tool_only_adds(offered, tmp_path, monkeypatch):
    monkeypatch.setattr(surface, "LIST", tmp_path / "surface.txt")
    surface.LIST.write_text("command removed\n")
    surface.main()
    assert surface.listed() == {"command removed", *offered}
