"""What differs in Kubernetes 1.38, on a real control plane.

Each case is played twice: kube-scheduler allocates from a pool without the fence, and the operator from an
equal pool with it. Both have to give the result that the case states.
"""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from harness.control_plane.operator import (
    FENCE,
    MERGE,
    RECORD,
    SUBNET,
    Json,
    Site,
    command,
    eventually,
    install,
    running,
)

from e2e import build, local, state, versions
from e2e.cluster import Cluster

pytestmark = [pytest.mark.integration, pytest.mark.long]

API = "/apis/resource.k8s.io/v1"
SLOTS = {"value": "2", "requestPolicy": {"default": "1", "validValues": ["1"]}}
SHARE = {"shareID": "some", "consumedCapacity": {"slots": "1"}}
LANES = [{"counterSet": "card", "counters": {"lanes": {"value": "4"}}}]
LONG = "DRIVER/slots"


@dataclass
class Case:
    """``DRIVER`` stands for the name of the driver. ``results`` is ``None`` if the pod has to wait."""

    devices: list[Json]
    results: list[Json] | None
    request: Json = field(default_factory=dict)
    constraint: str = ""
    spec: Json = field(default_factory=dict)
    features: tuple[str, ...] = ()
    held: Json | None = None


def having(*values: Json) -> list[Json]:
    return [{"attributes": {"a": value}} for value in values]


def shares(*numbers: int, **more: object) -> list[Json]:
    return [{"device": f"eth{number}", **SHARE, **more} for number in numbers]


def asking(amounts: Json) -> Json:
    return {"capacity": {"requests": amounts}}


LISTS = having({"ints": [0, 1]}, {"ints": [1, 2]}, {"ints": [2, 3]}, {"int": 1})
BUILDS = having({"version": "1.2.3+a"}, {"version": "1.2.3+b"})
SKIPS = {"skipNodeOperations": ["*"]}
ADMIN = {"adminAccess": True}
CASES = {
    "lists match": Case(LISTS, shares(1, 2, 4), {"count": 3}, "matchAttribute"),
    "lists are distinct": Case(LISTS, shares(1, 3), {"count": 2}, "distinctAttribute"),
    "list in a selector": Case(
        LISTS,
        shares(2),
        {"selectors": [{"cel": {"expression": 'device.attributes["DRIVER"].a.includes(2)'}}]},
    ),
    "builds match": Case(BUILDS, shares(1, 2), {"count": 2}, "matchAttribute"),
    "builds are not distinct": Case(BUILDS, None, {"count": 2}, "distinctAttribute"),
    "skipped operations": Case([{}], shares(1, **SKIPS), spec=SKIPS, features=("DRAOptionalNodeOperations",)),
    "skipped operations without the feature": Case([{}], None, spec=SKIPS),
    "long name in the request": Case([{}], shares(1), asking({LONG: "1"})),
    "long name in the slice": Case(
        [{"capacity": {LONG: SLOTS}}], shares(1, consumedCapacity={LONG: "1"}), asking({"slots": "1"})
    ),
    "both names in the request": Case([{}], None, asking({LONG: "1", "slots": "1"})),
    "long name in a holder": Case([{}, {}], shares(2), held={LONG: "2"}),
    "admin access and the policy": Case([{}], [{"device": "eth1", **ADMIN}], ADMIN | asking({"slots": "2"})),
    "admin access beyond the size": Case([{}], None, ADMIN | asking({"slots": "3"})),
    "admin access and counters": Case(
        [{"consumesCounters": LANES}] * 2,
        [{"device": name, **ADMIN} for name in ("eth1", "eth2")],
        ADMIN | {"count": 2},
    ),
}


@pytest.fixture(scope="module")
def operator(control_plane_1_38: Cluster) -> Iterator[None]:
    with running(install(control_plane_1_38), "--fence-settle=0"):
        yield


