"""An environment with the Python of the images, which is newer than the oldest supported one."""

from __future__ import annotations

import os
import re
from pathlib import Path

from tools import bootstrap, uv


def version() -> str:
    return str(re.findall(r"BASE=python:(3\.\d+)", (uv.ROOT / "operator/Dockerfile").read_text())[0])


def environment() -> Path:
    """Install the locked packages and this checkout. Returns the environment's interpreter."""
    venv = uv.CACHE / f"venv-{version()}"
    bootstrap.bootstrap("all", venv, _interpreter(version()))
    return venv / "bin/python"


def _interpreter(version: str) -> str:
    """Look on PATH and among the versions of pyenv. If there is none, let uv download one."""
    pyenv = Path(os.environ.get("PYENV_ROOT", Path.home() / ".pyenv"))
    env = uv.environment()
    env["PATH"] = os.pathsep.join([*map(str, pyenv.glob(f"versions/{version}.*/bin")), env["PATH"]])
    find = ("python", "find", "--no-project", "--system", version)
    try:
        return uv.run(*find, env=env).strip()
    except uv.SetupError:
        uv.run("python", "install", "--no-bin", version)
        return uv.run(*find).strip()
