"""An operator that is down shows in the commands, and in the tables of kubectl."""

import json
import re

import pytest
import yaml
from harness.builders import objects as o
from harness.control_plane.operator import ROOT, SUBNET, command, eventually, running

from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.runtime.reporting import live_status

DOWN = "warning: no operator leads"


def cell(cluster, kind, column, *which):
    header, row = cluster.kubectl("get", kind, *which).splitlines()
    return row[header.index(column) :].partition(" ")[0]


def test_commands_and_kubectl_tables_show_that_the_operator_is_down(kubeconfig, site, tmp_path):
    cluster, admin = site.cluster, site.cluster.kubeconfig
    site.publish(node := site.node("n1"))
    (file := tmp_path / "driver.json").write_text(json.dumps(o.affinity_driver([SUBNET], site.driver)))
    questions = [
        (site.caller("viewer", role="sharing-affinity-view"), "locks"),
        (
            site.caller("drainer", role="sharing-affinity-drain"),
            "drain",
            "device",
            f"{node}/eth1",
            "--dry-run",
        ),
        (admin, "extractors", "status", "--driver", site.driver),
        (admin, "preflight", "-f", file),
        (admin, "capacity"),
        (admin, "simulate", "--cluster", "-f", file),
    ]

    def warnings(*flags):
        answers = [command(*question, *flags) for question in questions]
        assert all(done.returncode in (0, 1) and done.stdout for done in answers), answers
        return [done.stderr.count(DOWN) for done in answers]

    with running(kubeconfig, "--fence-settle=0"):
        site.declare(SUBNET)
        ours = f"--field-selector=spec.driver={site.driver}"
        eventually("the view", lambda: cluster.kubectl("get", "sap", ours))
        for shown in (("sad", "HEARTBEAT", site.driver), ("sap", "UPDATED", ours), ("sas", "UPDATED", ours)):
            eventually(shown[0], lambda shown=shown: re.fullmatch(r"\d+[sm].*", cell(cluster, *shown)))
        assert warnings() == [0] * len(questions)
    assert warnings() == [1] * len(questions)
    assert DOWN not in command(admin, "locks", "--lease=").stderr

    for name in "ab":
        (tmp_path / f"{name}.json").write_text(json.dumps({"subnet": name}))
    settings = ("-f", tmp_path / "a.json", tmp_path / "b.json")
    assert command(admin, "verify", "--driver=absent.example.com", *settings).stderr.startswith(DOWN)

    site.run("pod")
    tenant = site.caller("tenant", role="edit", within=site.namespace)
    answer = " ".join(command(tenant, "explain", "pod", "pod").stdout.split())
    assert answer.startswith(
        f"pod {site.namespace}/pod: Unanswered: the operator has not answered for this pod"
    )
    assert "What to do: - if this lasts a minute, the operator may be down" in answer


@pytest.mark.parametrize("plural", ["sharingaffinitydrivers", "sharingaffinitynodegroups"])
async def test_heartbeat_patch_changes_no_other_status_field(plural, site):
    """The status of the definition is copied to another group, so that other tests keep theirs."""
    cluster, group = site.cluster, f"{site.tag}.example.com"
    definition = yaml.safe_load((ROOT / f"crds/sharingaffinity.dev_{plural}.yaml").read_text())
    names, (version,) = definition["spec"]["names"], definition["spec"]["versions"]
    definition["metadata"] = {"name": f"copies.{group}"}
    definition["spec"] |= {"group": group, "names": {"kind": names["kind"], "plural": "copies"}}
    status = version["schema"]["openAPIV3Schema"]["properties"]["status"]
    version["schema"]["openAPIV3Schema"] = {"type": "object", "properties": {"status": status}}
    site.create_cluster("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    cluster.kubectl("wait", "--for=condition=Established", f"crd/copies.{group}")
    kind = Kind(names["kind"], f"{group}/{version['name']}", "copies")
    body = {"apiVersion": kind.group_version, "kind": kind.kind, "metadata": {"name": "a"}}
    uid = cluster.request("POST", kind.path, body)["metadata"]["uid"]
    ready = {"conditions": [{"type": "Ready", "status": "True", "reason": "Active", "message": ""}]}
    now = 0.0

    def stored():
        return cluster.request("GET", kind.item("", "a"))

    async with Client(Login(cluster.kubeconfig)) as client:
        live = live_status.LiveStatus(client, kind, lambda: now, lambda: now)
        await live.write("a", uid, ready)
        old = stored()
        assert list(old["status"]) == ["conditions", "lastHeartbeatTime", "observedGeneration"]
        now += live_status.HEARTBEAT - 1
        assert live.is_shown(ready)

        for now, stamp in ((600.0, "1970-01-01T00:10:00Z"), (660.0, "1970-01-01T00:11:00Z")):  # noqa: B007
            assert not live.is_shown(ready)
            await live.write("a", uid, ready)
            assert live.is_shown(ready)
            assert stored()["status"] == old["status"] | {"lastHeartbeatTime": stamp}
        assert stored()["metadata"]["generation"] == old["metadata"]["generation"]
        assert cell(cluster, f"copies.{group}", "HEARTBEAT").endswith("y")
