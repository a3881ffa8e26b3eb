"""What a driver cannot put right by itself becomes an Event on its Node and a number in its metrics."""

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from harness.driver.nic import (
    DRIVER,
    SLICES,
    RunningDriver,
    driver_options,
    nic_claim,
    pool_objects,
    publish_again,
    published_taints,
    running,
    unhealthy,
)

from affinity_driver.publish.publisher import CALM_RENEWALS, CALM_SECONDS
from affinity_driver.state.prepared import Phase
from e2e import local
from e2e.cluster import PATIENCE, Cluster, wait_for
from e2e.errors import ApiError
from e2e.fixtures import CRDS
from e2e.names import fresh
from e2e.options import Options
from e2e.product import DRIVER_NAMESPACE, Product

pytestmark = pytest.mark.integration


def set_up(cluster: Cluster) -> tuple[str, Path]:
    """A node and the driver's kubeconfig for it."""
    Product(cluster).install("driver-nic")
    node = fresh("n-")
    cluster.add_node(node)
    return node, cluster.service_account_kubeconfig(DRIVER_NAMESPACE, "affinity-driver-nic", node)


def messages(cluster: Cluster, node: str, reason: str) -> list[str]:
    path = f"/api/v1/namespaces/default/events?fieldSelector=involvedObject.name={node},reason={reason}"
    return [event["message"] for event in cluster.request("GET", path)["items"]]


def node_event(cluster: Cluster, node: str, reason: str) -> str:
    return wait_for(f"event {reason} on {node}", lambda: messages(cluster, node, reason))[0]


@pytest.fixture(scope="module")
def without_consumable_capacity() -> Iterator[Cluster]:
    """A control plane whose API server silently drops what the feature gate DRAConsumableCapacity brought."""
    name = f"pytest-drop-{os.getpid()}"
    gates = "DRAConsumableCapacity=false,DRAFractionalCapacityRange=false"  # the second needs the first
    cluster = local.up(Options(name=name, nodes=0, feature_gates=gates))
    try:
        cluster.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))
        yield cluster
    finally:
        cluster.down()


def test_dropped_fields_are_reported_and_not_written_repeatedly(
    without_consumable_capacity: Cluster, root: Path
) -> None:
    cluster = without_consumable_capacity
    node, kubeconfig = set_up(cluster)
    with running(driver_options(root, node), kubeconfig) as made:
        text = node_event(cluster, node, "DroppedFields")
        assert "allowMultipleAllocations" in text
        assert "feature gate DRAConsumableCapacity seems to be off" in text
        wait_for("the condition", lambda: pool_objects(cluster, node)[1][0]["status"]["conditions"])
        publish_again(made.driver)
        before = pool_objects(cluster, node)
        publish_again(made.driver)
        assert pool_objects(cluster, node) == before
        labels = {"driver": DRIVER, "resource": "resourceslices"}
        dropped = made.driver.metrics.registry.get_sample_value(
            "affinity_driver_dropped_fields_total", labels
        )
        assert dropped is not None
        assert dropped >= 2
        _, (metadata,) = before
        (condition,) = metadata["status"]["conditions"]
        assert (condition["type"], condition["status"], condition["reason"]) == (
            "Published",
            "False",
            "DroppedFields",
        )
        assert "DRAConsumableCapacity" in condition["message"]


def test_slices_that_another_client_keeps_changing_are_written_slowly(
    control_plane: Cluster, root: Path
) -> None:
    """Each renewal costs every scheduler a look; after a few within a minute the driver takes its time."""
    node, kubeconfig = set_up(control_plane)
    with running(driver_options(root, node), kubeconfig):
        edits, began = 0, time.monotonic()
        while time.monotonic() < began + 8 or not messages(control_plane, node, "SlicesContested"):
            assert time.monotonic() < began + PATIENCE, "timed out waiting for the event"
            slices, _ = pool_objects(control_plane, node)
            if slices and "taints" in slices[0]["spec"]["devices"][0]:
                slices[0]["spec"]["devices"][0].pop("taints")
                with suppress(ApiError):
                    control_plane.request("PUT", f"{SLICES}/{slices[0]['metadata']['name']}", slices[0])
                    edits += 1
            time.sleep(0.05)
        assert "keeps changing" in node_event(control_plane, node, "SlicesContested")
        assert edits <= CALM_RENEWALS + 1 + (time.monotonic() - began) // CALM_SECONDS
    control_plane.request("DELETE", f"/api/v1/nodes/{node}")


def test_an_unreadable_checkpoint_is_reported(control_plane: Cluster, namespace: str, root: Path) -> None:
    node, kubeconfig = set_up(control_plane)
    with running(driver_options(root, node, publish=False), kubeconfig) as made:
        claim = nic_claim(control_plane, namespace, node, "A")
        assert made.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
        made.stop()
        (made.driver.directory / "checkpoint.json").write_bytes(b"\0" * 100)
        made.start_again()
        assert "was set aside" in node_event(control_plane, node, "CheckpointSetAside")
        other = nic_claim(control_plane, namespace, node, "B")
        assert "another subnet" in made.kubelet.prepare(other)[other["metadata"]["uid"]].error
    control_plane.request("DELETE", f"/api/v1/nodes/{node}")


def test_a_refused_registration_is_reported(control_plane: Cluster, root: Path) -> None:
    node, kubeconfig = set_up(control_plane)
    with running(driver_options(root, node), kubeconfig, register=False) as made:
        made.kubelet.register(accept=False)
        assert "refused" in node_event(control_plane, node, "RegistrationRefused")
    control_plane.request("DELETE", f"/api/v1/nodes/{node}")


