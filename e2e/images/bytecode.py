"""Bytecode for the layers of an image. Containers cannot write it, and would compile at every start."""

import io
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
from pathlib import Path

from e2e.errors import ClusterError
from e2e.images import python
from e2e.oci import Layer

#: Half of an image's bytecode would be these generated modules. The product imports three small ones.
UNUSED = r"/kubernetes/(aio|client/api|client/models)/(?!__init__)"


def add(layer: Layer) -> None:
    """Compile the modules of a layer into that layer. Bytecode fits every architecture, but one version."""
    if sysconfig.get_python_version() != python.VERSION:
        print(
            f"this is not Python {python.VERSION}: the image gets no bytecode and starts slowly", flush=True
        )
        return
    with tempfile.TemporaryDirectory() as folder, tarfile.open(fileobj=io.BytesIO(layer.content())) as files:
        for member in files:
            if member.isreg() and member.name.endswith(".py") and (source := files.extractfile(member)):
                path = Path(folder, member.name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(source.read())
        # Without time stamps and this folder's name, the same sources give the same layer.
        flags = ["-q", "-x", UNUSED, "--invalidation-mode=unchecked-hash", "-s", folder, "-p", "/"]
        run = subprocess.run(
            [sys.executable, "-I", "-m", "compileall", *flags, folder], capture_output=True, text=True
        )
        if run.returncode:
            raise ClusterError(f"cannot compile the modules of an image:\n{run.stdout}{run.stderr}")
        for path in Path(folder).rglob("*.pyc"):
            layer.file(str(path.relative_to(folder)), path.read_bytes(), 0o644)
