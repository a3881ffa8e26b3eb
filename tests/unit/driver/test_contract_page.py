"""The pages for driver authors: their objects are valid, and files exist."""

import re
from pathlib import Path

import affinity_driver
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


def test_files_exist() -> None:
    names = re.findall(r"`([\w/.]+(?:\.py|/))`", affinity_driver.__doc__ or "")
    assert names
    for name in names:
        assert (ROOT / "driver/affinity_driver" / name).exists() or (ROOT / name).exists(), name
