"""Upgrade from 0.5.0 and roll back, while pods from before a `podLabel` hold the devices."""

import json
from contextlib import ExitStack

import pytest
from harness.control_plane.adopted import conditions
from harness.control_plane.operator import command, eventually
from harness.control_plane.version_changes import APPLY, ROLL_BACK, UPGRADE, Installation

from e2e import revisions
from e2e.product import ROOT

pytestmark = pytest.mark.long

LABEL = "example.com/tier"


@pytest.mark.parametrize(
    ("install", "roll_back"), [(APPLY, APPLY), (UPGRADE, ROLL_BACK)], ids=["kubectl", "helm"]
)
def test_only_the_locks_that_preflight_names_change(own_control_plane, tmp_path, install, roll_back):
    cluster, old = own_control_plane, revisions.extract("2f432aa1", tmp_path)

    def start(name, tier):
        site.run(name, None, labels={LABEL: tier} if tier else {})
        site.until_bound(name)
        return site.allocation(name)[1]

    def until_shown(*tiers):
        wanted = [{"tier": tier} for tier in tiers]
        eventually(f"{tiers}", lambda: [row[1] for _, row in sorted(site.shown_locks().items())] == wanted)

    with ExitStack() as operators:
        installation = Installation(cluster, operators)
        installation.change_to(old, install)
        site = installation.site("team")
        site.publish(site.node("n1"), [f"gpu{n}" for n in range(4)], slots=2, extractors=None, fenced=False)
        assert [start(f"old{n}", tier) for n, tier in enumerate("aaab")] == ["gpu0", "gpu0", "gpu1", "gpu1"]
        site.declare({"name": "tier", "podLabel": LABEL, "default": "none"})
        cluster.kubectl("wait", "--for=condition=Ready", f"sad/{site.driver}", "--timeout=60s")
        assert (start("read", "b"), start("absent", "")) == ("gpu2", "gpu3")
        cluster.kubectl("label", "-n", "team", "pods", "read", "absent", f"{LABEL}=c", "--overwrite")
        until_shown("none", "none", "b", "none")
        findings = json.loads(command(cluster.kubeconfig, "preflight", "-o", "json").stdout)["findings"]
        assert [one["found"].partition("/")[2] for one in findings if one["check"] == "locks"] == [
            "gpu0 from tier=none to tier=a",
            "gpu1 from tier=none to tier=(several), which no new pod can join",
        ]

        installation.change_to(ROOT, install)
        until_shown("a", "(several)", "b", "none")
        site.delete_pod("old0")
        assert (start("replacement", "a"), start("plain", "")) == ("gpu0", "gpu3")
        eventually("the condition", lambda: conditions(site)["PodsSeparated"]["message"].startswith("2 of 4"))

        installation.change_to(old, roll_back)
        until_shown("(several)", "none", "b", "none")
        assert start("rolled-back", "b") == "gpu2"
        eventually("the condition to go", lambda: "PodsSeparated" not in conditions(site))
