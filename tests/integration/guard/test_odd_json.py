"""The API server compares opaque parameters and a driver's data byte for byte. No spelling stops a write."""

import json
from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.odd_json import HERE, Verbatim, odd_object
from harness.control_plane.operator import running

from sharing_affinity.api import parse_claim
from sharing_affinity.api.stored.marks import GUARD_ENTRY
from sharing_affinity.api.stored.record import Record
from sharing_affinity.engine import ClaimWrite, Deallocation
from sharing_affinity.kube.client import APPLY, JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH, Client
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.writes.writer import Writer

pytestmark = pytest.mark.integration


@pytest.fixture
async def writer(kubeconfig):
    async with Client(Login(str(kubeconfig))) as client:
        pacer = Pacer(1000, 1000)
        yield Writer(client, budget=lambda: 60, pacer=pacer, new_id=str, random=Random(1), timeout=60)


@pytest.fixture
def verbatim(site):
    return Verbatim(site.cluster)


@pytest.fixture
def pod(site):
    """The entry of a pod that stays unbound."""
    uid = site.pod("pod", schedulerName="nobody")["metadata"]["uid"]
    return {"resource": "pods", "name": "pod", "uid": uid}


def identity(claim):
    return [claim["metadata"][key] for key in ("namespace", "name", "uid", "resourceVersion")]


def parameters(part):
    return part["devices"]["config"][0]["opaque"]["parameters"]


async def allocate(site, verbatim, writer, pod, name, odd):
    """Create a claim, and allocate it with a guard. Returns the entry that a driver would write."""
    verbatim.create(
        site.path("claim"), {"metadata": {"name": name}, "spec": site.claim_spec(config=HERE)}, odd
    )
    claim = site.get_claim(name)
    claim["spec"] = site.claim_spec(config=parse_claim(claim).configs[0].parameters)
    allocation = o.allocated(claim, "eth1", driver=site.driver)["status"]["allocation"]
    result = await writer.write(
        ClaimWrite(*identity(claim), allocation, Record("", "", ()), pod, guarded=True)
    )
    assert result.outcome is WriteOutcome.WRITTEN, result.message
    return {key: allocation["devices"]["results"][0][key] for key in ("driver", "pool", "device", "shareID")}


def try_patches(site, name, entry):
    """Send the patches of drivers and of kube-scheduler's Unreserve as dry runs."""
    path = site.path("claim", name, "status") + "?dryRun=All&fieldManager=driver"
    report = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "status": {"devices": [entry]}}
    addition = [{"op": "add", "path": "/status/devices", "value": [entry]}]
    for kind, body in ((APPLY, report), (MERGE_PATCH, report), (JSON_PATCH, addition)):
        assert site.cluster.request("PATCH", path, body, content_type=kind)["status"]["devices"]
    unreserve = {"status": {"reservedFor": [{"$patch": "delete", "uid": GUARD_ENTRY["uid"]}]}}
    stored = site.cluster.request("PATCH", path, unreserve, content_type=STRATEGIC_PATCH)
    assert "reservedFor" not in stored["status"]


@pytest.mark.parametrize("seeds", [range(12), pytest.param(range(12, 300), marks=pytest.mark.long)], ids=str)
async def test_unusual_json_in_a_claim_is_preserved_from_allocation_to_deallocation(
    site, verbatim, writer, pod, seeds
):
    async def deallocate(name, **more):
        order = Deallocation(*identity(site.get_claim(name)), "unused", {pod["uid"]: pod["name"]}, **more)
        result = await writer.release(order)
        assert result.outcome is WriteOutcome.WRITTEN, result.message

    for seed in seeds:
        random, name = Random(seed), f"seed-{seed}"
        config, data, path = odd_object(random), odd_object(random), site.path("claim", name)
        entry = await allocate(site, verbatim, writer, pod, name, config)
        stored = json.dumps(parameters(site.get_claim(name)["status"]["allocation"]))
        assert json.loads(stored, parse_int=float) == json.loads(config, parse_int=float), name
        try_patches(site, name, entry)

        verbatim.report(path, {**entry, "data": HERE}, data)
        if seed % 3:
            assert (await writer.unguard(site.namespace, name))["status"]["reservedFor"] == [pod]
            await deallocate(name)
            assert verbatim.stores(path, data), name
            await deallocate(name)
        else:
            await deallocate(name, node="gives-way")
        assert site.get_claim(name)["status"] == {}
        assert verbatim.stores(path, config), name


async def test_claim_status_can_be_patched_when_parameters_have_very_small_numbers(
    site, verbatim, writer, pod
):
    try_patches(site, "c", await allocate(site, verbatim, writer, pod, "c", '{"rates":[0.00001,1e-7]}'))


async def test_parameter_larger_than_int64_keeps_its_digits_in_the_allocation(site, verbatim, writer, pod):
    await allocate(site, verbatim, writer, pod, "c", '{"guid":18446744073709551615}')

    claim = await writer.unguard(site.namespace, "c")

    assert parameters(claim["status"]["allocation"]) == {"guid": 2**64 - 1}


async def test_guard_removal_preserves_numbers_that_an_older_operator_version_wrote(site, writer):
    claim, path = site.claim("c", config={"rates": [0.00001, 1.0]}), site.path("claim", "c", "status")
    status = o.allocated(claim, "eth1", driver=site.driver)["status"] | {"reservedFor": [GUARD_ENTRY]}
    site.cluster.request("PUT", path, claim | {"status": status})

    stored = await writer.unguard(site.namespace, "c")

    assert "reservedFor" not in stored["status"]
    assert json.dumps(parameters(stored["status"]["allocation"])) == '{"rates": [1e-05, 1.0]}'


def test_a_whole_float_gives_the_same_key_before_and_after_its_allocation(site, kubeconfig):
    node = site.node("n1")
    site.publish(node, ["eth1"], extractors=[{"name": "hertz", "expression": "string(parameters.hertz)"}])
    with running(kubeconfig, "--fence-settle", "0"):
        for name, hertz in (("first", 2.4e9), ("second", 2.4e9), ("integer", 2400000000)):
            site.claim(name, config={"hertz": hertz})
            site.pod(name)
            site.until_bound(name)
            assert site.allocation(name) == (node, "eth1")
