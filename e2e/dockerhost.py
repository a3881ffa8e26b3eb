"""Checks whether this host's Docker can run kind.

`make kind-up` and `make demo` ask before `.venv` exists, so this module imports no other packages.
"""

import os
import subprocess
import sys

#: The variable that names another node image than kind's own.
NODE_IMAGE = "E2E_KIND_IMAGE"


def missing() -> str | None:
    """Say why Docker does not work, or None. This asks the daemon, because a client alone does nothing."""
    try:
        run = _docker("version")
    except FileNotFoundError:
        return "there is no program docker"
    except OSError as error:
        return f"docker does not start: {error.strerror}"
    except subprocess.TimeoutExpired:
        return "docker does not answer"
    said = run.stderr.strip().rpartition("\n")[2] or f"exit code {run.returncode}"
    return f"docker does not work: {said}" if run.returncode else None


def wrong_cgroups() -> str | None:
    """Say why the kubelet would refuse Docker's cgroups, or None.

    kind only warns of cgroup v1, and fails minutes later. The daemon is asked, because it may run in a
    virtual machine. An unknown version passes. So does another node image, which may be made for cgroup v1.
    """
    if os.environ.get(NODE_IMAGE):
        return None
    try:
        version = _docker("info", "--format={{.CgroupVersion}}").stdout.strip()
    except OSError, subprocess.TimeoutExpired:
        return None
    return "Docker uses cgroup v1, on which kind's kubelet does not start" if version == "1" else None


def obstacle() -> str | None:
    """Say why `make kind-up` cannot work and what to do, or None."""
    if reason := missing():
        return (
            f"kind needs Docker, but {reason}\n"
            "Install or start Docker, and check that `docker version` works without sudo.\n"
            "Without Docker, `make demo CLUSTER=local KEEP=1` leaves a local cluster with the same\n"
            "installation. It needs Go, and root on Linux. `make try` needs no cluster."
        )
    if reason := wrong_cgroups():
        return (
            f"{reason}\n"
            "Switch Docker's host to cgroup v2. With systemd, boot with systemd.unified_cgroup_hierarchy=1.\n"
            "`make try` and `make demo` also work on cgroup v1."
        )
    return None


def _docker(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["docker", *arguments], capture_output=True, text=True, timeout=20)


if __name__ == "__main__":
    if problem := obstacle():
        sys.exit(f"kind-up: {problem}")
