"""dranet, unchanged, on real kubelets. It has no shareable devices, and hides a NIC while a pod has it.

The tests share a cluster of their own, because a gang needs feature gates.
"""

import json

import pytest
from harness.control_plane.history import History
from harness.control_plane.operator import RECORD, install, running
from harness.dranet import profile
from harness.dranet.driver import DRIVER, start_dranet
from harness.dranet.tenant import Tenant, adopt, aligned, nics
from harness.nodes.scene import SETTLE

from e2e.cluster import wait_for
from e2e.product import NIC_DRIVER, Product
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED
from sharing_affinity.api.stored.marks import GUARD

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

#: The MTU of each NIC. The first one does not match the first mock device, and 1400 matches none.
LINKS = (
    {f"nic-a{number}": mtu for number, mtu in enumerate((1500, 9000, 9000, *[1400] * 5))},
    {f"nic-b{number}": 1500 for number in range(8)},
)
twenty_runs = pytest.mark.parametrize(
    "run", [0, *(pytest.param(run, marks=pytest.mark.long) for run in range(1, 21))]
)


@pytest.fixture(scope="module")
def drivers(two_nodes_with_groups):
    """dranet on both nodes, the mock driver on the first one, and an operator."""
    cluster = two_nodes_with_groups
    with Product(cluster) as product, running(install(cluster), SETTLE, "--cool-down=2", "--log-level=info"):
        product.install("driver-nic")
        product.driver(cluster.nodes()[0], f"--profile={profile.__file__}", SETTLE)
        yield start_dranet(cluster, *LINKS)


@pytest.fixture
def tenant(two_nodes_with_groups, drivers, namespace):
    for driver in drivers:
        driver.until_published()
    tenant = Tenant(two_nodes_with_groups, namespace)
    yield tenant
    tenant.leave()
    assert tenant.failed_prepares() == []


def by_the_operator(tenant, pod):
    return RECORD in tenant.claim(pod)["metadata"].get("annotations", {})


def reason(tenant, pod):
    conditions = tenant.pods()[pod]["status"]["conditions"]
    return "".join(one["message"] for one in conditions if one["type"] == CLAIMS_ALLOCATED)


def states(tenant):
    """The state of each NIC as the operator sees it. Its watch of slices can lag behind that of pods."""
    views = tenant.get("/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools")["items"]
    ours = (view["status"] for view in views if view["spec"]["driver"] == DRIVER)
    return {device["name"]: device["state"] for status in ours for device in status.get("devices", ())}


def holders(tenant):
    """The pods that hold each NIC, as `locks` lists them."""
    pools = json.loads(tenant.ask("locks", "-o", "json"))["pools"]
    return {
        device["device"]: [holder["claim"].partition("-")[0] for holder in device["holders"]]
        for pool in pools
        for device in pool["devices"]
        if pool["driver"] == DRIVER and device["holders"]
    }


def test_adoption_under_a_running_pod(tenant):
    """This test comes first, because the others leave dranet adopted."""
    tenant.start("old", nics("nic-a1"))
    tenant.start("both", aligned("a"))
    assert (tenant.links("old"), by_the_operator(tenant, "old")) == (["nic-a1"], False)
    (before,) = tenant.pods()["old"]["status"]["containerStatuses"]
    wait_for("a claim for both drivers is refused", lambda: DRIVER in reason(tenant, "both"))

    adopt(tenant.cluster)

    assert (tenant.links("both"), by_the_operator(tenant, "both")) == (["nic-a2"], True)
    assert holders(tenant) == {"nic-a1": ["old"], "nic-a2": ["both"]}
    assert tenant.links("old") == ["nic-a1"]
    (after,) = tenant.pods()["old"]["status"]["containerStatuses"]
    assert after["containerID"] == before["containerID"]


def test_one_claim_gets_a_shared_device_and_a_matching_nic(tenant, drivers):
    def devices(pod):
        return (*tenant.place(pod), *tenant.links(pod))

    adopt(tenant.cluster)
    tenant.start("first", aligned("a", "eth1"))
    assert tenant.place("first") == ("eth1", "a")
    (taken,) = tenant.links("first")
    assert LINKS[0][taken] == 9000
    (free,) = {"nic-a1", "nic-a2"} - {taken}
    tenant.start("second", aligned("b"))
    assert devices("second") == ("eth2", "b", "nic-a0")

    # The free NIC matches only the device that is locked to the other subnet.
    tenant.start("third", aligned("b"))
    tenant.waits("third")
    tenant.start("fourth", aligned("a"))
    assert devices("fourth") == ("eth1", "a", free)

    tenant.delete("second")
    assert devices("third") == ("eth2", "b", "nic-a0")

    def both_have_reported():
        # dranet gives its write three seconds, and does not repeat it.
        late = "deadline" in drivers[0].process.log.read_text()
        entries = tenant.claim("first")["status"]["devices"]
        names = {entry["driver"]: entry["networkData"]["interfaceName"] for entry in entries}
        return late or names == {NIC_DRIVER: "eth1", DRIVER: taken}

    wait_for("both drivers have their status in the claim", both_have_reported)


def kill(driver):
    """The kubelet would delete the slices after half a minute."""
    driver.process.kill()
    driver.delete_slices()


def stop(driver):
    assert driver.process.stop(120) == 0
    wait_for("the kubelet deletes the slices", lambda: not driver.slices())