@pytest.fixture
def site(control_plane_1_38: Cluster, operator: None, namespace: str) -> Iterator[Site]:
    labels = {"metadata": {"labels": {"resource.kubernetes.io/admin-access": "true"}}}
    control_plane_1_38.request("PATCH", f"/api/v1/namespaces/{namespace}", labels, content_type=MERGE)
    made = Site(control_plane_1_38, namespace)
    yield made
    made.close()


def named(value, driver):
    return json.loads(json.dumps(value).replace("DRIVER", driver))


def publish(site: Site, node: str, case: Case, *, fenced: bool, driver: str = "") -> None:
    driver = driver or site.driver
    plain = {"allowMultipleAllocations": True, "capacity": {"slots": SLOTS}, "taints": [FENCE] * fenced}
    devices = [{"name": f"eth{i}", **plain, **device} for i, device in enumerate(case.devices, 1)]
    parts = [{"devices": devices, **case.spec}]
    if "consumesCounters" in devices[0]:
        parts.append({"sharedCounters": [{"name": "card", "counters": {"lanes": {"value": "4"}}}]})
    pool = {"name": node, "generation": 1, "resourceSliceCount": len(parts)}
    where = {"driver": driver, "nodeName": node, "pool": pool}
    meta = {"metadata": {"generateName": f"{node}-"}}
    for part in parts:
        site.create_cluster(f"{API}/resourceslices", {**meta, "spec": named(where | part, driver)})
    if fenced:
        spec = {**where, "pool": {**pool, "resourceSliceCount": len(parts) + 1}, "sharingAffinity": [SUBNET]}
        kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinitySlice"}
        site.create_cluster(
            f"/apis/{kind['apiVersion']}/sharingaffinityslices", {**kind, **meta, "spec": spec}
        )


def hold(site: Site, node: str, consumed: Json) -> None:
    """Allocate a share of eth1 by hand."""
    claim = site.claim("holder")
    result = {"request": "nic", "driver": site.driver, "pool": node, "device": "eth1"}
    result |= {"shareID": claim["metadata"]["uid"], "consumedCapacity": named(consumed, site.driver)}
    config = [{"source": "FromClaim", **entry} for entry in claim["spec"]["devices"]["config"]]
    claim["status"] = {"allocation": {"devices": {"results": [result], "config": config}}}
    site.cluster.request("PUT", site.path("claim", "holder", "status"), claim)


def ask(site: Site, name: str, case: Case) -> None:
    spec = site.claim_spec()
    spec["devices"]["requests"][0]["exactly"] |= case.request
    if case.constraint:
        spec["devices"]["constraints"] = [{case.constraint: "DRIVER/a"}]
    site.add_claim(name, named(spec, site.driver))


def results(site: Site, claim: str) -> list[Json]:
    return [
        {k: "some" if k == "shareID" else v for k, v in r.items() if k not in ("request", "driver", "pool")}
        for r in site.get_claim(claim)["status"]["allocation"]["devices"]["results"]
    ]


def by_operator(site: Site, claim: str) -> bool:
    return RECORD in site.get_claim(claim)["metadata"].get("annotations", {})


@pytest.mark.parametrize("allocator", ["kube-scheduler", "operator"])
@pytest.mark.parametrize("name", CASES)
def test_the_operator_allocates_as_kube_scheduler(site: Site, name: str, allocator: str) -> None:
    case, node, fenced = CASES[name], site.node("n"), allocator == "operator"
    status = {"status": {"declaredFeatures": case.features}}
    site.cluster.request("PATCH", f"/api/v1/nodes/{node}/status", status, content_type=MERGE)
    publish(site, node, case, fenced=fenced)
    if case.held:
        hold(site, node, case.held)
    if case.results is None:
        # A pod that runs shows that the allocator knows the pool, so the refusal is about the claim.
        if not case.spec:
            site.run("plain")
            site.until_bound("plain")
        ask(site, "pod", case)
        site.pod("pod")
        refusal = eventually(
            "a refusal", lambda: site.condition_of("pod", *([] if fenced else ["PodScheduled"]))
        )
        assert (refusal["status"], site.allocation("pod")) == ("False", None)
        return
    ask(site, "pod", case)
    site.pod("pod")
    site.until_bound("pod")
    assert results(site, "pod") == named(case.results, site.driver)
    assert by_operator(site, "pod") == fenced


