"""The KEP's playbook for changing extractors under running workloads, by commands.

Driver, operator, scheduler and API server are real; the operator allocates, so every claim has its record.
"""

from __future__ import annotations

import io
import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from compatibility import schemas
from harness.control_plane.operator import MERGE, Process, Site, eventually
from harness.driver.nic import (
    METADATA,
    RunningDriver,
    allocate,
    complete,
    driver_options,
    pool_objects,
    running,
)

from affinity_driver.profiles import ProfileOptions
from e2e.cluster import wait_for
from e2e.product import ROOT
from sharing_affinity import cli

pytestmark = pytest.mark.integration

OLD = 'has(object.subnetID) ? object.subnetID : ""'
SUBNET = 'has(object.subnet) ? object.subnet : ""'
BOTH = 'has(object.subnet) ? object.subnet : has(object.subnetID) ? object.subnetID : ""'
PKEY = 'has(object.pkey) ? object.pkey : ""'
SCHEMA = schemas.closed("extractors")
FLAGS = ("--fence-settle", "1")
V1 = "nic.sharingaffinity.dev/v1"
V1BETA1 = "nic.sharingaffinity.dev/v1beta1"


class Rollout:
    """The command under test, and what it works on."""

    def __init__(self, site: Site, operator: Process, folder: Path, kubeconfig: Path) -> None:
        self.site, self.process, self.folder, self.kubeconfig = site, operator, folder, kubeconfig

    def run(self, *arguments: str, code: int = 0) -> str:
        """Run ``sharing-affinity extractors ARGUMENTS`` and return its output."""
        place = [f"--driver={self.site.driver}", f"--kubeconfig={self.kubeconfig}"]
        out, err = io.StringIO(), io.StringIO()
        with redirect_stdout(out), redirect_stderr(err):
            got = cli.main(["extractors", *arguments, *place])
        assert got == code, out.getvalue() + err.getvalue()
        return out.getvalue()

    def file(self, **extractors: str) -> str:
        return self.file_of([{"name": name, "expression": text} for name, text in extractors.items()])

    def file_of(self, entries: list[dict[str, Any]]) -> str:
        path = self.folder / "extractors.yaml"
        path.write_text(yaml.safe_dump({"sharingAffinity": entries}))
        return str(path)

    def place(self, name: str, **config: Any) -> tuple[str, str]:
        """A pod with a claim for these settings, and where it was put."""
        version = V1BETA1 if "subnetID" in config else V1
        self.site.claim(name, config={"apiVersion": version, "kind": "NICConfig", **config})
        self.site.pod(name)
        found = eventually(f"{name} placed", lambda: self.site.allocation(name), process=self.process)
        eventually(f"{name} bound", lambda: self.site.node_of(name), process=self.process)
        place: tuple[str, str] = found
        return place

    def drain(self, *names: str) -> None:
        for name in names:
            self.site.delete_pod(name)
            self.site.delete_claim(name)

    def extractors(self, node: str) -> list[dict[str, Any]]:
        items = pool_objects(self.site.cluster, node, self.site.driver)[1]
        return [extractor for item in items for extractor in item["spec"]["sharingAffinity"]]

    def published(self, node: str) -> dict[str, str]:
        return {extractor["name"]: extractor["expression"] for extractor in self.extractors(node)}

    def until_joined(self, node: str) -> None:
        """Wait until the operator uses the extractors that a pool publishes now, and the driver and the
        operator have written their conditions."""

        def probe() -> bool:
            item = pool_objects(self.site.cluster, node, self.site.driver)[1][0]
            true = {one["type"]: one for one in item["status"]["conditions"] if one["status"] == "True"}
            current = true["Joined"]["observedGeneration"] == item["metadata"]["generation"]
            return current and "Published" in true

        eventually(f"{node} joined", probe, process=self.process)

    def becomes(self, node: str, device: str, state: str) -> None:
        """Wait for a device's state in the operator's view, which follows a little later."""
        row = f"{node}/{device}"

        def probe() -> bool:
            return bool(self.site.table().get(row, {}).get("state") == state)

        eventually(f"{row} {state}", probe, process=self.process)


@pytest.fixture
def rollout(site: Site, operator: Process, tmp_path: Path) -> Rollout:
    """As somebody with the ClusterRole that ships for administrators."""
    return Rollout(site, operator, tmp_path, site.caller("somebody", role="sharing-affinity-admin"))


@pytest.fixture
def nodes(site: Site) -> tuple[str, str]:
    return site.node("n1"), site.node("n2")