@pytest.mark.parametrize("end", [kill, pytest.param(stop, marks=pytest.mark.long)])
def test_a_restart_of_the_driver_loses_no_holder(tenant, drivers, end):
    adopt(tenant.cluster)
    tenant.start("holder", nics("nic-a0"))
    assert tenant.links("holder") == ["nic-a0"]
    wait_for("the operator lists the free NIC", lambda: "nic-a1" in states(tenant))

    end(drivers[0])
    try:
        wait_for("the operator has lost the free NIC", lambda: "nic-a1" not in states(tenant))
        tenant.start("joiner", nics("nic-a0", "nic-a1"))
        tenant.start("heir", nics("nic-a0"))
        tenant.waits("joiner")
    finally:
        drivers[0].start()

    assert (tenant.links("joiner"), tenant.links("holder")) == (["nic-a1"], ["nic-a0"])
    assert holders(tenant) == {"nic-a0": ["holder"], "nic-a1": ["joiner"]}
    tenant.delete("holder")
    assert tenant.links("heir") == ["nic-a0"]


def test_a_pod_waits_while_all_nics_are_withdrawn(tenant, drivers):
    adopt(tenant.cluster)
    pods = {"stays": drivers[0].links, "leaves": drivers[1].links}
    for name, links in pods.items():
        tenant.start(name, nics(*links, count=len(links)))
    for driver in drivers:
        driver.until_published(*driver.links)
    wait_for("the operator knows", lambda: list(states(tenant).values()) == ["Unknown"] * 16)

    tenant.start("waiter", nics())

    told = f"driver {DRIVER} no longer publishes 16 device(s) in use"
    wait_for("an Event", lambda: told in str(tenant.get(f"/api/v1/namespaces/{tenant.namespace}/events")))
    assert told in " ".join(tenant.ask("explain", "pod", "waiter", "-n", tenant.namespace).split())
    assert holders(tenant) == {link: [name] for name, links in pods.items() for link in links}
    (capacity,) = json.loads(tenant.ask("capacity", "--driver", DRIVER, "-o", "json"))["drivers"]
    assert [(one["category"], one["cause"]) for one in capacity["waiting"]] == [("shortage", "WITHDRAWN")]
    assert capacity["unusable"] == {"Withdrawn": 16}
    assert "2 of 2 pools are usable; 16 device(s) are in use, but no longer published" in " ".join(
        tenant.ask("doctor", "--driver", DRIVER).split()
    )

    tenant.delete("leaves")
    assert tenant.links("waiter")[0] in pods["leaves"]


def start_guarded(tenant, *pods):
    """Start pods whose claims need the guard.

    dranet refuses a claim with two entries in `reservedFor`, and the kubelet tries again only after a minute.
    The pods need their token volume: without it, the kubelet can ask for a claim before it is authorized to.
    """

    def all_run():
        found = tenant.pods()
        return all(found[pod["metadata"]["name"]]["status"]["phase"] == "Running" for pod in pods)

    def consumers():
        """The UIDs in `reservedFor`, for each version of each claim."""
        versions = {}
        for *_, claim in list(history.events):
            uids = [entry["uid"] for entry in claim["status"].get("reservedFor", ())]
            versions.setdefault(claim["metadata"]["ownerReferences"][0]["uid"], []).append(uids)
        return [(uid, versions[uid]) for uid in created]

    with History(tenant.cluster.kubeconfig, tenant.namespace) as history:
        created = [tenant.create(pod)["metadata"]["uid"] for pod in pods]
        wait_for("the pods run", lambda: all_run() or tenant.failed_prepares(), pause=0.5)
        assert tenant.failed_prepares() == []
        wait_for("the history is complete", lambda: all([uid] in seen for uid, seen in consumers()))
    # A slow kubelet would hide a guard that stays too long.
    for _, seen in consumers():
        assert [GUARD] in seen
        assert max(map(len, seen)) == 1


@twenty_runs
def test_a_preemptor_starts_without_a_failed_prepare(tenant, run):
    """The other node has room but no such NIC, so kube-scheduler would clear a claim without the guard."""
    adopt(tenant.cluster)
    victim = tenant.prepare("victim", nics("nic-a0"))
    victim["metadata"]["labels"] = {"role": "victim"}
    tenant.create(victim)
    tenant.links("victim")
    term = {"labelSelector": {"matchLabels": {"role": "victim"}}, "topologyKey": "kubernetes.io/hostname"}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    spec = {"priorityClassName": "system-cluster-critical", "affinity": apart}

    start_guarded(tenant, tenant.prepare("urgent", nics("nic-a1"), **spec))

    assert (tenant.links("urgent"), list(tenant.pods())) == (["nic-a1"], ["urgent"])


@twenty_runs
def test_a_gang_of_16_starts_without_a_failed_prepare(tenant, drivers, run):
    adopt(tenant.cluster)
    group = {"metadata": {"name": "gang"}, "spec": {"schedulingPolicy": {"gang": {"minCount": 16}}}}
    groups = f"/apis/scheduling.k8s.io/v1beta1/namespaces/{tenant.namespace}/podgroups"
    tenant.cluster.request("POST", groups, group)
    spec = {"schedulingGroup": {"podGroupName": "gang"}}

    start_guarded(tenant, *(tenant.prepare(f"member-{number}", nics(), **spec) for number in range(16)))

    for driver in drivers:  # all NICs have moved into pods
        driver.until_published(*driver.links)
