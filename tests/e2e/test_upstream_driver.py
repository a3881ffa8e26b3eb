"""One SharingAffinityDriver is enough for a driver that knows nothing of sharing affinity.

The driver is Kubernetes' own test driver, unchanged. It passes the configuration of a claim to the container
as environment variables, and accepts every claim. Only the operator separates pods with different settings.
"""

from collections.abc import Iterator

import pytest
from harness.control_plane.operator import Site, install, running

from e2e import build, images, versions
from e2e.cluster import Cluster

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

SLICES = "/apis/resource.k8s.io/v1/resourceslices"
KEYS = ("mode", "speed")


@pytest.fixture
def site(two_nodes: Cluster, namespace: str) -> Iterator[Site]:
    """The driver runs on both nodes, each with one device. The test publishes them, because the driver's own
    devices are for one claim only."""
    site = Site(two_nodes, namespace, "example.com")
    (binaries,) = build.ensure(versions.kubernetes(two_nodes.kubernetes))
    flags = (f"--kubeconfig={two_nodes.kubeconfig}", f"--drivername={site.driver}", "kubelet-plugin")
    drivers = []
    for node in two_nodes.nodes():
        (node.plugins / site.driver).mkdir()
        command = [str(binaries / "test-driver"), *flags, "--num-devices=0", f"--node-name={node.name}"]
        log = two_nodes.folder / "logs" / f"test-driver-{node.name}.log"
        log.parent.mkdir(exist_ok=True)
        drivers.append(two_nodes.enter(command, log=log, node=node.name))
        here = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node.name]}]}
        spec = {
            "driver": site.driver,
            "nodeSelector": {"nodeSelectorTerms": [here]},
            "pool": {"name": f"shared-{node.name}", "generation": 1, "resourceSliceCount": 1},
            "devices": [site.device("device", fenced=False)],
        }
        site.create_cluster(SLICES, {"metadata": {"generateName": "shared-"}, "spec": spec})
    yield site
    two_nodes.kubectl("-n", namespace, "delete", "pods", "--all")
    for driver in drivers:
        driver.terminate()
        driver.wait(10)
    site.close()


def run(site: Site, name: str, mode: str, speed: str) -> None:
    """Create a pod whose claim has these settings."""
    site.claim(name, config={"mode": mode, "speed": speed})
    claims = {"claims": [{"name": "c0"}]}
    site.pod(name, containers=[{"name": "main", "image": images.TEST, "resources": claims}])


def place(site: Site, name: str) -> tuple[str, str, str]:
    """The pool of a running pod, and the settings that its container sees."""
    kubectl = site.cluster.kubectl
    kubectl("-n", site.namespace, "wait", "--for=condition=Ready", f"pod/{name}", "--timeout=50s")
    seen = kubectl("-n", site.namespace, "exec", name, "--", "/test", "env", *(f"user_{key}" for key in KEYS))
    mode, speed = (line.partition("=")[2] for line in seen.splitlines())
    pool, _ = site.allocation(name) or ("", "")
    return pool, mode, speed


def test_kubernetes_own_test_driver_shares_by_affinity(site: Site) -> None:
    kubectl, driver = site.cluster.kubectl, f"sharingaffinitydriver/{site.driver}"
    run(site, "old", "a", "fast")
    first, *_ = place(site, "old")
    (second,) = {f"shared-{node.name}" for node in site.cluster.nodes()} - {first}

    with running(install(site.cluster), "--fence-settle=1", "--cool-down=2"):
        site.declare(*({"name": key, "expression": f"parameters.{key}"} for key in KEYS))
        kubectl("wait", "--for=condition=Ready", driver, "--timeout=50s")
        run(site, "same", "a", "fast")
        assert place(site, "same") == (first, "a", "fast")
        run(site, "slow", "a", "slow")
        assert place(site, "slow") == (second, "a", "slow")

        run(site, "other", "b", "fast")
        kubectl(
            *("-n", site.namespace, "wait", "pod/other", "--timeout=50s"),
            "--for=condition=sharingaffinity.dev/ClaimsAllocated=False",
        )
        kubectl("-n", site.namespace, "delete", "pod", "slow")
        assert place(site, "other") == (second, "b", "fast")

        kubectl("delete", driver)
        run(site, "free", "c", "slow")
        assert place(site, "free")[1:] == ("c", "slow")