@pytest.fixture
def drivers(site: Site, nodes: tuple[str, str]) -> Iterator[tuple[RunningDriver, RunningDriver]]:
    """The NIC driver on both nodes, one device each, under this test's name."""
    with tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as folder:
        options = [
            driver_options(
                Path(folder) / node[:2], node, driver=site.driver, profile_options=ProfileOptions(devices=1)
            )
            for node in nodes
        ]
        kubeconfig = site.cluster.kubeconfig
        # One after the other: the first pod goes to the node whose fence has settled first.
        with running(options[0], kubeconfig) as one:
            wait_for("the first pool", complete(site.cluster, nodes[0], site.driver))
            with running(options[1], kubeconfig) as two:
                wait_for("the second pool", complete(site.cluster, nodes[1], site.driver))
                yield one, two
        for node in nodes:
            for item in pool_objects(site.cluster, node, site.driver)[1]:
                site.cluster.request("DELETE", f"{METADATA}/{item['metadata']['name']}")


def test_keys_can_be_added_changed_and_retired_without_breaking_running_pods(
    rollout: Rollout, nodes: tuple[str, str], drivers: tuple[RunningDriver, RunningDriver]
) -> None:
    one, two = nodes
    # A driver of the old schema: one key, one form. Nobody holds anything, so it goes everywhere at once.
    rollout.run("apply", "-f", rollout.file(subnet=OLD), "--wait=120")
    assert rollout.published(one) == rollout.published(two) == {"subnet": OLD}
    first, _ = rollout.place("old-1", subnetID="a")
    assert first == one

    # The new form alone would orphan the holder: refused. Both forms, guarded: nothing changes.
    told = rollout.run("plan", "-f", rollout.file(subnet=SUBNET), code=1)
    assert f"{rollout.site.namespace}/old-1, request nic: yields no value for subnet" in told
    assert "read both places with an expression" in told
    rollout.run("apply", "-f", rollout.file(subnet=BOTH), "--wait=120")
    rollout.becomes(one, "eth1", "Locked")
    # A migrated workload shares the device with one that is not.
    assert rollout.place("new-1", subnet="a")[0] == one

    # A further key: the idle pool takes it, the one in use is held back and goes on as it was.
    added = rollout.file(subnet=BOTH, pkey=PKEY)
    told = rollout.run("apply", "-f", added, code=1)
    assert f"pool {one}: skipped: devices in use would take no new claims: adds pkey" in told
    assert "old-1" in told
    assert "new-1" in told
    wait_for("the idle pool carries it", lambda: rollout.published(two).keys() == {"subnet", "pkey"})
    assert rollout.published(one).keys() == {"subnet"}
    rollout.until_joined(two)
    assert rollout.place("keyed", subnet="b", pkey="p")[0] == two
    assert rollout.place("new-2", subnet="a")[0] == one

    # Drained, it follows; the old form can be retired with its last user.
    rollout.drain("old-1", "new-1", "new-2")
    rollout.run("apply", "-f", added, "--wait=120")
    rollout.run("apply", "-f", rollout.file(subnet=SUBNET, pkey=PKEY), "--wait=120")
    assert rollout.published(one) == {"subnet": SUBNET, "pkey": PKEY}

    # Retiring a key waits for those who were allocated with it.
    told = rollout.run("apply", "--retire=pkey", code=1)
    assert "was allocated with pkey=p, subnet=b and would yield subnet=b" in told
    # The backstop judges by what is published too: another pkey on that device is refused at prepare.
    site, kubelet = rollout.site, drivers[1].kubelet
    keyed = site.get_claim("keyed")
    assert kubelet.prepare(keyed)[keyed["metadata"]["uid"]].error == ""
    config = {"apiVersion": V1, "kind": "NICConfig", "subnet": "b", "pkey": "q"}
    foreign = allocate(site.cluster, site.claim("foreign", config=config), two, driver=site.driver)
    told = kubelet.prepare(foreign)[foreign["metadata"]["uid"]].error
    assert "in use with another pkey by 1 prepared claim" in told
    site.delete_claim("foreign")
    kubelet.unprepare(keyed)
    rollout.drain("keyed")
    rollout.run("apply", "--retire=pkey", "--wait=120")
    assert rollout.published(one) == rollout.published(two) == {"subnet": SUBNET}
    rollout.run("apply", "--retire=subnet", code=2)
    rollout.run("apply", "--retire=pkey")  # once more: nothing to do


def test_idle_only_skips_a_pool_in_use_and_force_changes_it(
    rollout: Rollout, nodes: tuple[str, str], drivers: tuple[RunningDriver, RunningDriver]
) -> None:
    used, idle = nodes
    before = rollout.published(used)
    assert rollout.place("holder", subnet="a")[0] == used
    assert before != {"subnet": BOTH}
    rollout.run("apply", "-f", rollout.file(subnet=BOTH), "--idle-only", code=1)
    wait_for("the idle pool carries it", lambda: rollout.published(idle) == {"subnet": BOTH})
    assert rollout.published(used) == before
    rollout.until_joined(idle)

    rollout.run("apply", "-f", rollout.file(subnet=BOTH, pkey=PKEY), "--force", "--wait=120")
    assert rollout.published(used) == {"subnet": BOTH, "pkey": PKEY}
    rollout.becomes(used, "eth1", "Unreconstructable")


