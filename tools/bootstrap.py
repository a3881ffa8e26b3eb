"""Create `.venv` from `uv.lock`. make runs this module first, so it imports only the standard library.

pip downloads and installs every package, so the user's settings for pip apply: index, login, proxy and
certificate authorities. uv only converts the lock file into a requirements file. `uv sync` would download
the addresses in the lock file, and ignore the user's index.
"""

import argparse
import fcntl
import hashlib
import os
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
VENV = ROOT / ".venv"
PARTS = {
    "cli": ("--group=backend", "--group=installer"),
    "all": ("--all-extras", "--group=dev", "--group=docs"),
}
INDEX_VARIABLES = ("UV_DEFAULT_INDEX", "UV_INDEX_URL", "UV_INDEX", "UV_EXTRA_INDEX_URL", "UV_FIND_LINKS")
VENV_ADVICE = "On Debian and Ubuntu, install the package python3.15-venv"
PIP_ADVICE = (
    "Behind a proxy set HTTPS_PROXY, for a mirror PIP_INDEX_URL, for a private authority PIP_CERT. "
    "If this Python has no wheels, name another: make PYTHON=python3.15"
)


class SetupError(Exception):
    """The set-up failed; the text says what to change."""


def bootstrap(part: str = "all", venv: Path = VENV, python: str = sys.executable) -> None:
    """Install a part of the locked packages, and this project, unless the environment has them already."""
    interpreter = Path(python).resolve()
    # The names of empty files record what the environment was made from. Its scripts hold its absolute path.
    made = venv / f".made-{_digest(str(interpreter), str(venv), (ROOT / 'uv.lock').read_text())}"
    project = _digest((ROOT / "pyproject.toml").read_text())
    (ROOT / ".cache").mkdir(exist_ok=True)
    with (ROOT / ".cache/bootstrap.lock").open("w") as guard:
        fcntl.flock(guard, fcntl.LOCK_EX)
        if made.exists() and any((venv / f".ready-{name}-{project}").exists() for name in (part, "all")):
            return
        print(f"bootstrap: installing Python packages into {venv.name}", flush=True)
        if not made.exists():
            create(venv, interpreter)
            made.touch()
        for stamp in venv.glob(".ready-*"):
            stamp.unlink()
        install(export(*PARTS[part], venv=venv), venv=venv)
        _pip_install(venv, "--no-build-isolation", "--no-index", "--editable", ROOT)
        (venv / f".ready-{part}-{project}").touch()


def create(venv: Path = VENV, python: str | Path = sys.executable) -> None:
    """Replace `venv` by an environment that has only pip and the locked uv."""
    _run(python, "-m", "venv", "--clear", venv, failure=f"cannot create {venv.name}. {VENV_ADVICE}")
    packages = tomllib.loads((ROOT / "uv.lock").read_text())["package"]
    (uv,) = (package for package in packages if package["name"] == "uv")
    hashes = " ".join(f"--hash={wheel['hash']}" for wheel in uv["wheels"])
    install(f"uv=={uv['version']} {hashes}", venv=venv)


def export(*selection: str, project: Path = ROOT, venv: Path = VENV) -> str:
    """Return the locked versions and hashes of some extras and groups, as a requirements file."""
    flags = ["--quiet", "--frozen", "--no-default-groups", "--no-emit-project", "--no-header"]
    flags += ["--no-annotate", "--no-cache", f"--python={venv / 'bin/python'}", f"--project={project}"]
    command = [str(venv / "bin/uv"), "export", *flags, *selection]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        raise SetupError("uv cannot read uv.lock, see above. Restore the file: git checkout uv.lock")
    return done.stdout


def install(requirements: str, *flags: str | Path, venv: Path = VENV) -> None:
    """Install the wheels of a requirements file with the pip of `venv`. Each wheel must match its hash."""
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as file:
        file.write(requirements)
        file.flush()
        _pip_install(venv, "--require-hashes", "--only-binary=:all:", *flags, "--requirement", file.name)


def lock(*arguments: str, venv: Path = VENV) -> None:
    """Update `uv.lock`. The file records its index, so uv asks PyPI whatever the user has configured."""
    env = {name: value for name, value in os.environ.items() if name not in INDEX_VARIABLES}
    flags = ("--no-config", "--system-certs", f"--python={venv / 'bin/python'}")
    _run(venv / "bin/uv", "lock", *flags, *arguments, failure="uv lock failed, see above.", env=env)


def pip(venv: Path = VENV) -> list[str]:
    """Return the command of pip in an environment."""
    return [str(venv / "bin/python"), "-m", "pip", "--disable-pip-version-check"]


def _pip_install(venv: Path, *arguments: str | Path) -> None:
    # Most modules are never imported, and Python compiles the others at their first import.
    flags = ("--quiet", "--no-deps", "--no-user", "--no-compile", "--no-warn-script-location")
    _run(*pip(venv), "install", *flags, *arguments, failure=f"pip failed, see above. {PIP_ADVICE}")


def _run(*command: str | Path, failure: str, env: Mapping[str, str] | None = None) -> None:
    if subprocess.run(command, cwd=ROOT, env=env).returncode:
        raise SetupError(failure)


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:16]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.bootstrap", description=__doc__)
    parser.add_argument("part", nargs="?", choices=list(PARTS), default="all", help="packages to install")
    parser.add_argument("--lock", nargs=argparse.REMAINDER, help="run uv lock with these arguments instead")
    args = parser.parse_args()
    try:
        if args.lock is None:
            bootstrap(args.part)
        else:
            if not (VENV / "bin/uv").exists():
                create()
            lock(*args.lock)
    except (SetupError, OSError) as error:
        print(f"bootstrap: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\nbootstrap: interrupted; the next call continues", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
