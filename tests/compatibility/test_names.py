"""Old Python names are forwarded with a warning."""

import importlib
import subprocess
import sys
import warnings

import pytest

from affinity_driver.deprecated import kube
from affinity_driver.deprecated.names import NAMES as DRIVER
from sharing_affinity import kubeconfig
from sharing_affinity.deprecated.names import NAMES as OPERATOR

pytestmark = pytest.mark.usefixtures("old_program")


@pytest.mark.parametrize("names", [DRIVER.all(), OPERATOR.all(), ["kubernetes_cel.CostEstimate"]])
def test_each_name_warns_its_user_and_names_a_successor(names):
    for path in names:
        module, _, name = path.rpartition(".")
        with warnings.catch_warnings(action="ignore"):  # an old package has a warning of its own
            importlib.import_module(module.rpartition(".")[0] or module)
        with pytest.deprecated_call(match=rf"{path} is deprecated; use (?!.*deprecated)") as caught:
            getattr(importlib.import_module(module), name)
        assert [warning.filename for warning in caught] == [__file__], path


@pytest.mark.parametrize(
    ("module", "name"),
    [("affinity_driver.claims.report", "DeviceReport"), ("sharing_affinity.allocator.prepare", "Builder")],
)
def test_an_old_module_can_be_the_first_import(module, name):
    program = f"from {module} import {name}; print({name}.__name__)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
    assert done.stdout == f"{name}\n", done.stderr
    assert "DeprecationWarning" in done.stderr


def test_in_cluster_uses_the_pods_account(control_plane, namespace, tmp_path, monkeypatch):
    account = kube.from_kubeconfig(control_plane.service_account_kubeconfig(namespace, "default"))
    files = {"token": account.token, "ca.crt": account.found.tls.authority, "namespace": namespace}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    host, port = account.server.removeprefix("https://").split(":")
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
    monkeypatch.setenv("KUBECONFIG", str(control_plane.kubeconfig))
    found = kube.in_cluster()
    assert (found.server, found.bearer()) == (account.server, account.token)
