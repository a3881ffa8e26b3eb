"""A pod above a size limit gets an Event, and one that already runs keeps its device."""

import pytest
from harness.control_plane.operator import command, eventually

pytestmark = pytest.mark.integration

FLAGS = ("--fence-settle=0",)


def test_the_event_names_the_limit_and_preflight_the_workload(operator, site):
    site.publish(node := site.node("n1"), ["eth1", "eth2"])
    spec = site.claim_spec("a")
    texts = [f"device.driver != '{number}{'x' * 9000}'" for number in range(8)]
    spec["devices"]["requests"][0]["exactly"]["selectors"] = [{"cel": {"expression": one}} for one in texts]
    site.add_claim("big", spec)
    site.pod("big")
    (event,) = eventually("the Event", lambda: site.events("big", "SharingAffinityUnsupported")[:1])
    assert "claim big has 72,160 characters in different selectors" in event["note"]
    assert "the limit for one pod is 65,536" in event["note"]
    site.run("plain", "b")
    site.until_bound("plain")
    assert site.allocation("plain")[0] == node
    said = " ".join(command(site.cluster.kubeconfig, "preflight").stdout.split())
    assert f"Pod {site.namespace}/big: claim big has 72,160 characters" in said
