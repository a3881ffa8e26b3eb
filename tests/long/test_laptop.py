"""What a newcomer does: an ordinary user with Docker, a clone, `make demo`, `make test` on kind."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.laptop import Laptop

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def laptop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Laptop]:
    with Laptop(tmp_path_factory.mktemp("laptop")) as made:
        made.clone(ROOT)
        yield made


@pytest.mark.parametrize("command", ["make demo", "make test STAGES=e2e CLUSTER=kind"])
def test_newcomer(laptop: Laptop, command: str) -> None:
    run = laptop.run(f"cd clone && {command}", seconds=3600)
    assert run.returncode == 0, run.stdout
    assert not laptop.run("docker ps --quiet").stdout
    assert "kubernetes-" not in laptop.run("ls .cache/dra-sharing-affinity/bin").stdout
