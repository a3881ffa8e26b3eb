"""The pages for driver authors: their objects are valid, and files exist."""

from __future__ import annotations

import json
import re
from pathlib import Path

import affinity_driver
from affinity_driver.profiles import find
from affinity_driver.testing import Node
from sharing_affinity.commands.lint import slices
from sharing_affinity.simulator.files.documents import read

ROOT = Path(__file__).parents[3]
TEXT = (ROOT / "docs/reference/driver-contract.md").read_text()


def test_example_objects_make_a_usable_pool(tmp_path: Path) -> None:
    blocks = re.findall(r"```yaml\n(apiVersion.*?)```", TEXT.partition("# What to publish")[2], re.DOTALL)
    path = tmp_path / "pool.yaml"
    path.write_text("---\n".join(blocks))
    documents = read([str(path)])
    assert [document.raw["kind"] for document in documents] == ["ResourceSlice", "SharingAffinitySlice"]
    assert slices.lint(documents) == []


def test_the_driver_in_the_reference_of_the_library_works(tmp_path: Path) -> None:
    page = (ROOT / "docs/reference/driver-library.md").read_text()
    (code,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    (tmp_path / "can.py").write_text(code)
    node = Node(find(str(tmp_path / "can.py")), tmp_path)
    node.prepare("one", "can0", {"apiVersion": "can.example.com/v1", "kind": "CanConfig", "bitrate": 500000})
    assert f"`{json.dumps(node.profile.hardware.values('can0'))}`" in page


def test_files_exist() -> None:
    names = re.findall(r"`([\w/.]+(?:\.py|/))`", affinity_driver.__doc__ or "")
    assert names
    for name in names:
        assert (ROOT / "driver/affinity_driver" / name).exists() or (ROOT / name).exists(), name
