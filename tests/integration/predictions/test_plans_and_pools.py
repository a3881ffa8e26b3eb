"""Answers that were wrong on a real cluster: a plan for another holder's CPU, and withdrawn devices."""

import json

from harness.control_plane.adopted import is_ready
from harness.control_plane.operator import SUBNET, command, eventually

from sharing_affinity.api.reasons import PREEMPTION

FLAGS = ("--fence-settle=0", "--cool-down=1s", "--lock-preemption=close")


def cpu(amount):
    resources = {"requests": {"cpu": amount}, "claims": [{"name": "c0"}]}
    return {"containers": [{"name": "main", "image": "none", "resources": resources}]}


def test_preemption_closes_the_device_of_the_pod_whose_cpu_the_preemptor_needs(operator, site):
    site.publish(site.node("n1", allocatable={"cpu": "8"}))
    for pod, subnet, amount in (("small", "a", "100m"), ("large", "b", "6")):
        site.run(pod, subnet, **cpu(amount))
        site.until_bound(pod)
    before = operator.metric("closings_total")
    site.run("waiter", "c", **cpu("4"))
    stored = eventually("the plan", lambda: site.condition_of("waiter", PREEMPTION), process=operator)
    needed = site.allocation("large")
    assert json.loads(stored["message"])["devices"] == [[site.driver, *needed]]
    site.delete_pod("large")
    site.until_bound("waiter")
    assert (site.allocation("waiter"), operator.metric("closings_total")) == (needed, before + 1)


def test_operator_still_handles_a_driver_that_withdraws_its_only_device(operator, site):
    def publish(*devices):
        site.publish(node, devices, extractors=None, fenced=False)

    def said(*words):
        return command(site.cluster.kubeconfig, *words, "--driver", site.driver).stdout

    node = site.node("n1")
    publish("eth1")
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site))
    site.run("holder", "a")
    site.until_bound("holder")
    publish()
    site.run("waiter", "b")
    eventually(
        "the Event", lambda: "no longer publishes 1 device(s)" in str(site.events("waiter")), process=operator
    )
    assert site.locks(site.cluster.kubeconfig)[f"{node}/eth1"][2] == ["holder"]
    assert "1 of 1 pools are usable" in said("doctor")
    (driver,) = json.loads(said("capacity", "-o", "json"))["drivers"]
    assert [(entry["category"], entry["cause"]) for entry in driver["waiting"]] == [("shortage", "WITHDRAWN")]
    site.delete_pod("holder")
    publish("eth1")
    site.until_bound("waiter")
