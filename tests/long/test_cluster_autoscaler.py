"""An adopted driver beside a stand-in for Cluster Autoscaler. A node has 4 devices of 4 slots."""

from contextlib import ExitStack

import pytest
import yaml
from harness.control_plane.operator import MERGE, SUBNET, command, install, running
from harness.scaling.cluster_autoscaler import NODE_GROUP, STATUS, AutoscaledFleet
from harness.scaling.fleet import allow_placeholders
from harness.scaling.machines import Machine, Machines

from e2e.demo import POOLS
from sharing_affinity.api.sharing.placeholders import BLOCK


@pytest.fixture(scope="module")
def restart(control_plane_with_apps):
    """Runs an operator. The function replaces it with a new process."""
    kubeconfig = install(control_plane_with_apps)
    allow_placeholders(control_plane_with_apps)
    control_plane_with_apps.apply(STATUS)
    with ExitStack() as operator:

        def replace():
            operator.close()
            operator.enter_context(running(kubeconfig, "--fence-settle=1", "--log-level=info"))

        replace()
        yield replace


@pytest.fixture
def fleet(control_plane_with_apps, restart):
    with Machines(control_plane_with_apps, label=NODE_GROUP).playing() as machines:
        made = AutoscaledFleet(machines, Machine(boot=0.2, driver=0.3, devices=4, fence="none"))
        yield made
        print(made.report())
        made.end()
        made.until("no pod", lambda: not made.pods())
        made.cluster.kubectl("delete", "sang,nodes", "--all")


def five_settings_on_two_nodes(fleet):
    for subnets in "abcd", "e":
        fleet.add_node()
        fleet.run(subnets)
        fleet.until_running()


def stays_at(fleet, nodes):
    def is_steady():
        fleet.scale_up()
        fleet.scale_down()
        return len(fleet.nodes()) == nodes

    fleet.stays_through_two_plans(f"{nodes} node(s)", is_steady)


def shrinks_to(fleet, nodes):
    fleet.until(f"{nodes} node(s)", lambda: fleet.scale_down() or len(fleet.nodes()) == nodes)
    fleet.until_running()


def explained(fleet):
    (pod,) = fleet.until("a pending pod", fleet.waiting)
    fleet.until("its claim", lambda: fleet.waiting()[0]["status"]["resourceClaimStatuses"])
    done = command(fleet.cluster.kubeconfig, "explain", "pod", pod["metadata"]["name"], "-n", fleet.name)
    print(done.stdout, done.stderr)
    return " ".join(done.stdout.split())


def test_preflight_warns_and_with_its_node_group_no_pod_is_stranded(fleet, tmp_path):
    fleet.add_node()
    fleet.run("a")
    fleet.until_running()
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    driver = {**kind, "metadata": {"name": fleet.site.driver}, "spec": {"sharingAffinity": [SUBNET]}}
    (file := tmp_path / "driver.yaml").write_text(yaml.safe_dump(driver))
    warned = command(fleet.cluster.kubeconfig, "preflight", "-f", file)
    print(warned.stdout, warned.stderr)
    assert warned.returncode == 0
    assert "adds no node" in " ".join(warned.stdout.split())
    fleet.cluster.apply(yaml.safe_load(warned.stdout.partition("\n---\n")[2]))
    fleet.until("a ready group", lambda: fleet.condition("Ready") == ("True", "Active"))
    passed = command(fleet.cluster.kubeconfig, "preflight", "-f", file)
    assert passed.returncode == 0, passed.stdout
    assert "adds no node" not in " ".join(passed.stdout.split())

    fleet.adopt()
    fleet.cluster.kubectl("wait", "--for=condition=Ready", "--timeout=120s", "-f", str(file))
    fleet.run("bcd")
    fleet.until_running()
    fleet.add_node()
    fleet.run("e")
    fleet.until_served()
    stays_at(fleet, 2)
    assert (len(fleet.running()), fleet.evictions) == (5, 0)


