"""Let uv make `.venv` from `uv.lock`. make runs this module first, with any Python >= 3.11."""

import argparse
import fcntl
import hashlib
import os
import shutil
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path

from e2e import debian
from e2e.errors import ClusterError
from tools import uv

VENV = uv.ROOT / ".venv"
PARTS = {
    "cli": ("--group=backend",),
    "all": ("--all-extras", "--group=dev", "--group=docs"),
}


def bootstrap(part: str = "all", venv: Path = VENV, python: str = sys.executable) -> None:
    """Install a part of the locked packages, and this project. Only "all" removes other packages."""
    interpreter = Path(python).resolve()
    # The names of two empty files say what the environment was made from. Scripts hold its absolute path.
    made = venv / f".made-{_digest(str(interpreter), str(venv))}"
    pins = _digest(*((uv.ROOT / name).read_text() for name in ("uv.lock", "pyproject.toml")))
    uv.CACHE.mkdir(exist_ok=True)
    with (uv.CACHE / "bootstrap.lock").open("w") as guard:
        fcntl.flock(guard, fcntl.LOCK_EX)
        if made.exists() and any((venv / f".ready-{name}-{pins}").exists() for name in (part, "all")):
            return
        print(f"bootstrap: installing Python packages into {venv.name}", flush=True)
        _provide_authorities()
        uv.find()
        if not made.exists():
            uv.run("venv", "--quiet", "--clear", "--no-project", "--python", interpreter, venv)
            made.touch()
        for stamp in venv.glob(".ready-*"):
            stamp.unlink()
        uv.install(uv.export(*PARTS[part]), *(["--exact"] if part == "all" else []), python=venv)
        project = ("--no-deps", "--no-build-isolation", "--offline", "--editable", ".")
        uv.run("pip", "install", "--quiet", "--python", venv, *project)
        (venv / f".ready-{part}-{pins}").touch()


def find_pip() -> list[str]:
    """Return the command of pip in `.venv`, for tests that install the product as a user does."""
    return [str(VENV / "bin" / "python"), "-m", "pip"]


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()[:16]


def _provide_authorities() -> None:
    """Unpack Debian's certificate authorities if the machine has none. The Makefile passes them on to Go."""
    if ssl.get_default_verify_paths().cafile or not shutil.which("apt-get"):
        return
    if Path("/etc/ssl/certs/ca-certificates.crt").exists() or "SSL_CERT_FILE" in uv.environment():
        return
    bundle = uv.CACHE / "ca-certificates.crt"
    with tempfile.TemporaryDirectory() as folder:
        (package,) = debian.fetch(["ca-certificates"], Path(folder))
        subprocess.run(["dpkg-deb", "-x", package, folder], check=True)
        bundle.write_text("".join(path.read_text() for path in sorted(Path(folder).rglob("*.crt"))))
    os.environ["SSL_CERT_FILE"] = str(bundle)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.bootstrap", description=__doc__)
    parser.add_argument("part", nargs="?", choices=list(PARTS), default="all", help="packages to install")
    parser.add_argument("--lock", nargs=argparse.REMAINDER, help="run uv lock with these arguments instead")
    args = parser.parse_args()
    try:
        if args.lock is None:
            bootstrap(args.part)
        else:
            uv.lock(*args.lock)
    except (uv.SetupError, ClusterError, OSError, subprocess.CalledProcessError) as error:
        print(f"bootstrap: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\nbootstrap: interrupted; the next call continues", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
