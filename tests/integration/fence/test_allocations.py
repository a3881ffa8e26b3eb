"""The second fence: the API server refuses allocations of fenced devices from all but the operator."""

import json
from contextlib import ExitStack, suppress

import pytest
from harness.control_plane.admission import (
    ADMISSION,
    PARAMETER,
    VERSIONS,
    control_plane_of,
    may_allocate,
    may_tolerate,
    refusals,
    tolerant,
)
from harness.control_plane.adopted import DRIVERS, contend, is_ready
from harness.control_plane.background import Background
from harness.control_plane.operator import (
    FINALIZER,
    MERGE,
    RECORD,
    SUBNET,
    Site,
    command,
    eventually,
    install,
    running,
)
from harness.control_plane.scheduler import BLIND, UNLISTED, blind_scheduler

from e2e import local
from e2e.cluster import wait_for
from e2e.errors import ApiError, ClusterError
from e2e.names import fresh_namespace
from e2e.product import MANIFESTS, ROOT

FLAGS = ("--fence-settle=1", "--cool-down=1", "--rule-fences", f"--scheduler-names=default-scheduler,{BLIND}")


@pytest.fixture(scope="module", params=VERSIONS)
def cluster(request):
    with control_plane_of(request.param, "fence") as made:
        yield made


def site_in(cluster, prefix="t", labels=None):
    name = fresh_namespace(prefix)
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    local.wait_usable(cluster, name)
    return Site(cluster, name)


@pytest.fixture
def site(cluster):
    made = site_in(cluster, labels={"resource.kubernetes.io/admin-access": "true"})
    yield made
    made.close()


@pytest.fixture
def operating(cluster):
    """Starts an operator with further flags. Closing the result stops it."""
    with ExitStack() as stack:

        def start(*flags):
            stack.enter_context(running(install(cluster), *FLAGS, *flags))
            return stack

        yield start


def adopt(site):
    contend(site)
    wait_for("both policies", lambda: not may_allocate(site) and not may_tolerate(site))


def is_stopped(site, pod):
    """Wait until a scheduler has tried to allocate for the pod."""
    eventually(f"the policy to stop {pod}", lambda: refusals(site.cluster, site.namespace, pod))
    return site.allocation(pod) is None


def test_a_scheduler_that_reads_no_rules_mixes_nothing(site, operating, tmp_path):
    operating()
    adopt(site)
    site.delete_pod("waiter")
    with blind_scheduler(site.cluster, tmp_path):
        site.run("listed", "subnet-b", schedulerName=BLIND)
        site.run("unlisted", "subnet-c", schedulerName=UNLISTED)
        assert is_stopped(site, "listed")
        assert is_stopped(site, "unlisted")
        assert is_ready(site)
        site.delete_pod("holder")
        site.until_bound("listed")
    assert RECORD in site.get_claim("listed")["metadata"]["annotations"]
    assert site.allocation("unlisted") is None


def test_a_claim_from_before_the_adoption_that_tolerates_everything_mixes_nothing(site, operating):
    site.add_claim("early", tolerant(site.claim_spec("subnet-b")))
    operating()
    adopt(site)
    site.delete_pod("waiter")
    site.pod("early")
    assert is_stopped(site, "early")
    site.delete_pod("holder")
    site.until_bound("early")
    assert is_ready(site)


def test_everything_but_a_new_allocation_passes(site, operating):
    operating()
    adopt(site)
    other = {"driver": "other.example.com"}
    assert may_allocate(site, other)
    assert not may_allocate(site, other, {})
    assert may_allocate(site, {"adminAccess": True})
    assert not may_allocate(site, {"adminAccess": True}, {"device": "eth2", "adminAccess": False})

    site.pod("joiner", "holder")
    site.until_bound("joiner")
    assert len(site.get_claim("holder")["status"]["reservedFor"]) == 2
    (result,) = site.get_claim("holder")["status"]["allocation"]["devices"]["results"]
    device = {key: result[key] for key in ("driver", "pool", "device", "shareID")}
    path = site.path("claim", "holder", "status")
    stored = site.cluster.request("PATCH", path, {"status": {"devices": [device]}}, content_type=MERGE)
    assert stored["status"]["devices"][0]["device"] == "eth1"
    site.delete_pod("holder")
    site.delete_pod("joiner")
    site.until_bound("waiter")


