"""The services for the kubelet, and a registered client."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.driver.dra_plugin import Served
from harness.driver.kubelet import KubeletClient, kubelet


@pytest.fixture
def served(tmp_path: Path) -> Iterator[Served]:
    made = Served(tmp_path)
    made.start()
    yield made
    made.stop()


@pytest.fixture
def client(served: Served) -> Iterator[KubeletClient]:
    with kubelet(served.registry) as made:
        yield made
