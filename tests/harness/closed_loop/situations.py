"""Small clusters for the tests of repacking. Each node has one device with four slots."""

from harness.closed_loop import predictions
from harness.closed_loop.watched import WatchedCluster
from harness.closed_loop.workloads import ONE_DEVICE, Ask, Want

WEB, WAITER = Ask("web", (Want("a"),)), Ask("waiter", (Want("w"),))
ANCHOR = WEB._replace(app="anchor", zone="b", controller="")


def spread(web=WEB, replicas=6, mode="off", most=0, **options):
    """Each of three nodes has two replicas."""
    cluster = WatchedCluster(ONE_DEVICE, mode, most, **options)
    cluster.on_plan = predictions.of_lock_plan
    for zone in "aba":
        cluster.add_node(zone)
    start(cluster, web, replicas)
    return cluster


def pair(*replicas, mode="off", **traits):
    """The first of two nodes has a workload for each of ``replicas``. The second has a pod that stays."""
    cluster = WatchedCluster(ONE_DEVICE, mode)
    cluster.add_node("a")
    for app, count in zip(("web", "www"), replicas or [1], strict=False):
        start(cluster, WEB._replace(app=app, **traits), count)
    cluster.add_node("b")
    start(cluster, ANCHOR)
    return cluster


def start(cluster, ask, replicas=1):
    pods = cluster.deploy(ask, replicas)
    cluster.run()
    return pods


def done(cluster, deed):
    return [entry[1] for entry in cluster.log if entry[0] == deed]


def outcome(cluster):
    """The number of moves, and the workloads that wait in the end."""
    cluster.come_to_rest()
    return len(done(cluster, "move")), sorted(cluster.asks_of[pod].app for pod in cluster.waiting())


def reopened(cluster):
    return [message for reason, _, message in cluster.events if reason == "DeviceReopened"]
