"""An environment with the Python of the images, which is newer than the oldest supported one."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

from tools import bootstrap


def version() -> str:
    return str(re.findall(r"BASE=python:(3\.\d+)", (bootstrap.ROOT / "operator/Dockerfile").read_text())[0])


def environment() -> Path:
    """Install the locked packages and this checkout. Returns the environment's interpreter."""
    venv = bootstrap.ROOT / ".cache" / f"venv-{version()}"
    bootstrap.bootstrap("all", venv, _interpreter(version()))
    return venv / "bin/python"


def _interpreter(version: str) -> str:
    """Look on PATH and among the versions of pyenv. If there is none, let uv download one."""
    pyenv = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    path = os.pathsep.join([*map(str, pyenv.glob(f"versions/{version}.*/bin")), os.environ["PATH"]])
    uv = str(bootstrap.VENV / "bin/uv")
    command = [uv, "run", "--no-project", "--isolated", f"--python={version}", "python", "-c"]
    command.append("import sys; print(sys._base_executable)")
    return subprocess.check_output(command, env=os.environ | {"PATH": path}, text=True).strip()
