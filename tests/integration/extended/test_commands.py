"""What ``preflight``, ``doctor`` and ``simulate --cluster`` tell an administrator about the conversion."""

import json
import re

import pytest
import yaml
from harness.builders.apps import workload
from harness.cli.commands import Cli
from harness.control_plane import extended as x
from harness.control_plane.extended import Resource
from harness.control_plane.operator import RBAC, SUBNET, eventually


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def test_from_a_stock_class_to_a_clean_preflight(site, kubeconfig, cli):
    admin = ("--kubeconfig", str(site.caller("admin", role="sharing-affinity-admin")), "-o", "json")
    site.publish(site.node("n1"), extractors=None, fenced=False)
    nic = Resource(site, subnet="a", labelled=False)
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    driver = cli.file({**kind, "metadata": {"name": site.driver}, "spec": {"sharingAffinity": [SUBNET]}})

    def wrong(*argv, checks=("conversion", "workloads")):
        code, out, _ = cli.run(*argv, *admin)
        found = [
            one for one in json.loads(out)["findings"] if one["verdict"] != "ok" and one["check"] in checks
        ]
        untried = [one for one in found if "no dry run has tried" in one["found"]]  # the role creates no pod
        assert not (untried and "nothing stands against" in out)
        found = [one for one in found if one not in untried]
        assert argv[0] == "doctor" or code == bool(found)
        return [one["found"] for one in found]

    assert wrong("preflight", "-f", driver) == []
    nic.run("old")
    site.until_bound("old")
    (found,) = wrong("preflight", "-f", driver)
    assert f"pod {site.namespace}/old: the pod requests extended resource {nic.name}" in found

    quota = {"hard": {f"requests.{nic.name}": "1"}, "scopes": ["Terminating"]}
    quotas = f"/api/v1/namespaces/{site.namespace}/resourcequotas"
    site.cluster.request("POST", quotas, {"metadata": {"name": "batch"}, "spec": quota})
    labelled = site.cluster.kubectl(
        "label", "deviceclass", nic.device_class, f"{x.LABEL}=convert", "--dry-run=client", "-o", "yaml"
    )
    before = wrong("preflight", "-f", cli.file(yaml.safe_load(labelled), name="class.yaml"))
    assert ["no policy converts pods" in before[0], "batch has scopes" in before[1]] == [True, True]
    nic.change(metadata={"labels": x.CONVERT})
    assert wrong("doctor") == before

    def simulated(*pods):
        _, out, err = cli.run(
            "simulate", "--cluster", "-n", site.namespace, "-f", cli.file(*pods, name="p.yaml"), *admin
        )
        pods = [pod for pod in json.loads(out)["pods"] if pod["namespace"] == site.namespace]
        return {pod["name"]: pod["message"] for pod in pods}, "no policy that converts" in err

    messages, is_warned = simulated(nic.pod("new"))
    assert ("no resource claims" in messages["new"], is_warned) == (True, True)
    site.cluster.request("DELETE", f"{quotas}/batch")
    with x.turned_on(site.cluster):
        eventually("the conversion", lambda: x.converts(site.cluster, nic.device_class))
        assert wrong("preflight", "-f", driver) == wrong("doctor") == []
        messages, is_warned = simulated(nic.pod("new"))
        assert ("kube-scheduler allocates the pod's claims" in messages["new"], is_warned) == (True, False)


def test_preflight_names_workloads_without_pods(site, cli):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    nic = Resource(site, subnet="a", labelled=False)
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    driver = cli.file({**kind, "metadata": {"name": site.driver}, "spec": {"sharingAffinity": [SUBNET]}})
    pod = {"containers": [x.container({nic.name: "1"})], "resourceClaims": []}
    job = workload("Job", "nightly", "", pod)
    schedule = {"schedule": "@yearly", "jobTemplate": {"spec": job["spec"]}}
    idle = {**job, "kind": "CronJob", "spec": schedule}, workload("Deployment", "web", "", pod, replicas=0)

    def create(raw):
        site.cluster.kubectl("create", "-n", site.namespace, "-f", "-", stdin=json.dumps(raw))

    def preflight(caller):
        code, out, _ = cli.run("preflight", "-f", driver, "--kubeconfig", str(caller), "-o", "json")
        found = [one for one in json.loads(out)["findings"] if one["check"] == "workloads"]
        assert ("cannot read cronjobs.batch" in out) == (caller != admin)
        return code, [(one["verdict"], re.split("[:;]", one["found"])[0]) for one in found]

    admin = site.caller("admin", role="sharing-affinity-admin")
    rules = site.cluster.request("GET", f"{RBAC}/clusterroles/sharing-affinity-admin")["rules"]
    limited = site.caller("limited", rules=[rule for rule in rules if "cronjobs" not in rule["resources"]])
    unlisted = ("unknown", "not all was checked")
    assert preflight(admin) == (0, [("ok", "no workload would wait")])

    create(idle[0])
    assert preflight(limited) == (3, [unlisted, ("ok", "of those that were read, none would wait")])
    create(idle[1])
    cron_job, deployment = (("wrong", f"{r['kind']} {site.namespace}/{r['metadata']['name']}") for r in idle)
    assert preflight(admin) == (1, [cron_job, deployment])
    assert preflight(limited) == (1, [unlisted, deployment])

    with x.turned_on(site.cluster):
        x.label(site.cluster, nic.device_class, site.namespace)
        assert preflight(admin) == (0, [("ok", "no workload would wait")])


def test_preflight_refuses_a_conversion_that_takes_the_device_plugin_from_an_idle_workload(site, cli):
    nic = Resource(site, subnet="a", labelled=False)
    offered = json.dumps({"status": {field: {nic.name: "4"} for field in ("capacity", "allocatable")}})
    site.cluster.kubectl("patch", "node", site.node("plugin"), "--subresource=status", "-p", offered)
    pod = {"containers": [x.container({nic.name: "1"})], "resourceClaims": []}
    idle = json.dumps(workload("Deployment", "web", "", pod, replicas=0))
    site.cluster.kubectl("create", "-n", site.namespace, "-f", "-", stdin=idle)
    file = cli.file(nic.stored() | {"metadata": {"name": nic.device_class, "labels": x.CONVERT}})

    _, out, _ = cli.run("preflight", "-f", file, "--kubeconfig", str(site.cluster.kubeconfig), "-o", "json")

    (found,) = (one for one in json.loads(out)["findings"] if "device plugin" in one["found"])
    assert (found["verdict"], found["found"].endswith(f"{site.namespace}/web")) == ("wrong", True)