def test_verify_and_exempt_namespaces_pass(site, operating):
    operating()
    adopt(site)
    fenced, verify = {"driver": site.driver}, "?fieldManager=sharing-affinity-verify"
    trial = site_in(site.cluster, "sharing-affinity-verify")
    assert may_allocate(trial, fenced, query=verify)
    assert not may_allocate(trial, fenced)
    assert not may_allocate(site, query=verify)

    path = f"{ADMISSION}/validatingadmissionpolicies/sharing-affinity-fence-allocations"
    exempt = [{"op": "replace", "path": "/spec/variables/0/expression", "value": f"'a, {site.namespace}'"}]
    site.cluster.request("PATCH", path, exempt, content_type="application/json-patch+json")
    wait_for("the exemption", lambda: may_allocate(site))
    assert not may_allocate(trial, fenced)
    trial.close()


def test_it_holds_without_the_rule_and_ends_with_the_adoption(site, operating):
    with operating():
        adopt(site)
    name = f"devicetaintrule/sharing-affinity-{site.driver}"
    site.cluster.kubectl("annotate", name, "sharingaffinity.dev/unprotected=true")
    site.cluster.kubectl("delete", name)
    assert is_stopped(site, "waiter")
    site.cluster.request("DELETE", f"{DRIVERS}/{site.driver}")
    site.until_bound("waiter")


def test_it_holds_while_the_object_is_replaced(site, operating):
    def owners():
        found = site.cluster.request("GET", PARAMETER)["metadata"]["ownerReferences"]
        return {owner["kind"] for owner in found if owner["name"].endswith(site.driver)}

    operating()
    adopt(site)
    with Background("requests", lambda _: may_allocate(site), patience=90) as asking:
        site.cluster.kubectl("delete", "sharingaffinitydriver", site.driver, "--cascade=orphan")
        wait_for("the old owner to go", lambda: owners() == {"DeviceTaintRule"})
        site.declare(SUBNET)
        wait_for("the new owner", lambda: owners() == {"DeviceTaintRule", "SharingAffinityDriver"})
    assert set(asking.results) == {False}


def test_a_driver_that_is_not_fenced_yet_stays_with_kube_scheduler(site, operating):
    operating()
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare({"name": "subnet", "expression": "parameters.("})
    witness = site_in(site.cluster)
    adopt(witness)
    assert may_allocate(site)
    witness.close()


def test_a_driver_that_taints_its_devices_is_covered_if_it_is_named(site, operating):
    unnamed = site_in(site.cluster)
    unnamed.publish(unnamed.node("n1"))
    first, second = site.node("n1"), site.node("n2")
    site.publish(first)
    site.publish(second, extractors=None, fenced=False)
    with operating(f"--self-tainting-drivers=a.example.com,{site.driver}"):
        wait_for("the policy", lambda: not may_allocate(site))
        assert may_allocate(site, {"pool": second})
        assert not may_allocate(site, {"pool": "not-published-yet"})
        assert may_allocate(unnamed)

        site.publish(second)
        wait_for("the second pool to be fenced", lambda: not may_allocate(site, {"pool": second}))
        site.publish(first, extractors=None, fenced=False)
        wait_for("the first pool to open", lambda: may_allocate(site))
        wait_for("the second pool to stay fenced", lambda: not may_allocate(site, {"pool": second}))
    site.publish(second, extractors=None, fenced=False)
    site.run("pod", nodeSelector={"kubernetes.io/hostname": second})
    site.until_bound("pod")
    unnamed.close()


def test_the_example_drivers_are_named(site, operating):
    operating()
    node = site.node("n1")
    for site.driver in ("nic.sharingaffinity.dev", "fpga.sharingaffinity.dev"):
        site.publish(node, pool=site.driver[:3])
        wait_for("the policy", lambda: not may_allocate(site))


