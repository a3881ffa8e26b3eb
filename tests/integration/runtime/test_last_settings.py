"""The last settings of devices outlast the operator's process, and allocation does not depend on them."""

import json
import threading

import pytest
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import MERGE, SUBNET, command, eventually, running

from sharing_affinity.kube.kinds import METADATA, POOL_VIEWS
from sharing_affinity.runtime.reporting.views import view_name

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.usefixtures("starting_pods")]

FLAGS = ("--fence-settle=0",)
DEVICES = ("eth1", "eth2", "eth3")


class Pool:
    """Three NICs that keep their setting. Without a last setting, a pod gets the first clean one."""

    def __init__(self, site):
        self.site, self.node = site, site.node("n1")
        self.view = POOL_VIEWS.item("", view_name(site.driver, self.node))
        self.publish()

    def publish(self, extractor=SUBNET, skipped=0):
        self.site._generation += skipped
        self.site.publish(self.node, DEVICES, extractors=[extractor], keeps_setting=True)

    def start(self, name, subnet):
        """Run a pod, and return its device."""
        self.site.run(name, subnet)
        self.site.until_bound(name)
        return self.site.allocation(name)[1]

    def end(self, *names):
        for name in names:
            self.site.delete_pod(name)
        eventually("the release", lambda: not any(map(self.site.allocation, names)))
        for name in names:  # a new leader would count the device of its record as held
            self.site.delete_claim(name)

    def shown(self, field="lastSetting"):
        rows = self.site.table().values()
        return {row["name"]: row[field]["subnet"] for row in rows if field in row}

    def warm_up(self):
        """Leave eth1, eth2 and eth3 clean, with the subnets a, b and c."""
        assert tuple(self.start(f"old-{subnet}", subnet) for subnet in "abc") == DEVICES
        self.end("old-a", "old-b", "old-c")
        eventually("the last settings", lambda: self.shown() == dict(zip(DEVICES, "abc", strict=True)))

    def stored(self):
        return self.site.cluster.request("GET", self.view)


@pytest.fixture
def pool(kubeconfig, site):
    return Pool(site)


@pytest.fixture
def proxy(control_plane):
    with FaultProxy(control_plane.kubeconfig) as started:
        yield started


@pytest.fixture
def proxied(proxy, kubeconfig, tmp_path):
    return proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")


def starts(operator, warm, cold):
    def counted():
        return [operator.metric("device_starts_total", f'start="{one}"') for one in ("warm", "cold")]

    eventually("the starts to be counted", lambda: sum(counted()) >= warm + cold)
    assert counted() == [warm, cold]


def test_last_device_settings_survive_an_operator_restart_and_a_failover(
    pool, site, kubeconfig, proxy, proxied
):
    with running(kubeconfig, *FLAGS) as first:
        pool.warm_up()
        starts(first, warm=0, cold=3)
    site.run("waiting", "c")
    with running(proxied, *FLAGS) as second:
        site.until_bound("waiting")
        assert site.allocation("waiting")[1] == "eth3"
        starts(second, warm=1, cold=0)
        eventually("the lock", lambda: pool.shown("lock") == {"eth3": "c"})
        assert pool.shown() == {"eth1": "a", "eth2": "b"}
        assert sum(method == "GET" and POOL_VIEWS.path in path for _, method, path, _ in proxy.log) == 1

        # This leader never shows the release, and the standby sees neither of the three pods.
        proxy.add(Rule(method="PATCH", path=POOL_VIEWS.plural, answer=(503, "ServiceUnavailable")))
        pool.end("waiting")
        with running(kubeconfig, *FLAGS, wait=False) as standby:
            eventually("the standby to be ready", lambda: standby.get("/readyz")[0] == 200)
            assert pool.shown("lock") == {"eth3": "c"}
            second.stop()
            assert [pool.start(f"new-{subnet}", subnet) for subnet in "cb"] == ["eth3", "eth2"]
            starts(standby, warm=2, cold=0)
    assert "subnet=" not in json.dumps(site.events())


