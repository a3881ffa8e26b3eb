"""Errors of the command: exit codes, and no leftovers."""

import json
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import pytest

from affinity_driver.cli import main
from sharing_affinity import __version__

NOWHERE: dict[str, Any] = {
    "current-context": "c",
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:1"}}],
    "users": [{"name": "u", "user": {}}],
}


def test_version(capsys) -> None:
    with pytest.raises(SystemExit, match="0"):
        main(["--version"])
    assert capsys.readouterr().out == f"affinity-driver {__version__}\n"


def test_an_unknown_flag_is_not_taken_for_a_longer_one(capsys) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["run", "--fence=taint"])
    assert "unrecognized arguments: --fence=taint" in capsys.readouterr().err


def test_a_metrics_port_in_use_leaves_no_socket_for_the_kubelet() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, tempfile.TemporaryDirectory(dir="/tmp") as folder:
        root = Path(folder)
        (root / "kubeconfig").write_text(json.dumps(NOWHERE))
        argv = ["run", "--node-name=n", f"--kubeconfig={root / 'kubeconfig'}", f"--kubelet-root-dir={root}"]
        argv += [f"--cdi-dir={root / 'cdi'}", f"--metrics-port={taken.getsockname()[1]}"]
        ended = subprocess.run(
            [sys.executable, "-m", "affinity_driver", *argv],
            capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip
        assert ended.returncode == 3, ended.stderr
        assert "cannot start: [Errno 98] Address already in use" in ended.stderr
        assert not list(root.rglob("*.sock"))