def test_kube_scheduler_allocates_the_other_claim_from_a_pool_with_new_fields(site: Site) -> None:
    node, other = site.node("n"), f"other-{site.driver}"
    status = {"status": {"declaredFeatures": ["DRAOptionalNodeOperations"]}}
    site.cluster.request("PATCH", f"/api/v1/nodes/{node}/status", status, content_type=MERGE)
    publish(site, node, Case([{}], None), fenced=True)
    publish(site, node, Case(LISTS, None, spec=SKIPS), fenced=False, driver=other)
    selectors = [{"cel": {"expression": f'device.driver == "{other}"'}}]
    site.create_cluster(
        f"{API}/deviceclasses", {"metadata": {"name": other}, "spec": {"selectors": selectors}}
    )
    ask(site, "nic", Case([], None, {"allocationMode": "All"}))
    request = {"name": "dev", "exactly": {"deviceClassName": other, **asking({f"{other}/slots": "1"})}}
    site.add_claim("other", {"devices": {"requests": [request]}})
    site.pod("pod", "nic", "other")
    site.until_bound("pod")
    assert (by_operator(site, "nic"), by_operator(site, "other")) == (True, False)


@pytest.mark.parametrize(("selector", "fences"), [({"deviceSelector": {"all": True}}, True), ({}, False)])
def test_which_rules_fence(site: Site, selector: Json, fences: bool) -> None:
    site.create_cluster(
        f"{API}/devicetaintrules",
        {"metadata": {"name": site.namespace}, "spec": {"taint": FENCE, **selector}},
    )
    site.publish(site.node("n"), fenced=False)
    site.run("pod")
    site.until_bound("pod")
    assert by_operator(site, "pod") == fences


def upgrade(cluster: Cluster, component: str) -> None:
    """Restart a component of a 1.37 control plane with the program of 1.38."""
    (binaries,) = build.ensure(versions.kubernetes("1.38"))
    known = state.load(cluster.folder)
    program, *flags = known.commands[component]
    known.commands[component] = [str(binaries / Path(program).name), *flags]
    known.save(cluster.folder)
    local.attach(cluster.name).restart(component, kill9=True)


def test_a_running_operator_and_the_commands_follow_an_upgrade() -> None:
    """kube-scheduler stays at 1.37, and binds the pods with the results of 1.38."""
    cluster = local.up(local.Options(name=f"pytest-upgrade-{os.getpid()}", kubernetes="1.37", nodes=0))
    try:
        cluster.kubectl("label", "namespace", "default", "resource.kubernetes.io/admin-access=true")
        site, kubeconfig = Site(cluster, "default"), install(cluster)
        publish(site, site.node("n"), Case([{}], None), fenced=True)
        # Without a Lease, the operator outlasts a restart of the API server on a busy machine.
        with running(kubeconfig, "--fence-settle=0", "--no-leader-elect") as operator:
            ask(site, "long", CASES["long name in the request"])
            site.pod("long")
            eventually("a refusal", lambda: "has no capacity" in (site.condition_of("long") or {})["message"])
            upgrade(cluster, "apiserver")
            eventually("the pod to be bound", lambda: site.node_of("long"), process=operator)
            ask(site, "admin", Case([], None, ADMIN))
            site.pod("admin")
            site.until_bound("admin")
            assert results(site, "long") + results(site, "admin") == [*shares(1), {"device": "eth1", **ADMIN}]
        ask(site, "next", CASES["long name in the request"])
        site.pod("next")
        told = command(cluster.kubeconfig, "explain", "pod", "next", "--lease=", "-o", "json")
        assert json.loads(told.stdout)["node"] == "n-default", told
    finally:
        cluster.down()
