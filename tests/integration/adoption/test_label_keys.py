"""Keys from pod labels on a real control plane, with all admission policies."""

import json

import pytest
from harness.control_plane import extended as x
from harness.control_plane.adopted import DRIVERS, is_ready
from harness.control_plane.operator import MERGE, RECORD, SUBNET, eventually, running

from e2e.errors import ApiError
from sharing_affinity.api import BadObject, parse_affinity_driver

FLAGS = ("--fence-settle=0",)
LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}
DOMAIN = ".".join(["a" * 63] * 4)[:253]
VALID = ("tier", "T", LABEL, "a_b.C-1", "a" * 63, f"{DOMAIN}/{'a' * 63}", f"{'a' * 64}/a", "1.2/3")
INVALID = (
    *("tier=online", "a b", "A/b", "a/b/c", "-a", "a.", "a" * 64, "/a", "a/", "", "a\n", "tièr", "a..b/c"),
    *("a_b/c", f"{DOMAIN}a/a"),
)


def entry(tier):
    parameters = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "PodLabels", "labels": {LABEL: tier}}
    return {"opaque": {"driver": "sharingaffinity.dev", "parameters": parameters}}


def adopt(site, *extractors, devices=2):
    site.publish(site.node("n1"), [f"eth{n + 1}" for n in range(devices)], extractors=None, fenced=False)
    site.declare(*extractors)
    eventually("the driver to be ready", lambda: is_ready(site))


def start(site, name, tier, subnet=None):
    site.run(name, subnet, labels={LABEL: tier} if tier else {})
    site.until_bound(name)
    return site.allocation(name)[1]


def refuse(site, name, tier):
    site.run(name, None, labels={LABEL: tier})
    return eventually(f"{name} to be refused", lambda: site.condition_of(name))["message"]


def relabel(site, name, tier):
    body = {"metadata": {"labels": {LABEL: tier}}}
    site.cluster.request("PATCH", site.path("pod", name), body, content_type=MERGE)


def configs(claim):
    return claim["status"]["allocation"]["devices"].get("config", [])


def until_locked(site, *locks):
    """Wait until the operator shows these locks. `locks` must find the same by itself."""
    wanted = [("Locked", lock) for lock in locks]
    eventually(f"the locks {locks}", lambda: [row[:2] for row in site.shown_locks().values()] == wanted)
    assert [row[:2] for row in site.locks(site.cluster.kubeconfig).values()] == wanted


def test_the_api_server_and_the_operator_refuse_the_same_extractors(control_plane):
    cases = [
        *(({"podLabel": label}, None) for label in VALID),
        *(({"podLabel": label}, "must be the key of a label, such as tier") for label in INVALID),
        *(({"podLabel": LABEL, other: "a"}, "exactly one of") for other in ("field", "expression")),
        *(({"podLabel": LABEL, other: "a"}, "leave out apiGroup and kind") for other in ("apiGroup", "kind")),
        ({}, "exactly one of field, expression and podLabel"),
    ]
    head = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    for fields, problem in cases:
        spec = {"sharingAffinity": [{"name": "tier", **fields}]}
        body = {**head, "metadata": {"name": "labels.example.com"}, "spec": spec}
        if problem is None:
            stored = control_plane.request("POST", f"{DRIVERS}?dryRun=All", body)
            assert [one.as_json() for one in parse_affinity_driver(stored).extractors] == [
                {"name": "tier", **fields}
            ]
            continue
        with pytest.raises(ApiError, match=problem):
            control_plane.request("POST", f"{DRIVERS}?dryRun=All", body)
        with pytest.raises(BadObject, match=problem):
            parse_affinity_driver(body)


