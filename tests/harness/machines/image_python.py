"""The Python of the images, for machines with Debian, whose own Python is too old."""

from e2e import paths, versions
from e2e.images import bytecode, python
from e2e.oci import Layer

#: What a file system needs beside `hook`.
PACKAGES = ",".join(python.LIBRARIES)


def hook() -> str:
    """Return a hook of mmdebstrap that puts Python, with `venv`, into /usr/local."""
    architecture = versions.go_architecture()
    _, name, _ = python.PACKAGES[architecture]
    archive = paths.cache_dir() / f"{name}.tar"
    layer = Layer()
    python.add(layer, architecture, with_pip=True)
    bytecode.add(layer)
    archive.write_bytes(layer.content())
    return f"tar-in {archive} /"
