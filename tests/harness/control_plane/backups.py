"""Backups of a local cluster's etcd, taken and restored with the commands of docs/tasks/backup.md."""

import re
import shutil
import subprocess
from pathlib import Path

from e2e import build, state, versions
from e2e.cluster import Cluster
from e2e.product import ROOT

#: This makes clients notice that their state is outdated.
BUMPED = tuple(re.findall(r"--data-dir DIR \\\n(.+)", (ROOT / "docs/tasks/backup.md").read_text())[0].split())


class Etcd:
    """etcd of a cluster of the backend `local`."""

    def __init__(self, cluster: Cluster) -> None:
        (self._tools,) = build.ensure(versions.ETCD_TOOLS)
        self._cluster = cluster
        command = state.load(cluster.folder).commands["etcd"]
        self._flags = dict(part.split("=", 1) for part in command[1:] if "=" in part)

    def save(self, file: Path) -> None:
        """Take a backup of what etcd holds now."""
        pki = self._cluster.folder / "pki" / "apiserver-etcd-client"
        self._run(
            "etcdctl",
            f"--endpoints={self._flags['--advertise-client-urls']}",
            f"--cacert={self._flags['--trusted-ca-file']}",
            f"--cert={pki}.crt",
            f"--key={pki}.key",
            "snapshot",
            "save",
            str(file),
        )

    def restore(self, file: Path, *flags: str) -> None:
        """Stop etcd and start it from the backup. The API server keeps running."""
        data = Path(self._flags["--data-dir"])
        self._cluster.kill("etcd")
        shutil.rmtree(data)
        peers = [
            f"{flag}={self._flags[flag]}" for flag in ("--initial-cluster", "--initial-advertise-peer-urls")
        ]
        self._run("etcdutl", "snapshot", "restore", str(file), f"--data-dir={data}", *peers, *flags)
        self._cluster.start("etcd")

    def _run(self, tool: str, *arguments: str) -> None:
        subprocess.run([str(self._tools / tool), *arguments], check=True, capture_output=True, timeout=60)
