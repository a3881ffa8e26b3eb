"""What commands do differently for Windows. The integration tests run them against a cluster."""

import errno
import json
import sys
from pathlib import Path
from unittest import mock

import pytest
from harness.cli import windows
from harness.login import certificates, clients
from harness.login.endpoints import Endpoints

from sharing_affinity import cli
from sharing_affinity.kubeconfig import plugin
from sharing_affinity.process import tables

EXAMPLE = Path(__file__).parents[3] / "examples/nic-subnet.yaml"


def test_output_is_utf_8_whatever_the_code_page(tmp_path):
    file = tmp_path / "objects.yaml"
    file.write_text(EXAMPLE.read_text().replace("subnet-x", "東京"), encoding="utf-8")
    done = windows.command(tmp_path, "simulate", "-f", str(file), "-o", "json")
    assert '"subnet": "東京"' in done.stdout, done.stderr


def test_a_cluster_command_gets_as_far_as_its_key(tmp_path):
    certificates.write(tmp_path)
    user = {"client-certificate": "ca.crt", "client-key": "ca.crt"}
    with Endpoints(tmp_path) as endpoints:
        cluster = {"server": f"https://127.0.0.1:{endpoints.server()}", "certificate-authority": "ca.crt"}
        (tmp_path / "config").write_text(json.dumps(clients.config(cluster, user)))
        done = windows.command(tmp_path / "config", "locks")
    assert done.returncode == 3, done.stderr
    assert "client-certificate and client-key: [SSL]" in done.stderr


def test_a_credential_plugin_may_be_a_batch_file(tmp_path):
    script = tmp_path / "login.cmd"
    script.write_text("""#!/bin/sh\necho '{"status": {"token": "issued"}}'""")
    script.chmod(0o755)
    entry = {"command": str(tmp_path / "login"), "apiVersion": "client.authentication.k8s.io/v1"}
    with mock.patch("sys.platform", "win32"), mock.patch("shutil.which", "{}.cmd".format):
        assert plugin.run(entry, {}, b"").token == "issued"


def test_tables_have_no_escape_sequences(capsys, monkeypatch):
    monkeypatch.delenv("NO_COLOR", raising=False)
    with mock.patch("sys.platform", "win32"), mock.patch.object(sys.stdout, "isatty"):
        tables.show("", ("STATE",), [("Locked",)])
    assert capsys.readouterr().out == "STATE\nLocked\n\n"


def test_a_closed_pipe_is_an_invalid_argument():
    closed = OSError(errno.EINVAL, "Invalid argument")
    with mock.patch("sharing_affinity.cli.locks.run", side_effect=closed), mock.patch("os.dup2"):
        with pytest.raises(OSError, match="Invalid"):
            cli.main(["locks"])
        with mock.patch("sys.platform", "win32"):
            assert cli.main(["locks"]) == 0
