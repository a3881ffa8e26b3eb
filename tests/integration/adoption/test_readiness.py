"""Tools that wait for our objects: the real Helm 4, which judges with kstatus as Flux does, and kubectl."""

import json
import subprocess
from contextlib import contextmanager

import pytest
from harness.control_plane.adopted import DRIVERS, conditions, is_ready, rule
from harness.control_plane.operator import SUBNET, Site, eventually, install, running

from e2e import helm

FLAGS = ("--fence-settle=3", "--cool-down=3")  # longer than the pause between two writes of the status
VLAN = {"name": "vlan", "field": "vlan", "default": "1"}


class Release:
    """A chart with one object of ours."""

    def __init__(self, site, folder, kind="SharingAffinityDriver"):
        self._site, self._folder, self._kind = site, folder, kind
        (folder / "chart/templates").mkdir(parents=True)
        (folder / "chart/Chart.yaml").write_text("{apiVersion: v2, name: adoption, version: 1.0.0}")

    def helm(self, *argv):
        env = {"HOME": str(self._folder), "KUBECONFIG": str(self._site.cluster.kubeconfig)}
        argv = [helm.program(), *argv, "--namespace", self._site.namespace]
        return subprocess.run(argv, env=env, capture_output=True, text=True, timeout=150)

    def upgrade(self, spec, timeout="2m"):
        """Install or upgrade, and return Helm's error."""
        head = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": self._kind}
        manifest = {**head, "metadata": {"name": self._site.driver}, "spec": spec}
        (self._folder / "chart/templates/object.yaml").write_text(json.dumps(manifest))
        chart = self._folder / "chart"
        done = self.helm("upgrade", "--install", "--wait", f"--timeout={timeout}", "adoption", chart)
        return done.stderr if done.returncode else ""

    def times_out(self, spec):
        return "deadline exceeded" in self.upgrade(spec, "2s")


@contextmanager
def released(*args):
    release = Release(*args)
    try:
        yield release
    finally:
        release.helm("uninstall", "adoption")


@pytest.mark.parametrize(("nodes", "reason"), [(True, "PoolsReady"), (False, "NoPools")])
def test_helm_waits_for_the_fence_and_for_each_generation(kubeconfig, site, tmp_path, nodes, reason):
    def seen():
        ready = conditions(site)["Ready"]
        return ready["status"], ready["reason"], ready["observedGeneration"], rule(site) is not None

    if nodes:
        site.publish(site.node("n1"), extractors=None, fenced=False)
    first, second, third = ({"sharingAffinity": keys} for keys in ([SUBNET], [SUBNET, VLAN], [VLAN]))
    with released(site, tmp_path) as release:
        with running(kubeconfig, *FLAGS):
            assert release.upgrade(first) == ""
            assert seen() == ("True", reason, 1, True)
            assert release.upgrade(second) == ""
            assert seen() == ("True", reason, 2, True)
            site.cluster.kubectl("wait", "--for=condition=Ready", f"sad/{site.driver}", "--timeout=50s")
        assert release.upgrade(second) == "", "the fence needs no operator"
        assert release.times_out(third)
        assert seen() == ("True", reason, 2, True)
    eventually("the rule to go", lambda: rule(site) is None)


def test_helm_wait_for_an_affinity_driver_times_out_without_an_operator(kubeconfig, site, tmp_path):
    with released(site, tmp_path) as release:
        assert release.times_out({"sharingAffinity": [SUBNET]})
        assert site.cluster.request("GET", f"{DRIVERS}/{site.driver}")["status"] == {"observedGeneration": 0}
        with running(kubeconfig, *FLAGS):
            assert release.upgrade({"sharingAffinity": [SUBNET]}) == ""
            assert is_ready(site)
    eventually("the rule to go", lambda: rule(site) is None)


def test_helm_wait_for_a_node_group_times_out_without_an_operator(kubeconfig, site, tmp_path):
    spec = {
        "autoscaler": "Karpenter",
        "deviceClassNames": [site.device_class],
        "nodeSelector": {"pool": "gpu"},
        "maxNodes": 1,
    }
    with released(site, tmp_path, "SharingAffinityNodeGroup") as release:
        assert release.times_out(spec)


def ready_in_each_version(site, since):
    """The condition Ready in each version of the site's adoption that has one, without repetitions."""
    query = f"watch=1&timeoutSeconds=1&resourceVersion={since}&fieldSelector=metadata.name={site.driver}"
    found = []
    for line in site.cluster.kubectl("get", "--raw", f"{DRIVERS}?{query}").splitlines():
        for one in json.loads(line)["object"]["status"].get("conditions", ()):
            if one["type"] == "Ready" and found[-1:] != [(one["status"], one["reason"])]:
                found.append((one["status"], one["reason"]))
    return found


def test_self_tainting_driver_is_not_ready_before_its_device_taint_rule_exists(own_control_plane):
    """The API server refuses the rule at first, so that the operator reports before the rule exists."""
    site = Site(own_control_plane, "default")
    kubectl = site.cluster.kubectl
    site.publish(site.node("n1"))
    with running(install(site.cluster), *FLAGS):
        refuse = [{"op": "replace", "path": "/spec/validations/0/expression", "value": "false"}]
        policy = "validatingadmissionpolicy/sharing-affinity-operator-rules"
        kubectl("patch", policy, "--type=json", "-p", json.dumps(refuse))
        since = site.cluster.request("GET", DRIVERS)["metadata"]["resourceVersion"]
        site.declare(SUBNET)
        eventually("a first report", lambda: conditions(site)["Ready"])
        install(site.cluster)
        eventually("the rule to settle", lambda: rule(site) and is_ready(site))
        *before, last = ready_in_each_version(site, since)
    assert ({status for status, _ in before}, last) == ({"False"}, ("True", "PoolsReady"))
