"""The unit tests on the Python of the images, which is newer than the oldest supported one."""

import os
import re
import subprocess
from pathlib import Path

from tools import bootstrap, uv

ROOT = Path(__file__).parents[2]


def interpreter(version):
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


def test_unit_tests_pass_on_the_python_of_the_images():
    version = re.search(r"BASE=python:(3\.\d+)", (ROOT / "operator/Dockerfile").read_text())[1]
    venv = uv.CACHE / f"venv-{version}"
    bootstrap.bootstrap("all", venv, interpreter(version))
    python = venv / "bin/python"
    assert subprocess.check_output([python, "--version"], text=True).startswith(f"Python {version}.")
    unit = "not (long or faults or e2e or differential or integration)"
    command = [python, "-m", "pytest", "-q", "--tb=short", "-n", "logical", "--dist=loadfile", "-m", unit]
    assert subprocess.run(command, cwd=ROOT, timeout=3600).returncode == 0