def test_without_a_node_group_nodes_with_locks_stay_and_explain_says_how_to_get_more(fleet):
    fleet.adopt()
    five_settings_on_two_nodes(fleet)
    fleet.until("both nodes to be kept", lambda: fleet.kept_nodes() == fleet.nodes())
    stays_at(fleet, 2)
    assert (len(fleet.running()), fleet.evictions) == (5, 0)
    fleet.run("fghi")
    fleet.until_running(8)
    assert f"no node group has DeviceClass {fleet.site.device_class}" in explained(fleet)
    fleet.declare()
    fleet.until("the request", lambda: fleet.status()["askedNodes"])
    assert f"node group {fleet.name} has requested 1 node(s)" in explained(fleet)
    fleet.scale_up()
    fleet.until_served()


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_a_little_used_node_stays_until_its_setting_has_a_device_elsewhere(fleet, policy):
    fleet.adopt(allocationPolicy=policy)
    fleet.declare(consolidate=True)
    five_settings_on_two_nodes(fleet)
    fleet.until_served()
    stays_at(fleet, 2)
    assert fleet.evictions == 0
    fleet.end("a")
    shrinks_to(fleet, 1)
    stays_at(fleet, 1)
    assert (fleet.created, fleet.evictions) == (2, 1)


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_pods_of_one_setting_end_on_one_node_also_with_a_new_leader(fleet, restart, policy):
    fleet.adopt(allocationPolicy=policy)
    fleet.declare()
    fleet.run("a", 40)
    fleet.scale_up()
    fleet.until_served()
    cost = {"metadata": {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "9"}}}
    for name in {pod["spec"]["nodeName"]: pod["metadata"]["name"] for pod in fleet.running()}.values():
        fleet.cluster.request("PATCH", fleet.site.path("pod", name), cost, content_type=MERGE)
    stays_at(fleet, 3)
    fleet.run("a", 3)
    fleet.until_served()
    stays_at(fleet, 3)

    fleet.declare(consolidate=True)
    fleet.until("a spare node", lambda: fleet.pods(BLOCK) and len(fleet.kept()) == 2)
    restart()
    shrinks_to(fleet, 2)
    shrinks_to(fleet, 1)
    fleet.until_served()
    stays_at(fleet, 1)
    assert (fleet.created, len(fleet.running())) == (3, 3)


def test_a_node_with_local_storage_stays_and_the_next_one_gets_its_turn(fleet, restart):
    fleet.adopt(allocationPolicy="Spread")
    first = fleet.add_node()
    fleet.run("a", volumes=[{"name": "cache", "emptyDir": {}}])
    fleet.until_running()
    second = fleet.add_node()
    fleet.cluster.kubectl("cordon", first)
    fleet.run("b")
    fleet.until_running()
    fleet.cluster.kubectl("uncordon", first)
    assert fleet.used() == {first, second}
    fleet.declare(consolidate=True)
    fleet.until("the first turn", lambda: fleet.status().get("releasedNode") == first)
    stays_at(fleet, 2)
    restart()  # ends the turn, which lasts an hour
    fleet.until("the second turn", lambda: fleet.status().get("releasedNode") == second)
    shrinks_to(fleet, 1)
    fleet.until("no released node", lambda: "releasedNode" not in fleet.status())
    assert (fleet.nodes(), fleet.evictions) == ({first}, 1)


def test_with_spread_empty_nodes_are_used_and_none_goes_and_comes(fleet):
    fleet.adopt(allocationPolicy="Spread")
    fleet.declare(consolidate=True)
    for _ in range(3):
        fleet.add_node()
    fleet.until("the devices", lambda: len(fleet.cluster.request("GET", POOLS)["items"]) == 3)
    fleet.run("a", 3)
    fleet.until_running()
    assert len(fleet.used()) == 3
    fleet.add_node()
    fleet.until("one node", lambda: fleet.scale_up() or fleet.scale_down() or len(fleet.nodes()) == 1)
    fleet.until_served()
    stays_at(fleet, 1)
    assert (fleet.created, fleet.asked) == (4, 0)
