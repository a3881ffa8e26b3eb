"""Extractors that fail on claims, on a real control plane: a canary node with a broken one, beside a good
node."""

from collections.abc import Callable
from pathlib import Path

import pytest
from harness.control_plane.operator import SUBNET, Site, eventually, running

pytestmark = pytest.mark.integration

BROKEN = {"name": "subnet", "expression": "object.subnets[0]"}
HEALTHY = "ExtractorsHealthy"


def canary(site: Site) -> tuple[str, str]:
    """The canary sorts first, so that it would be tried first."""
    nodes = site.node("a-canary"), site.node("good")
    site.publish(nodes[0], extractors=[BROKEN])
    site.publish(nodes[1])
    return nodes


def is_(site: Site, node: str, *condition: str) -> Callable[[], bool]:
    return lambda: site.condition(node).get(HEALTHY) == condition


def column(site: Site) -> dict[str, str]:
    """The column EXTRACTORS of ``kubectl get sas``, by pool."""
    header, *rows = site.cluster.kubectl("get", "sas").splitlines()
    start = header.index("EXTRACTORS")
    return {row.split()[2]: row[start:].split()[0] for row in rows if site.driver in row}


def test_a_failing_extractor_stops_pods_until_corrected_and_shows_on_its_slice(
    kubeconfig: Path, site: Site
) -> None:
    with running(kubeconfig, "--fence-settle", "0.2") as process:
        broken, good = canary(site)
        site.run("one", "private-value")
        note = eventually("the reason", lambda: site.events("one", "SharingAffinitySliceError"))[0]["note"]
        assert broken in note
        eventually("the condition", is_(site, broken, "False", "EvaluationFailed"))
        eventually("the condition", is_(site, good, "True", "Healthy"))
        assert column(site) == {broken: "EvaluationFailed", good: "Healthy"}
        eventually("the metric", lambda: process.metric("failing_slices") == 1)
        assert "private-value" not in str(conditions(site))

        site.publish(broken)
        eventually("the pod to be bound", lambda: site.node_of("one"))
        eventually("the condition", is_(site, broken, "True", "Healthy"))
        eventually("the metric", lambda: process.metric("failing_slices") == 0)


def test_pool_with_a_failing_extractor_is_withheld_and_still_reported_after_a_restart(
    kubeconfig: Path, site: Site
) -> None:
    flags = ("--fence-settle", "0.2", "--extractor-errors", "withhold")
    with running(kubeconfig, *flags):
        broken, good = canary(site)
        for name, subnet in (("one", "a"), ("two", "b")):
            site.run(name, subnet)
            eventually("the pod to be bound", lambda name=name: site.node_of(name))  # type: ignore[misc]
            assert site.allocation(name) is not None
            assert site.node_of(name) == good
        eventually("the condition", is_(site, broken, "False", "EvaluationFailed"))
        site.run("three", "c")
        note = eventually("the reason", lambda: site.events("three", "FailedAffinityAllocation"))[0]["note"]
        assert "extractor of sharing affinity key subnet fails on the claim (runtime)" in note
        site.delete_pod("three")
        eventually("the good pool's conditions", lambda: site.condition(good)["Joined"][0] == "True")
        before = conditions(site)

    with running(kubeconfig, *flags) as process:
        # The claims on the good node tell nothing about the canary's extractors.
        eventually("the metric", lambda: process.metric("failing_slices") == 1)
        site.publish(site.node("new"))
        eventually("new conditions", lambda: len(conditions(site)) > len(before))
        assert [one for one in conditions(site) if one in before] == before

        site.publish(broken, extractors=[SUBNET])
        site.run("four", "c")
        eventually("the pod to be bound", lambda: site.node_of("four"))
        eventually("the condition", is_(site, broken, "True", "Healthy"))


def conditions(site: Site) -> list[dict[str, object]]:
    path = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices"
    items = [i for i in site.cluster.request("GET", path)["items"] if i["spec"]["driver"] == site.driver]
    return [c for item in items for c in (item.get("status") or {}).get("conditions") or ()]