class TestSweep:
    """Claims that nobody will ever unprepare: gone from the API server, or replaced under their name."""

    @pytest.fixture
    def nic(self, control_plane: Cluster, root: Path) -> Iterator[RunningDriver]:
        node, kubeconfig = set_up(control_plane)
        with running(driver_options(root, node, publish=False), kubeconfig) as made:
            yield made
        control_plane.request("DELETE", f"/api/v1/nodes/{node}")

    def test_prepared_claims_go_when_twice_found_gone(
        self, control_plane: Cluster, namespace: str, nic: RunningDriver
    ) -> None:
        kept, gone = (nic_claim(control_plane, namespace, nic.options.node, "A") for _ in range(2))
        nic.kubelet.prepare(kept, gone)
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        control_plane.request("DELETE", f"{path}/{gone['metadata']['name']}")
        assert nic.driver._sweeper.sweep() == []
        assert nic.driver._sweeper.sweep() == [gone["metadata"]["uid"]]
        assert set(nic.driver.state.snapshot().claims) == {kept["metadata"]["uid"]}

    def test_unfinished_claims_go_at_once(
        self, control_plane: Cluster, namespace: str, nic: RunningDriver
    ) -> None:
        claim = nic_claim(control_plane, namespace, nic.options.node, "A")
        nic.kubelet.prepare(claim)
        state = nic.driver.state.snapshot().after_reboot("another boot")
        assert [held.phase for held in state.claims.values()] == [Phase.STARTED]
        nic.driver.state._file.save(state.after_reboot(nic.driver.state.boot_id))
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        control_plane.request("DELETE", f"{path}/{claim['metadata']['name']}")
        assert nic.driver._sweeper.sweep() == [claim["metadata"]["uid"]]

    def test_nothing_is_undone_while_the_api_server_is_away(
        self, control_plane: Cluster, namespace: str, nic: RunningDriver
    ) -> None:
        claim = nic_claim(control_plane, namespace, nic.options.node, "A")
        nic.kubelet.prepare(claim)
        control_plane.kill("apiserver")
        try:
            assert nic.driver._sweeper.sweep() == []
            assert nic.driver._sweeper.sweep() == []
        finally:
            control_plane.start("apiserver")
        assert len(nic.driver.state.snapshot().claims) == 1


RADIO = """\
from dataclasses import replace

from affinity_driver.profiles.nic import NicProfile


class RadioProfile(NicProfile):
    def devices(self):
        first, second = super().devices()
        untyped = replace(first, name="eth4", attributes={"band": "uhf"})
        return [first, second, replace(first, name="eth3"), untyped]

    def report(self, share):
        return {"networkData": {"ips": ["none"]}}

    def fault(self, device):
        return {"eth1": "overheated", "eth3": "", "eth4": ""}[device]

    def prepare_share(self, share, name):
        return []
"""


def test_mistakes_of_a_profile_hide_no_fault_and_stop_no_other_device(control_plane, namespace, root):
    node, kubeconfig = set_up(control_plane)
    (root / "radio.py").write_text(RADIO)
    with running(driver_options(root, node, profile=str(root / "radio.py")), kubeconfig) as made:
        devices = wait_for("the slice", lambda: published_taints(control_plane, node))
        faulty = {device: unhealthy(control_plane, node, device) for device in devices}
        assert faulty == {"eth1": True, "eth2": True, "eth3": False}
        claim = nic_claim(control_plane, namespace, node, "A", "eth3")
        assert made.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
        wait_for("three events", lambda: len(messages(control_plane, node, "ProfileFailed")) == 3)
        device, fault, report = sorted(messages(control_plane, node, "ProfileFailed"))
        assert "left out: device 'eth4': attributes and taints must be dicts" in device
        assert fault == "RadioProfile.fault() for device eth2 raised KeyError at radio.py:16"
        assert "refuses what report()" in report
        assert "derive from ShareProfile" in node_event(control_plane, node, "ProfileMethodUnused")
    control_plane.request("DELETE", f"/api/v1/nodes/{node}")


VERSION = """
from affinity_driver.profiles.nic import GROUP, KIND, NicProfile
from sharing_affinity.api import Extractor, expression_for


class Version(NicProfile):
    def extractors(self):
        optional = [Extractor("vlan", expression_for("vlan"), GROUP, KIND, default=one) for one in {defaults}]
        return [*super().extractors(), *optional]
"""


def test_a_device_has_a_taint_while_its_claim_relies_on_a_changed_default(control_plane, namespace, root):
    """The claim is older than the key, so the operator has no record of its default."""
    node, kubeconfig = set_up(control_plane)

    def version(number, *defaults):
        (profile := root / f"version{number}.py").write_text(VERSION.format(defaults=list(defaults)))
        return running(driver_options(root, node, profile=str(profile), resync=600.0), kubeconfig)

    def tainted():
        taints = published_taints(control_plane, node)
        return {device for device in taints if f"{DRIVER}/default-changed" in taints[device]}

    claim = nic_claim(control_plane, namespace, node, "A", "eth1")
    with version(1) as made:
        assert made.kubelet.prepare(claim)[claim["metadata"]["uid"]].error == ""
    with version(2, "1"):
        pass
    with version(3, "2") as made:
        wait_for("the taint", lambda: tainted() == {"eth1"})
        made.kubelet.unprepare(claim)
        wait_for("no taint", lambda: not tainted())
    control_plane.request("DELETE", f"/api/v1/nodes/{node}")
