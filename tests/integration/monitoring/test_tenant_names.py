"""Only a caller with the token of manifests/monitoring learns from the operator's port who uses devices."""

import os
from pathlib import PurePosixPath

import pytest
import yaml
from harness.control_plane import monitoring, operator
from harness.control_plane.operator import Site, eventually

from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.fixtures import DEFINITIONS
from e2e.product import MANIFESTS
from sharing_affinity.cli import make_parser

OPEN_MONITOR, MONITOR = monitoring.monitors()
(ENDPOINT,) = MONITOR["spec"]["endpoints"]


@pytest.fixture(scope="module")
def control_plane():
    controllers = (*FEW_CONTROLLERS, "serviceaccount-token-controller")
    name = f"pytest-names-{os.getpid()}"
    cluster = local.up(local.Options(name, nodes=0, controllers=controllers, definitions=DEFINITIONS))
    yield cluster
    cluster.down()


def test_only_the_token_shows_the_names_of_namespaces(control_plane, namespace, tmp_path):
    site, mounted = Site(control_plane, namespace), tmp_path / "token"
    flags = "--fence-settle=0", f"--metrics-token-file={mounted}"
    with operator.running(operator.install(control_plane), *flags) as process:
        site.publish(site.node("n1"), ["eth1"])
        site.run("holder", "a")
        site.until_bound("holder")
        site.run("waiter", "b")
        eventually(
            "the metrics", lambda: process.metric("waiting_pods") and process.metric("devices", "locked")
        )

        def names_the_tenant(token):
            routes = "/metrics", "/healthz", "/readyz", ENDPOINT["path"]
            return [route for route in routes if namespace in process.get(route, token)[1]]

        assert names_the_tenant(None) == names_the_tenant("") == []
        mounted.touch()
        assert names_the_tenant(None) == names_the_tenant("") == []

        control_plane.apply(monitoring.FOLDER / "token.yaml")
        mounted.write_text(token := monitoring.token_of(control_plane, MONITOR))
        assert eventually("the names", lambda: names_the_tenant(token)) == [ENDPOINT["path"]]
        for wrong in (None, "", token[:-1], f"{token}x", "\N{LATIN SMALL LETTER E WITH ACUTE}"):
            assert names_the_tenant(wrong) == []
            assert process.get(ENDPOINT["path"], wrong)[0] == 401
    site.close()


def test_the_operator_mounts_the_token_that_prometheus_sends():
    pod = next(yaml.safe_load_all((MANIFESTS / "operator/deployment.yaml").read_text()))["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    file = PurePosixPath(make_parser()[0].parse_args(container["args"]).metrics_token_file)
    (mount,) = (one for one in container["volumeMounts"] if one["mountPath"] == str(file.parent))
    (volume,) = (one["secret"] for one in pod["spec"]["volumes"] if one["name"] == mount["name"])
    assert ENDPOINT["authorization"]["credentials"] == {"name": volume["secretName"], "key": file.name}
    assert volume["optional"]


def test_prometheus_sends_the_token_to_no_other_namespace():
    assert "namespaceSelector" not in MONITOR["spec"]
    assert not any("authorization" in one for one in OPEN_MONITOR["spec"]["endpoints"])
