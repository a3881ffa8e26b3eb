"""`explain` names the devices of a placed pod, and its setting."""

from harness.builders import objects as o
from harness.builders.apps import template, workload

CLUSTER = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice()]


def running(name, claim, *devices, **result):
    return [
        o.allocated(claim, *devices, **result),
        o.pod(name, nodeName="node-a", status={"phase": "Running"}),
    ]


def places(answer):
    return [(one["claim"], one["device"], one["setting"]) for one in answer["devices"]]


def test_explain_shows_the_device_and_setting_of_a_running_pod(cli):
    file = cli.file(*CLUSTER, *running("web", o.claim("web", "A"), "eth2"))
    assert places(cli.answer("explain", "pod", "web", "-f", file)) == [("web", "eth2", {"subnet": "A"})]
    rows = [line.split() for line in cli.run("explain", "pod", "web", "-f", file)[1].splitlines()]
    assert ["nic", "node-a/eth2", o.DRIVER, "subnet=A"] in rows


def test_explain_leaves_the_namespace_out_of_the_device_setting(cli):
    driver = o.affinity_driver([], shareWithin="Namespace")
    new = o.claim("new", "A"), o.pod("new")
    file = cli.file(*CLUSTER, driver, *running("web", o.claim("web", "A"), "eth2"), *new)
    for name in ("web", "new"):
        assert places(cli.answer("explain", "pod", name, "-f", file)) == [(name, "eth2", {"subnet": "A"})]


def test_explain_shows_no_setting_for_a_device_without_sharing_affinity(cli):
    ordinary = o.node(), o.device_class(), o.device_slice([o.device(fence=False)])
    file = cli.file(*ordinary, *running("web", o.claim("web", "A"), "eth1"))
    assert places(cli.answer("explain", "pod", "web", "-f", file)) == [("web", "eth1", {})]


def test_explain_counts_the_pods_of_a_workload_on_each_device(cli):
    nodes = [raw for number in range(12) for raw in o.equipped(f"n{number:02}", "eth1")]
    claim = template("nic", o.claim("x", "A", requests=[o.request(slots="8")])["spec"])
    file = cli.file(o.device_class(), *nodes, claim, workload("Deployment", "web", "nic", replicas=24))
    (group,) = cli.answer("explain", "deployment/web", "-f", file)["groups"]
    assert all([device["pool"] for device in pod["devices"]] == [pod["node"]] for pod in group["pods"])
    for form, count in (("table", 10), ("wide", 12)):
        out = cli.run("explain", "deployment/web", "-f", file, "-o", form)[1]
        rows = [line.split() for line in out.splitlines() if "subnet=A" in line]
        assert rows == [["nic", f"n{number:02}/eth1", o.DRIVER, "2", "subnet=A"] for number in range(count)]
        assert ("and 2 more; -o wide lists all" in out) is (form == "table")
