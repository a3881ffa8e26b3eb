"""What people see of a closed device in a real cluster, and of an operator that may not evict."""

import json
import subprocess
import sys
import threading
from contextlib import contextmanager

import jsonschema
import pytest
import yaml
from compatibility import schemas
from harness.control_plane import operator
from harness.control_plane.operator import ROOT, Site, eventually

from sharing_affinity.api.reasons import PREEMPTION

pytestmark = pytest.mark.integration

RIGHT = ROOT / "manifests/components/lock-eviction/right.yaml"


@pytest.fixture
def site(control_plane, namespace):
    made = Site(control_plane, namespace)
    made.create_cluster(
        "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": made.tag}, "value": 10}
    )
    yield made
    made.close()
    operator.install(control_plane)  # takes the right to evict away


def read(kubeconfig, command, *argv):
    done = operator.command(kubeconfig, command, *argv, "-o", "json")
    assert done.stdout, done.stderr
    content = json.loads(done.stdout)
    jsonschema.validate(content, schemas.closed(command))
    return content


@contextmanager
def watching(kubeconfig, pool):
    """Collect the pod for which the pool's device is closed, from each table of ``locks --watch``."""
    argv = ["locks", "--watch", "--pool", pool, "-o", "json", "--kubeconfig", str(kubeconfig)]
    waiters = []

    def collect():
        for line in watch.stdout:
            waiters.append(json.loads(line)["pools"][0]["devices"][0].get("closedFor"))

    with subprocess.Popen([sys.executable, "-m", "sharing_affinity", *argv], stdout=subprocess.PIPE) as watch:
        reader = threading.Thread(target=collect)
        reader.start()
        try:
            eventually("the first table", lambda: waiters)
            yield waiters
        finally:
            watch.terminate()
            reader.join()


def test_commands_pool_status_and_metrics_show_a_closed_device(site, tmp_path):
    cluster, node = site.cluster, site.node("n1")
    account, admin = operator.install(cluster), cluster.kubeconfig
    viewer = site.caller("viewer", role="sharing-affinity-view")
    urgent, low = ({"namespace": site.namespace, "name": name} for name in ("urgent", "low"))
    site.publish(node, devices=("eth1",))
    flags = ("--lock-preemption=evict", "--eviction-deadline=1h", "--fence-settle=0")
    with operator.running(account, *flags) as process:
        eventually("the warning", lambda: process.said("missing permission: create pods/eviction"))
        site.run("low", "a")
        site.until_bound("low")
        assert "it may not: create pods/eviction" in operator.command(admin, "doctor").stdout

        site.claim("urgent", "b")
        spec = {
            "priorityClassName": site.tag,
            "containers": [{"name": "main", "image": "none"}],
            "resourceClaims": [{"name": "nic", "resourceClaimName": "urgent"}],
        }
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": urgent, "spec": spec}
        (tmp_path / "pod.yaml").write_text(yaml.safe_dump(pod))
        foreseen = read(admin, "simulate", "--cluster", "-f", str(tmp_path / "pod.yaml"))
        (plan,) = (one["plan"] for one in foreseen["pods"] if one["namespace"] == site.namespace)
        assert (plan["node"], plan["holders"], plan["victims"]) == (node, 1, [low])

        with watching(viewer, node) as waiters:
            cluster.apply(pod)
            eventually("the plan", lambda: site.condition_of("urgent", PREEMPTION), process=process)
            eventually("the watch to show it", lambda: waiters == [None, urgent])
            site.run("late", "a")
            assert read(viewer, "explain", "pod", "urgent", "-n", site.namespace)["plan"] == plan
            text = operator.command(viewer, "explain", "pod", "late", "-n", site.namespace).stdout
            assert f"(pod {site.namespace}/urgent waits for it)" in text
            assert "Locked,Closed" in operator.command(viewer, "locks", "--pool", node).stdout
            eventually("the view", lambda: site.table()[f"{node}/eth1"]["closed"])
            head, row = cluster.kubectl(
                "get", "sap", "-owide", f"--field-selector=spec.pool={node}"
            ).splitlines()
            assert row[head.index("CLOSED") :].split()[:5] == ["1", "eth1", "subnet=a", "(1,", "closed)"]
            assert process.metric("closed_devices") == 1
            eventually("a failed eviction", lambda: process.metric("evictions_total", "failed"))

            site.delete_pod("late")  # it would be the next to close the device
            cluster.kubectl("patch", "clusterrole", operator.ACCOUNT, "--type=json", f"--patch-file={RIGHT}")
            site.until_bound("urgent")
            eventually("the watch to show the open device", lambda: waiters[-1] is None)
        eventually("the operator to notice", lambda: process.said("the permission to evict was granted"))
