"""Images from their Dockerfiles, built by Docker's engine and saved as archives."""

import ast
import ipaddress
import json
import os
import shutil
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from e2e import versions
from e2e.errors import ClusterError
from tools import bootstrap

#: Set to "apt" to make images from this host's packages although Docker answers.
CHOICE = "E2E_IMAGES"
#: The build arguments with which the Dockerfiles use the user's package index, and pip's names for them.
INDEX_ARGUMENTS = {
    "PIP_INDEX_URL": "index-url",
    "PIP_EXTRA_INDEX_URL": "extra-index-url",
    "PIP_TRUSTED_HOST": "trusted-host",
}


def engine_architecture() -> str | None:
    """Ask Docker's engine for its architecture, which need not be this host's. None if it does not answer."""
    command = ["docker", "version", "--format={{json .Server}}"]
    try:
        run = subprocess.run(command, capture_output=True, text=True, timeout=20, check=True)
        # Podman, under the name docker, has no server.
        return (json.loads(run.stdout) or {}).get("Arch") or versions.go_architecture()
    except OSError, ValueError, subprocess.SubprocessError:
        return None


def is_used() -> bool:
    """Check whether images come from the Dockerfiles."""
    choice = os.environ.get(CHOICE, "")
    if choice not in ("", "apt"):
        raise ClusterError(f"{CHOICE}={choice}: the only value is apt")
    return not choice and engine_architecture() is not None


def default_architecture() -> str:
    """Return the architecture of the containers that Docker starts, or this host's if there is no Docker."""
    if (engine := engine_architecture()) is None:
        return versions.go_architecture()
    _, _, chosen = os.environ.get("DOCKER_DEFAULT_PLATFORM", "").partition("/")
    return chosen.partition("/")[0] or engine


def build(dockerfile: Path, context: Path, name: str, architecture: str, archive: Path) -> None:
    """Build the image `name` for Linux on an architecture, and save it as `archive`."""
    index = _index_settings()
    platform = f"linux/{architecture}"
    # Attestations make an image an index with a platform that no node can import.
    settings = {"BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
    # Docker takes the values from the environment, so a password is in no command line.
    flags = [f"--platform={platform}", *(f"--build-arg={variable}" for variable in index)]
    command = ["docker", "build", *flags, f"--tag={name}", f"--file={dockerfile}", str(context)]
    if subprocess.run(command, env=os.environ | index | settings, stdin=subprocess.DEVNULL).returncode:
        raise ClusterError(
            f"docker build of {name} for {platform} failed, see above. The build needs its base "
            "image from Docker Hub, and wheels from your package index. On Debian and Ubuntu, "
            f"{CHOICE}=apt makes the images without Docker instead"
        )
    save(["docker", "save", name], archive, 0o644)


def save(command: list[str], target: Path, mode: int) -> None:
    """Write the output of a Docker command to `target`. A failure leaves no file.

    Docker from snap may not write to hidden folders of the home, such as `~/.cache`. Its confinement also
    covers files that it inherits, so it gets a pipe.
    """
    partial = target.with_name(f"{target.name}.partial")
    try:
        with (
            partial.open("wb") as file,
            subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process,
        ):
            assert process.stdout is not None
            shutil.copyfileobj(process.stdout, file)
        if process.returncode:
            raise ClusterError(f"{' '.join(command)} failed, see above")
        partial.chmod(mode)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


def _index_settings() -> dict[str, str]:
    """Ask pip for its index. Leave out addresses on this host's loopback, which a build cannot reach."""
    listed = subprocess.check_output([*bootstrap.pip(), "config", "list"], text=True)
    settings = dict(line.split("=", 1) for line in listed.splitlines())
    arguments = {}
    for variable, name in INDEX_ARGUMENTS.items():
        quoted = settings.get(f":env:.{name}") or settings.get(f"install.{name}")
        addresses = ast.literal_eval(quoted or settings.get(f"global.{name}", "''")).split()
        if addresses and not any(map(_is_on_this_host, addresses)):
            arguments[variable] = " ".join(addresses)
    return arguments


def _is_on_this_host(address: str) -> bool:
    host = urlsplit(address if "://" in address else f"//{address}").hostname or "localhost"
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