def test_pods_of_a_burst_share_by_label_and_neither_new_labels_nor_a_restart_change_a_lock(kubeconfig, site):
    """There is one device for each value, so a value that took two would leave another one without."""
    tiers = {f"pod-{n}": tier for n, tier in enumerate(["online", "offline", "online", ""] * 4)}
    for name in tiers:
        site.claim(name, None)
    with running(kubeconfig, *FLAGS):
        adopt(site, TIER, devices=3)
        for name, tier in tiers.items():
            site.pod(name, labels={LABEL: tier, "app": name})
        site.until_bound(*tiers)
        by_device = dict(sorted({(site.allocation(name)[1], tier) for name, tier in tiers.items()}))
        assert all(by_device[site.allocation(name)[1]] == tier for name, tier in tiers.items())
        locks = [{"tier": tier or "none"} for tier in by_device.values()]
        until_locked(site, *locks)
        for name, tier in tiers.items():
            claim = site.get_claim(name)
            assert configs(claim) == [{"source": "FromClaim", **entry(tier)}]
            (result,) = json.loads(claim["metadata"]["annotations"][RECORD])["results"]
            assert (result["keys"], result["labelKeys"]) == ({}, {"tier": tier or "none"})
            relabel(site, name, "batch")
        assert f"pod label {LABEL}" in refuse(site, "waiter", "batch")
        until_locked(site, *locks)
    with running(kubeconfig, *FLAGS):
        refuse(site, "second", "batch")
        until_locked(site, *locks)
        assert site.allocation("waiter") is None
        relabel(site, "waiter", "offline")
        site.until_bound("waiter")
        assert by_device[site.allocation("waiter")[1]] == "offline"


def test_pod_with_a_converted_extended_resource_gets_its_key_value_from_its_label(kubeconfig, site):
    with x.turned_on(site.cluster), running(kubeconfig, *FLAGS):
        adopt(site, TIER)
        resource, tiers = x.Resource(site), {"first": "online", "other": "offline", "second": "online"}
        for name, tier in tiers.items():
            resource.run(name, labels={LABEL: tier})
        first, other, second = (x.device_of(site, name) for name in tiers)
        assert first == second != other
        assert configs(x.claim_of(site, "other")) == [{"source": "FromClaim", **entry("offline")}]


def test_pod_labels_config_written_into_a_claim_cannot_set_a_label_key(kubeconfig, site):
    """kube-scheduler copies it into the allocation before the adoption. The operator leaves it out."""

    def bring(name, **labels):
        spec = site.claim_spec(None)
        site.add_claim(name, {"devices": spec["devices"] | {"config": [entry("online")]}})
        site.pod(name, labels=labels)
        site.until_bound(name)
        return site.allocation(name)[1], [one["opaque"] for one in configs(site.get_claim(name))]

    site.publish(site.node("n1"), ["eth1", "eth2", "eth3"], extractors=None, fenced=False)
    assert bring("older") == ("eth1", [entry("online")["opaque"]])
    with running(kubeconfig, *FLAGS):
        site.declare(TIER)
        eventually("the driver to be ready", lambda: is_ready(site))
        assert start(site, "online", "online") == "eth2"
        assert bring("plain") == ("eth1", [entry("")["opaque"]])
        assert bring("offline", **{LABEL: "offline"}) == ("eth3", [entry("offline")["opaque"]])
        until_locked(site, {"tier": "none"}, {"tier": "online"}, {"tier": "offline"})


def test_adding_and_removing_a_label_key_keeps_devices_in_use_open_to_new_pods(kubeconfig, site):
    def declare(*extractors):
        body = {"spec": {"sharingAffinity": extractors}}
        site.cluster.request("PATCH", f"{DRIVERS}/{site.driver}", body, content_type=MERGE)

    with running(kubeconfig, *FLAGS):
        adopt(site, SUBNET)
        assert (start(site, "old-a", "online", "a"), start(site, "old-b", "", "b")) == ("eth1", "eth2")
        declare(SUBNET, TIER)
        until_locked(site, {"subnet": "a", "tier": "online"}, {"subnet": "b", "tier": "none"})
        assert start(site, "replica", "online", "a") == "eth1"
        site.delete_pod("old-b")
        assert start(site, "online", "online", "b") == "eth2"
        site.run("waiter", "b", labels={LABEL: "offline"})
        eventually("the pod to be refused", lambda: site.condition_of("waiter"))
        declare(SUBNET)
        site.until_bound("waiter")
        assert site.allocation("waiter")[1] == "eth2"
        until_locked(site, {"subnet": "a"}, {"subnet": "b"})
