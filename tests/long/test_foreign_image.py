"""The test image fits nodes whose architecture or system is not that of this host."""

import io
import json
import tarfile

import pytest

from e2e.images import archives


@pytest.mark.parametrize(("architecture", "elf_machine"), [("amd64", 62), ("arm64", 183)])
def test_the_test_image_has_a_linux_program_for_the_nodes(architecture, elf_machine):
    with tarfile.open(archives.test_archive(architecture)) as archive:

        def blob(descriptor):
            return archive.extractfile(f"blobs/{descriptor['digest'].replace(':', '/')}").read()

        manifest = json.loads(blob(json.load(archive.extractfile("index.json"))["manifests"][0]))
        assert json.loads(blob(manifest["config"]))["architecture"] == architecture
        with tarfile.open(fileobj=io.BytesIO(blob(manifest["layers"][0]))) as layer:
            header = layer.extractfile("test").read(20)
    assert (header[:4], header[18]) == (b"\x7fELF", elf_machine)
