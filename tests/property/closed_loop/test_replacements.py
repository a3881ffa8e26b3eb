"""Namespaces at their lock limit lose nodes and devices. Their replicas return, and the limit holds."""

from random import Random

import pytest
from harness.builders import objects as o
from harness.closed_loop import workloads
from harness.closed_loop.cluster import TICK
from harness.closed_loop.judge import Held, Scene
from harness.closed_loop.restarting import Restarting
from harness.closed_loop.troubles import Troubled
from harness.closed_loop.workloads import Ask, Tenancy, Want
from harness.plugins.sizes import first

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.engine.reports.capacity import limit_uses

TEAMS = ("default", "blue")


def running(cluster, ask):
    return [
        pod
        for pod, own in cluster.asks_of.items()
        if own == ask and cluster.node_of(pod) and pod not in cluster.ends_at
    ]


def evict_within_budgets(cluster, services, pods):
    """Evict a pod only while its workload has all replicas, as a PodDisruptionBudget does."""
    for _ in range(60):
        for ask, replicas in services.items():
            if len(up := running(cluster, ask)) == replicas and (left := sorted(pods.intersection(up))):
                pods.remove(left[0])
                cluster.delete(left[0])
        if not pods:
            return
        cluster.wait(TICK)
    raise AssertionError(f"the drain does not end: {pods}")


def drain_node(cluster, services, node):
    cluster.show({**cluster.objects["Node", "", node], "spec": {"unschedulable": True}})
    cluster.wait(TICK)
    evict_within_budgets(cluster, services, cluster.scene().holders(node, cluster.machine.units))


def drain_device(cluster, services, node):
    device = min(device for there, device in cluster.scene().locked() if there == node)
    cordon = cordon_of(DeviceName(o.DRIVER, node, device), "resource.k8s.io/v1")
    cluster.show({**cordon, "metadata": o.meta(cordon["metadata"]["name"])})
    cluster.wait(TICK)
    evict_within_budgets(cluster, services, cluster.scene().holders(node, [device]))


def kill(cluster, _services, node):
    cluster.kill(node)


@pytest.mark.parametrize("seed", first(3, range(40)))
def test_replicas_are_replaced_although_other_pods_wait_at_the_namespace_lock_limit(seed):
    random = Random(seed)
    tenancy = Tenancy(random.randint(1, 2), random.random() < 0.5)
    cluster = Troubled(workloads.PLAIN, random.choice(("off", "close", "evict")), 0, tenancy)
    for _ in range(6):
        cluster.add_node()
    services = {}
    for team in TEAMS:
        for number in range(tenancy.limit):
            app, grace = f"{team}{number}", random.choice((10, 45, 90))
            ask = Ask(app, (Want(app),), grace=grace, controller="Deployment", namespace=team)
            services[ask] = random.randint(2, 3)
            cluster.deploy(ask, services[ask])
            cluster.run()
    pending = {cluster.deploy(Ask(f"late{t}", (Want(t),), controller="", namespace=t))[0] for t in TEAMS}
    for _ in range(3):
        cluster.wait(TICK)
        used = {cluster.node_of(pod) for ask in services for pod in running(cluster, ask)}
        random.choice((drain_node, drain_device, kill))(cluster, services, random.choice(sorted(used)))
        cluster.wait(TICK)
        if random.random() < 0.5:
            cluster.fail_over()
        cluster.wait(120)
        assert {ask: len(running(cluster, ask)) for ask in services} == services
        assert set(cluster.waiting()) == pending
        counted = {
            use.namespace: use.devices for use in limit_uses(cluster.engine.state, o.DRIVER, cluster.now)
        }
        assert counted == {team: tenancy.limit - cluster.scene().headroom(team) for team in TEAMS}


@pytest.mark.parametrize(("exempt", "allowed"), [((), False), (("eth1",), True)])
def test_the_lock_limit_check_allows_a_further_lock_only_beside_an_exempt_device(exempt, allowed):
    def scene(**held):
        return Scene(workloads.PLAIN, {}, {}, {}, held, tenancy=Tenancy(limit=1))

    old, new = Held("a", ("eth1",), Want("x"), exempt=exempt), Held("b", ("eth1",), Want("x"))
    assert scene(old=old, new=new).keeps_limit(scene(old=old), "default") == allowed


def test_a_restart_on_a_shared_device_leaves_the_lock_limit_to_a_restart_of_higher_priority():
    cluster = Restarting(workloads.ONE_DEVICE, "off", 0, Tenancy(limit=2), repack=False)
    for zone in "aab":
        cluster.add_node(zone)
    important = Ask("db", (Want("b"),), priority=1000, grace=45, controller="StatefulSet")
    web = Ask("web", (Want("a"),), grace=0, controller="StatefulSet")
    for ask in (web._replace(app="host", namespace="blue"), important, web):
        cluster.deploy(ask._replace(zone="a"))
        cluster.run()
    cluster.delete("db-0")
    cluster.delete("web-0")
    cluster.deploy(Ask("api", (Want("c"),), priority=10))
    cluster.come_to_rest()
    assert cluster.waiting() == []
