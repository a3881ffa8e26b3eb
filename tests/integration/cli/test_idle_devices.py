"""On a real control plane, `Spread` keeps devices idle only for a reason, and ``locks`` names it."""

import pytest
from harness.control_plane.operator import SUBNET, command, eventually

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle", "0")


def last_line(site, kubeconfig=None):
    done = command(kubeconfig or site.cluster.kubeconfig, "locks", "--driver", site.driver)
    assert done.returncode == 0, done.stderr
    return " ".join(done.stdout.split()).rpartition(" shared. ")[2]


def start(site, *names, **spec):
    for name in names:
        site.run(name, **spec)
        site.until_bound(name)
    return [site.allocation(name)[1] for name in names]


def test_locks_says_whether_an_idle_device_is_beyond_the_limit_or_pods_share_needlessly(site, operator):
    site.declare(allocationPolicy="Spread", maxExtraDevices=1)
    site.publish(site.node("n1"), ["gpu0", "gpu1", "gpu2", "gpu3"], extractors=[SUBNET])
    assert start(site, "a", "b", "c") == ["gpu0", "gpu1", "gpu0"]
    assert last_line(site) == "2 stay clean for other values (maxExtraDevices: 1)."
    viewer = site.caller("viewer", role="sharing-affinity-view")  # may not list nodes
    assert last_line(site, viewer) == "Some pods share a device, although another is clean."
    site.delete_pod("b")
    eventually(
        "a third idle device",
        lambda: last_line(site) == "Some pods share a device, although another is clean.",
    )


def test_a_pod_that_waits_for_a_whole_node_gets_it_when_the_jobs_have_ended(site, operator):
    site.declare(allocationPolicy="Spread")
    site.publish(site.node("n1"), ["gpu0", "gpu1", "gpu2", "gpu3"], extractors=None)
    start(site, "job", restartPolicy="Never")
    spec = site.claim_spec("a", slots=16)
    spec["devices"]["requests"][0]["exactly"]["count"] = 4
    site.add_claim("train", spec)
    site.pod("train")
    eventually("the refusal", lambda: site.condition_of("train"))
    assert start(site, "second", restartPolicy="Never") == ["gpu0"]
    assert last_line(site) == f"3 stay clean for pending pod {site.namespace}/train."
    for name in ("job", "second"):
        site.delete_pod(name)
    site.until_bound("train")