def test_commands_use_last_device_settings_only_if_the_user_may_list_pools(pool, site, kubeconfig, tmp_path):
    with running(kubeconfig, *FLAGS):
        pool.warm_up()
    site.run("waiting", "c")
    admin = site.caller("admin", role="sharing-affinity-admin")
    rules = site.cluster.request(
        "GET", "/apis/rbac.authorization.k8s.io/v1/clusterroles/sharing-affinity-admin"
    )
    limited = site.caller(
        "limited", rules=[r for r in rules["rules"] if POOL_VIEWS.plural not in r["resources"]]
    )
    tenant = site.caller("tenant", role="sharing-affinity-view", within=site.namespace)
    empty = tmp_path / "empty.yaml"
    empty.write_text(json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "none"}}))

    for caller, device, known in ((admin, "eth3", True), (limited, "eth1", False)):
        locks = command(caller, "locks", "-o", "json")
        explained, simulated = (
            command(caller, *argv, "-n", site.namespace, "-o", "json")
            for argv in (["explain", "pod", "waiting"], ["simulate", "--cluster", "-f", empty])
        )
        for done in (locks, simulated):
            assert done.returncode == 0, done.stderr
            assert ('"lastSetting"' in done.stdout) is known
        for done in (locks, explained, simulated):
            assert ("cannot list SharingAffinityPools" not in done.stderr) is known
        assert json.loads(explained.stdout)["devices"][0]["device"] == device
        assert json.loads(simulated.stdout)["starts"] == {"warm": int(known), "cold": int(not known)}
    dump = tmp_path / "dump.yaml"
    kinds = "nodes,deviceclasses,resourceslices,sas,sap,pods,resourceclaims"
    dump.write_text(site.cluster.kubectl("get", kinds, "--all-namespaces", "-o", "yaml"))
    from_dump = command(admin, "explain", "pod", "waiting", "-n", site.namespace, "-f", dump, "-o", "json")
    assert json.loads(from_dump.stdout)["devices"][0]["device"] == "eth3"
    told = command(tenant, "explain", "pod", "waiting", "-n", site.namespace, "-o", "wide")
    assert "waiting" in told.stdout
    assert "subnet=" not in told.stdout
    assert "SharingAffinityPool" not in told.stderr


def test_last_device_setting_is_ignored_if_its_entry_is_damaged_or_the_extractors_changed(
    pool, site, kubeconfig
):
    with running(kubeconfig, *FLAGS):
        pool.warm_up()
    status = pool.stored()["status"]
    status["devices"][1]["lastSetting"] = {"subnet": ""}
    status["devices"].append({"name": "eth9", "state": "Clean", "lastSetting": {"subnet": "b"}})
    site.cluster.request("PATCH", f"{pool.view}/status", {"status": status}, content_type=MERGE)
    with running(kubeconfig, *FLAGS) as operator:
        pool.start("b", "b")
        starts(operator, warm=0, cold=1)
        pool.end("b")
        assert pool.shown()["eth3"] == "c"
    pool.publish({**SUBNET, "expression": "object.subnet"})
    with running(kubeconfig, *FLAGS) as operator:
        assert pool.start("c", "c") == "eth1"
        starts(operator, warm=0, cold=1)
        eventually("no last setting of the old extractor", lambda: "eth3" not in pool.shown())


@pytest.mark.long
def test_allocation_continues_while_sharing_affinity_pools_cannot_be_listed(pool, kubeconfig, proxy, proxied):
    with running(kubeconfig, *FLAGS):
        pool.warm_up()
    held = threading.Event()
    proxy.add(Rule(method="GET", path=POOL_VIEWS.plural, held=held))
    with running(proxied, *FLAGS) as operator:
        assert pool.start("b", "b") == "eth1"
        assert operator.said("allocating without the hints") == 1
        held.set()
        eventually("the lock", lambda: pool.shown("lock") == {"eth1": "b"})
        assert pool.shown() == {"eth2": "b", "eth3": "c"}
        assert pool.start("c", "c") == "eth3"


@pytest.mark.long
def test_pool_that_is_incomplete_during_a_restart_keeps_its_last_device_settings(pool, site, kubeconfig):
    (spec,) = (
        one["spec"]
        for one in site.cluster.request("GET", METADATA.path)["items"]
        if one["spec"]["driver"] == site.driver
    )
    spec["pool"]["generation"] += 1
    early = {"apiVersion": METADATA.group_version, "kind": METADATA.kind, "spec": spec}
    with running(kubeconfig, *FLAGS):
        pool.warm_up()
        site.create_cluster(METADATA.path, {**early, "metadata": {"name": f"early-{site.tag}"}})
        eventually("the view", lambda: pool.stored()["status"]["conditions"][0]["reason"] == "Incomplete")
    with running(kubeconfig, *FLAGS):
        site.run("c", "c")
        pool.publish(skipped=1)
        site.until_bound("c")
        assert site.allocation("c")[1] == "eth3"