def test_policies_that_are_installed_again_follow_new_drivers(site, operating):
    operating()
    adopt(site)
    site.cluster.kubectl("delete", "-k", str(MANIFESTS / "policies"))
    wait_for("the policies to be gone", lambda: may_allocate(site) and may_tolerate(site))
    install(site.cluster)
    later = site_in(site.cluster)
    adopt(later)
    assert not may_allocate(site)
    later.close()


def test_cleanup_leaves_both_fences_of_an_adopted_driver(site, operating):
    with operating():
        adopt(site)
    for flags in ((), ("--yes",)):
        done = command(site.cluster.kubeconfig, "cleanup", *flags)
        assert done.returncode == 1
        assert f"first delete SharingAffinityDriver {site.driver}" in " ".join(done.stdout.split())
        assert "kubectl delete -k" not in done.stdout
    site.cluster.kubectl("get", "devicetaintrule", f"sharing-affinity-{site.driver}")
    assert (may_allocate(site), may_tolerate(site), site.allocation("waiter")) == (False, False, None)


@pytest.mark.parametrize(
    "parameters", [{}, {"z": "<a&b>", "list": [1.5, None, {}]}], ids=["plain", "escaped"]
)
def test_kubectl_replace_keeps_record_and_finalizer(site, operating, parameters):
    def replace(**metadata):
        changed = {**manifest, "metadata": manifest["metadata"] | metadata}
        site.cluster.kubectl("replace", "-f", "-", stdin=json.dumps(changed))
        return site.get_claim("own")

    operating()
    adopt(site)
    manifest = {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaim",
        "metadata": {"name": "own", "namespace": site.namespace},
        "spec": site.claim_spec(config={"kind": "NICConfig", "subnet": "subnet-a", **parameters}),
    }
    site.cluster.kubectl("create", "-f", "-", stdin=json.dumps(manifest))
    site.pod("own")
    site.until_bound("own")
    before = site.get_claim("own")
    record = before["metadata"]["annotations"]
    for given in ({}, {"annotations": {"a": "b"}, "finalizers": ["example.com/own"]}, {}):
        after = replace(**given)
        assert after["metadata"]["annotations"] == record | given.get("annotations", {})
        assert set(after["metadata"]["finalizers"]) == {FINALIZER, *given.get("finalizers", ())}
        assert (after["spec"], after["status"]) == (before["spec"], before["status"])
    assert replace(annotations={RECORD: "forged"})["metadata"]["annotations"] == record
    with pytest.raises(ClusterError, match="use kubectl apply"):
        replace(creationTimestamp=before["metadata"]["creationTimestamp"])
    site.delete_pod("own")
    eventually(
        "the release", lambda: not site.get_claim("own")["metadata"].keys() & {"annotations", "finalizers"}
    )


def test_a_restart_of_the_api_server_opens_no_gap(site, operating):
    def ask(_):
        with suppress(OSError, ApiError):  # the server is away
            return may_allocate(site) or may_tolerate(site)

    with operating():
        adopt(site)
    # With a custom resource as the parameter, about every second start had a gap.
    for _ in range(3):
        site.cluster.kill("apiserver")
        with Background("requests", ask, patience=90) as asking:
            site.cluster.start("apiserver")
            eventually("answers", lambda: asking.results.count(False) > 5)
        assert True not in asking.results
    # Its watches back off after each restart, so the garbage collector would miss the next test's deletions.
    site.cluster.stop("controller-manager")
    site.cluster.start("controller-manager")


def test_the_parameter_goes_with_the_definitions_and_refuses_nothing_then(site, operating):
    with operating():
        adopt(site)
    delete = ("delete", "-k", str(ROOT / "crds"))

    def is_deletion_allowed():
        with suppress(ClusterError):
            return site.cluster.kubectl(*delete, "--dry-run=server")

    assert not is_deletion_allowed()
    site.cluster.kubectl("delete", "validatingadmissionpolicybinding", "sharing-affinity-in-use")
    wait_for("the protection of the definitions to end", is_deletion_allowed)
    site.cluster.kubectl(*delete)
    names = ("get", "deviceclass", "sharing-affinity-fence", "--ignore-not-found")
    wait_for("the parameter to go", lambda: not site.cluster.kubectl(*names))
    wait_for("both policies to end", lambda: may_allocate(site) and may_tolerate(site))
