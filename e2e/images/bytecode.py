"""Bytecode for the layers of an image. Containers cannot write it, and would compile at every start."""

import io
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
from pathlib import Path

from e2e.errors import ClusterError
from e2e.oci import Layer

#: Half of an image's bytecode would be these generated modules. The product imports three small ones.
UNUSED = r"/kubernetes/(aio|client/api|client/models)/(?!__init__)"


def compiler(version: str) -> str | None:
    """Find a Python of the image's version, such as "3.11". Its bytecode fits every architecture."""
    if version == sysconfig.get_python_version():
        return sys.executable
    return shutil.which(f"python{version}", path="/usr/bin")


def add(layer: Layer, version: str) -> None:
    """Compile the modules of a layer into that layer."""
    if (python := compiler(version)) is None:
        print(f"no Python {version} here: the image gets no bytecode and starts more slowly", flush=True)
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
            [python, "-I", "-m", "compileall", *flags, folder], capture_output=True, text=True
        )
        if run.returncode:
            raise ClusterError(f"cannot compile the modules of an image:\n{run.stdout}{run.stderr}")
        for path in Path(folder).rglob("*.pyc"):
            layer.file(str(path.relative_to(folder)), path.read_bytes(), 0o644)