def test_new_driver_version_replaces_the_extractors_except_in_a_held_pool(
    rollout: Rollout, nodes: tuple[str, str], drivers: tuple[RunningDriver, RunningDriver]
) -> None:
    node, other = nodes
    before = rollout.published(node)
    rollout.until_joined(node)  # hold gives up if a condition is written between its read and its write
    rollout.run("hold", f"--pool={node}")
    assert rollout.place("held", subnet="a")[0] == node
    for driver in drivers:
        driver.restart(profile="harness.driver.strict_nic")
    # The new version has a further key. Where it is held the pool stays as it was, and prepares too.
    wait_for("the new version's keys", lambda: rollout.published(other).keys() == {*before, "vlan"})
    assert rollout.published(node) == before
    claim = rollout.site.get_claim("held")
    assert drivers[0].kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
    told = rollout.run("status", "-o", "json")
    jsonschema.validate(json.loads(told), SCHEMA)
    assert {pool["pool"]: pool["rolledOut"] for pool in json.loads(told)["pools"]} == {
        node: "held",
        other: "",
    }
    # Drained: the new version's own extractors are rolled out, and the annotation goes with the roll-out.
    drivers[0].kubelet.unprepare(claim)
    rollout.drain("held")
    printed = rollout.folder / "pool.yaml"
    command = ["slices", "--profile=harness.driver.strict_nic", f"--driver-name={rollout.site.driver}"]
    printed.write_text(
        subprocess.check_output(
            [sys.executable, "-m", "affinity_driver", *command], text=True, cwd=ROOT / "tests"
        )
    )
    rollout.run("apply", "-f", str(printed), "--wait=120")
    assert rollout.extractors(node) == rollout.extractors(other)
    wait_for("no roll-out is left", lambda: not _annotated(rollout.site, node))


def test_existing_devices_become_managed_while_claims_hold_them(
    rollout: Rollout, nodes: tuple[str, str]
) -> None:
    """The legacy migration, and back: a stock pool in use gets extractors, and loses them again."""
    site, node = rollout.site, nodes[0]
    cordon = {"spec": {"unschedulable": True}}
    site.cluster.request("PATCH", f"/api/v1/nodes/{nodes[1]}", cordon, content_type=MERGE)
    with tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as folder:
        options = driver_options(
            Path(folder), node, driver=site.driver, profile_options=ProfileOptions(devices=3)
        )
        with running(options, site.cluster.kubeconfig) as driver:
            driver.restart(affinity=False)
            wait_for("an open pool", lambda: not rollout.published(node))
            # kube-scheduler fills eth1 with whoever comes.
            for name, config in (("a-1", {"subnet": "a"}), ("a-2", {"subnet": "a"}), ("odd", {"mtu": 1500})):
                assert rollout.place(name, **config) == (node, "eth1")
            told = rollout.run("plan", "-f", rollout.file(subnet=SUBNET), code=1)
            assert "/odd, request nic: yields no value for subnet" in told
            assert "Unmanaged" in told
            plan = json.loads(rollout.run("plan", "-f", rollout.file(subnet=SUBNET), "-o", "json", code=1))
            jsonschema.validate(plan, SCHEMA)
            assert [pool["breaks"] for pool in plan["pools"]] == [True]
            rollout.drain("odd")
            odd = f"{site.path('claim')}?fieldSelector=metadata.name=odd"
            wait_for("its claim to go", lambda: not site.cluster.request("GET", odd)["items"])
            rollout.run("plan", "--retire=subnet", "--pool=nowhere", code=2)
            assert "Locked subnet=a" in rollout.run("plan", "-f", rollout.file(subnet=SUBNET))
            driver.restart(affinity=True)
            wait_for("a managed pool", complete(site.cluster, node, site.driver))
            # Nobody was evicted; the same subnet joins, another one goes elsewhere.
            assert rollout.place("a-3", subnet="a") == (node, "eth1")
            assert rollout.place("b-1", subnet="b") == (node, "eth2")
            # Downgrade: fence and metadata go together, and kube-scheduler shares freely again.
            driver.restart(affinity=False)
            wait_for("an open pool again", lambda: not rollout.published(node))
            eventually("the operator to let go", lambda: not site.table(), process=rollout.process)
            assert rollout.place("c-1", subnet="c") == (node, "eth1")
            # Managed again: eth1 has holders of two subnets and is closed until one kind is gone.
            driver.restart(affinity=True)
            rollout.becomes(node, "eth1", "Unreconstructable")
            assert rollout.place("a-4", subnet="b") == (node, "eth2")
            rollout.drain("c-1")
            rollout.becomes(node, "eth1", "Locked")
        for item in pool_objects(site.cluster, node, site.driver)[1]:
            site.cluster.request("DELETE", f"{METADATA}/{item['metadata']['name']}")


def _annotated(site: Site, node: str) -> bool:
    metadata = pool_objects(site.cluster, node, site.driver)[1]
    return any("sharingaffinity.dev/extractors" in (i["metadata"].get("annotations") or {}) for i in metadata)
