"""The task pages for administrators, on real nodes and an installation by Helm."""

import re

import pytest
from harness.manual.ordinary_driver import MAKE_ORDINARY
from harness.manual.reader import Reader
from harness.manual.transcripts import File, steps
from harness.nodes.own_nodes import own_nodes

from e2e.cluster import wait_for
from e2e.installation import AsPods
from e2e.product import NAMESPACE, ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

SETTLE = "--fence-settle=1"


def page(name):
    return (ROOT / f"docs/tasks/{name}.md").read_text()


@pytest.fixture(scope="module")
def cluster():
    """One page removes the custom resources, so the cluster is this module's own."""
    with own_nodes("local", "admin") as made:
        yield made


@pytest.fixture(scope="module")
def driver(cluster):
    pods = AsPods(cluster, cluster.node("node-a"))
    return lambda profile, *flags: pods.driver(SETTLE, *flags, profile=profile)


@pytest.fixture
def reader(cluster, driver, tmp_path):
    made = Reader(cluster, "default", tmp_path)
    flags = f"{SETTLE},--cool-down=2"
    made.check(
        f"helm upgrade --install sharing-affinity charts/sharing-affinity -n {NAMESPACE} --create-namespace "
        f"--take-ownership --force-conflicts --wait --set 'operator.extraArgs={{{flags}}}'"
    )
    yield made
    cluster.kubectl("delete", "deployments", "--all")
    wait_for("the claims are gone", lambda: not cluster.kubectl("get", "resourceclaims", "-o", "name"))


@pytest.fixture
def adopted(cluster, reader, driver):
    driver("nic", "--no-affinity")
    file = next(step for step in steps(page("drivers")) if isinstance(step, File))
    cluster.kubectl("apply", "-f", "-", stdin=file.text)
    cluster.kubectl("wait", "--for=condition=Ready", "--timeout=2m", "sad", "--all", timeout=130)
    yield
    cluster.kubectl("delete", "sad", "--all", check=False)  # the kind may be gone


def prometheus_kind(kind):
    """Define a kind of the Prometheus operator. tests/e2e/test_dashboard.py has a real Prometheus."""
    group, plural = "monitoring.coreos.com", f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def test_the_page_on_monitoring_prints_what_it_says_and_undoes_it(cluster, reader, driver):
    cluster.apply(*map(prometheus_kind, ("ServiceMonitor", "PrometheusRule")))
    reader.follow(page("monitoring"), driver)
    kinds = "deployments,poddisruptionbudgets,resourceclaimtemplates,devicetaintrules"
    assert cluster.kubectl("get", kinds, "-o", "name") == ""


def test_a_lost_adoption_is_restored(cluster, reader, driver, adopted):
    backup, restore = page("backup").split("## Restore objects")
    reader.follow(backup, driver)
    cluster.kubectl("delete", "sad", "--all")
    wait_for("the rule is gone", lambda: not cluster.kubectl("get", "devicetaintrules", "-o", "name"))
    reader.follow(restore)
    assert "sharing-affinity-nic" in cluster.kubectl("get", "devicetaintrules", "-o", "name")


def test_a_driver_and_then_the_operator_are_removed(cluster, reader, driver, adopted):
    of_operator, of_driver = page("uninstall").split("## Remove a driver")
    reader.follow(of_driver, driver)
    reader.check("sharing-affinity doctor")
    reader.follow(without(of_operator, "If you installed with kubectl"), driver)
    assert_only_the_driver_is_left(cluster)


def test_an_installation_by_kubectl_is_removed_beside_a_driver_with_built_in_affinity(cluster, tmp_path):
    reader = Reader(cluster, "default", tmp_path)
    for folder in ("overlays/default", "components/autoscaling", "components/extended-resources"):
        reader.check(f"kubectl apply --server-side --force-conflicts -k manifests/{folder}")
    AsPods(cluster, cluster.node("node-a")).driver(SETTLE)
    reader.check(f"kubectl -n {NAMESPACE} rollout status deployment --timeout=2m")
    text = without(page("uninstall"), "If you installed with Helm")
    _, close, _turn_off, remove, _cleanup, _definitions, reopen = text.split("\n## ")[2].split("\n### ")
    reader.follow(close + MAKE_ORDINARY)
    wait_for("the extractors are gone", lambda: not cluster.kubectl("get", "sas", "-o", "name"))
    wait_for(
        "the fence is gone", lambda: "/managed" not in cluster.kubectl("get", "resourceslices", "-oyaml")
    )
    reader.follow(remove)
    reader.check("sharing-affinity cleanup --yes")
    reader.follow(reopen)
    assert_only_the_driver_is_left(cluster)
    policies = cluster.kubectl("get", "validatingadmissionpolicies,mutatingadmissionpolicies", "-o", "name")
    assert [name for name in policies.split() if "driver-nic" not in name] == []


def without(text, case):
    """Leave out the first block after this bold beginning."""
    text, found = re.subn(rf"\*\*{case}.*?\n```\n", "", text, flags=re.DOTALL)
    assert found == 1, case
    return text


def assert_only_the_driver_is_left(cluster):
    left = cluster.kubectl("get", "crds,devicetaintrules,deviceclasses", "-o", "name").split()
    assert [name for name in left if "sharing" in name] == [
        "deviceclass.resource.k8s.io/shared-nic.sharingaffinity.dev"
    ]
