"""Keys from pod labels in the engine: locks follow from the labels of an allocation, or of its pod."""

import json

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.preempting import Preempting
from harness.engine.worlds import announced

from sharing_affinity.api import BadObject, names, parse_affinity_driver, parse_metadata_slice
from sharing_affinity.api.sharing.last_settings import extractors_hash
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.engine.reports.mixed_keys import mixed_devices

LABEL = "example.com/tier"
NEEDED = {"name": "tier", "podLabel": LABEL}
TIER = {**NEEDED, "default": "none"}
ONLINE, OFFLINE = {LABEL: "online"}, {LABEL: "offline"}
NO_LABEL_KEYS = ("tier=online", "a b", "A/b", "a/b/c", "-a", "a" * 64, "/a", "a/", "")


def cluster(extractors=(TIER,), devices=2, mode="off", options=None, **spec):
    nics = o.device_slice([o.device(f"eth{number + 1}") for number in range(devices)])
    return Preempting(mode, o.node(), o.affinity_driver(extractors, **spec), nics, **options or {})


def declare(w, *extractors, **spec):
    w.show(o.affinity_driver(extractors, **spec))
    w.wait(12)


def relabel(w, name, labels):
    w.change(("default", name), "metadata", labels=labels)
    w.wait(12)


def locks(w):
    """The locks, which a new process must find as well."""
    assert memory.fingerprint(w.engine) == memory.fingerprint(w.restarted().engine)
    assert not mixed_devices(w.engine.state)
    return w.locks()


def claim(w, name):
    return w.objects["ResourceClaim", "default", name]


def configs(w, name):
    return claim(w, name)["status"]["allocation"]["devices"].get("config", [])


def entry(labels):
    parameters = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "PodLabels", "labels": labels}
    return {"opaque": {"driver": "sharingaffinity.dev", "parameters": parameters}}


@pytest.mark.parametrize("scoring", [False, True])
def test_only_pods_with_equal_labels_share(scoring):
    w = cluster(options={"scoring": scoring})
    labels = (ONLINE, OFFLINE, ONLINE | {"app": "x"}, OFFLINE, {}, {LABEL: ""})
    found = [w.start(f"pod-{n}", None, labels=one) for n, one in enumerate(labels)]
    assert found == [["eth1"], ["eth2"], ["eth1"], ["eth2"], [], []]
    message = w.answers["pod-4"].message
    assert f"pod label {LABEL} is missing, and device is in use by pods with other values" in message
    assert f"Set the label {LABEL} in the pod template (spec.template.metadata.labels)" in message
    assert "online" not in message
    w.end("pod-0")
    w.end("pod-2")
    w.wait(12)
    assert w.devices("pod-4") == w.devices("pod-5") == ["eth1"]
    assert locks(w) == {"eth1": "tier=none", "eth2": "tier=offline"}


def test_the_allocation_stores_only_the_labels_that_keys_read():
    w = cluster([TIER, o.SUBNET, {"name": "app", "podLabel": "app", "preferred": True}])
    w.show(o.affinity_driver([{"name": "team", "podLabel": "team"}], driver="other.example.com"))
    w.start("pod", "A", labels=ONLINE | {"app": "chat", "team": "red", "secret": "x"})
    assert configs(w, "pod")[1:] == [{"source": "FromClaim", **entry({"app": "chat", **ONLINE})}]
    (result,) = json.loads(claim(w, "pod")["metadata"]["annotations"][names.RECORD_ANNOTATION])["results"]
    assert (result["keys"], result["labelKeys"]) == ({"subnet": "A"}, {"tier": "online"})
    assert w.start("monitor", None, labels=ONLINE, claim={"requests": [o.request(adminAccess=True)]})
    assert configs(w, "monitor") == []


def test_pods_that_come_at_once_are_told_apart_by_their_labels():
    w = cluster()
    for number, labels in enumerate([ONLINE, OFFLINE, {}] * 3):
        pod = o.pod(f"pod-{number}")
        pod["metadata"]["labels"] = labels
        w.show(o.claim(f"pod-{number}", None), pod)
    w.run()
    assert [w.devices(f"pod-{number}") for number in range(9)] == [["eth1"], ["eth2"], []] * 3


def test_a_new_label_changes_no_lock_but_counts_for_a_pod_that_waits():
    w = cluster(devices=1)
    w.start("running", None, labels=ONLINE)
    assert w.start("first", None, labels=OFFLINE) == w.start("second", None, labels=OFFLINE) == []
    relabel(w, "running", OFFLINE)
    assert (locks(w), w.devices("first")) == ({"eth1": "tier=online"}, [])
    relabel(w, "second", ONLINE)
    assert (w.devices("first"), w.devices("second")) == ([], ["eth1"])


def test_without_a_default_the_pod_is_told_to_add_the_label():
    w = cluster([NEEDED, o.SUBNET])
    assert w.start("label", "A") == w.start("both", None) == []
    label, both = w.answers["label"].message, w.answers["both"].message
    assert f"pod has no label {LABEL} for sharing affinity key tier" in label
    assert f"Add the label {LABEL} to the pod" in label
    assert "claim" not in label
    assert f"Add the label {LABEL} to the pod" in both
    assert 'recreate the claim or its template with field "subnetID"' in both
    relabel(w, "label", ONLINE)
    assert locks(w) == {"eth1": "subnet=A,tier=online"}


def test_adding_and_removing_the_key_closes_no_device():
    w = cluster([o.SUBNET])
    w.start("old", "A", labels=ONLINE)
    declare(w, o.SUBNET, TIER)
    assert locks(w) == {"eth1": "subnet=A,tier=online"}
    assert (w.start("new", "A", labels=ONLINE), w.start("plain", "A")) == (["eth1"], ["eth2"])
    assert w.start("waiter", "A", labels=OFFLINE) == []
    declare(w, o.SUBNET)
    assert locks(w) == {"eth1": "subnet=A", "eth2": "subnet=A"}
    assert w.devices("waiter")


def test_pods_that_shared_a_refusal_are_told_apart_when_their_label_becomes_a_key():
    w = cluster([o.SUBNET], devices=1)
    w.start("holder", "A")
    for name, labels in ("first", OFFLINE), ("second", {}):
        assert w.start(name, "B", labels=labels) == []
    declare(w, o.SUBNET, NEEDED)
    assert "no label" in w.answers["second"].message
    assert "no label" not in w.answers["first"].message


def test_values_that_met_while_the_key_was_preferred_are_no_fault():
    w = cluster([{**TIER, "preferred": True}], devices=1)
    assert w.start("online", None, labels=ONLINE) == w.start("offline", None, labels=OFFLINE) == ["eth1"]
    declare(w, TIER)
    assert locks(w) == {"eth1": "tier=(several)"}
    assert "several values of key tier" in lock_table(w.engine.state)[0].devices[0].reason
    assert w.start("next", None, labels=ONLINE) == []
    assert "Separate the pods with `sharing-affinity rebalance`, or add a device" in w.answers["next"].message
    w.end("offline")
    w.wait(12)
    assert w.devices("next") == ["eth1"]


def test_an_older_holder_without_label_and_default_keeps_its_device_alone_until_it_is_labelled():
    w = cluster([], devices=1)
    w.start("old", None)
    declare(w, NEEDED)
    assert (w.start("new", None, labels=ONLINE), locks(w)) == ([], {"eth1": "tier=(none)"})
    relabel(w, "old", ONLINE)
    assert (w.devices("new"), locks(w)) == (["eth1"], {"eth1": "tier=online"})


def test_a_renamed_label_is_read_from_the_running_pods():
    w = cluster(devices=3)
    for name, old in ("online", ONLINE), ("offline", OFFLINE), ("batch", {}):
        w.start(name, None, labels=old | {"new": name})
    declare(w, {**TIER, "podLabel": "new"})
    assert locks(w) == {"eth1": "tier=online", "eth2": "tier=offline", "eth3": "tier=batch"}
    assert (w.start("plain", None), w.start("replica", None, labels={"new": "online"})) == ([], ["eth1"])


@pytest.mark.parametrize("is_of_0_5_0", [False, True])
def test_a_label_that_was_read_as_absent_stays_absent(is_of_0_5_0):
    w = cluster()
    w.start("pod", None)
    if is_of_0_5_0:
        del claim(w, "pod")["status"]["allocation"]["devices"]["config"]
        w.show(claim(w, "pod"))
    relabel(w, "pod", ONLINE)
    assert locks(w) == {"eth1": "tier=none"}


def test_an_older_claim_keeps_its_value_between_the_end_of_its_pod_and_its_own():
    w = cluster([], devices=1)
    for name in "one", "two":
        w.start(name, None, labels=ONLINE)
    declare(w, NEEDED)
    w.gone("Pod", "one", "default")
    assert w.locks() == {"eth1": "tier=online"}


def test_the_oldest_running_pod_gives_an_older_claim_its_value():
    w = cluster([])
    w.show(o.allocated(o.claim("media", None), "eth1"))
    for second, (tier, node) in enumerate([("waits", ""), ("online", "node-a"), ("offline", "node-a")]):
        named = [{"name": "nic", "resourceClaimName": "media"}]
        pod = o.pod(tier, created=f"2026-01-01T00:00:0{second}Z", nodeName=node, resourceClaims=named)
        pod["metadata"]["labels"] = {LABEL: tier}
        w.show(pod)
    w.show(o.affinity_driver([TIER]))
    assert w.locks() == w.restarted().locks() == {"eth1": "tier=online"}
    assert [one.value for one in w.lock("eth1").mixed] == ["offline", "online"]
    w.gone("Pod", "online", "default")
    assert (w.locks(), w.lock("eth1").mixed) == ({"eth1": "tier=offline"}, ())


@pytest.mark.parametrize("labels", [ONLINE, OFFLINE, {}])
@pytest.mark.parametrize("of_class", [False, True])
def test_a_claim_or_class_cannot_bring_the_entry(labels, of_class):
    w = cluster()
    device_class = o.device_class()
    device_class["spec"]["config"] = [entry(ONLINE)] if of_class else []
    w.show(device_class)
    w.start("pod", None, labels=labels, claim={"configs": [] if of_class else [entry(ONLINE)]})
    assert configs(w, "pod") == [{"source": "FromClaim", **entry({LABEL: ""} | labels)}]
    assert locks(w) == {"eth1": f"tier={labels.get(LABEL, 'none')}"}


def test_an_entry_that_another_allocator_has_copied_does_not_count():
    w = cluster()
    w.show(o.allocated(o.claim("forged", None, configs=[entry(ONLINE)]), "eth1"))
    assert configs(w, "forged") == [{"source": "FromClaim", **entry(ONLINE)}]
    w.run()
    assert locks(w) == {"eth1": "tier=none"}


def test_the_lock_outlasts_the_record():
    w = cluster()
    w.start("pod", None, labels=ONLINE)
    raw = claim(w, "pod")
    w.show({**raw, "metadata": {**raw["metadata"], "annotations": {}}})
    assert locks(w) == {"eth1": "tier=online"}


def test_a_write_that_may_still_land_holds_the_value():
    w = cluster(devices=1)
    w.start("pod", None, labels=ONLINE)
    w.show({**announced(claim(w, "pod"), w.answers["pod"].writes[0]), "status": {}})
    assert w.restarted().locks() == {"eth1": "tier=online"}


@pytest.mark.parametrize(
    ("count", "labels", "is_placed"), [(31, ONLINE, True), (32, ONLINE, False), (32, {}, True)]
)
def test_an_allocation_has_at_most_64_configs(count, labels, is_placed):
    w = cluster()
    w.show(o.device_class(config=[o.config({"n": n}) for n in range(32)]))
    own = [o.config({"n": n}) for n in range(count)]
    assert bool(w.start("pod", None, labels=labels, claim={"configs": own})) is is_placed
    assert len(configs(w, "pod")) == 64 if is_placed else "64 or more configs" in w.answers["pod"].message


def test_a_preferred_label_orders_devices_and_refuses_no_pod():
    w = cluster([{**NEEDED, "preferred": True}], options={"scoring": True, "clean_reserve": 0.0})
    labels = (ONLINE, OFFLINE, OFFLINE, ONLINE)
    assert [w.start(f"pod-{n}", None, labels=one)[0] for n, one in enumerate(labels)] == [
        "eth1",
        "eth2",
        "eth2",
        "eth1",
    ]
    assert w.start("third", None, labels={LABEL: "batch"})
    assert w.start("plain", None)


def test_accepted_values_name_the_label():
    w = cluster(acceptedValues={"tier": ["online", "none"]})
    assert w.start("typo", None, labels={LABEL: "onlin"}) == []
    message = w.answers["typo"].message
    assert f"pod label {LABEL}" in message
    assert "set the label" in message
    assert "recreate" not in message
    relabel(w, "typo", ONLINE)
    assert locks(w) == {"eth1": "tier=online"}


def test_labels_count_within_a_namespace_and_its_limit():
    w = cluster(devices=3, shareWithin="Namespace", lockLimits={"default": 1})
    assert w.start("one", None, labels=ONLINE) == w.start("two", None, labels=ONLINE) == ["eth1"]
    assert w.start("other", None, labels=ONLINE, namespace="red") == ["eth2"]
    assert w.start("beyond", None, labels=OFFLINE) == []
    assert "lock limit" in w.answers["beyond"].message
    assert locks(w) == {"eth1": "@namespace=default,tier=online", "eth2": "@namespace=red,tier=online"}


def test_a_device_keeps_the_setting_of_a_label():
    w = cluster(keepsSetting=True, options={"scoring": True})
    assert (w.start("one", None, labels=ONLINE), w.start("two", None, labels=OFFLINE)) == (["eth1"], ["eth2"])
    w.end("one")
    w.end("two")
    assert w.start("three", None, labels=OFFLINE) == ["eth2"]
    hashes = (parse_affinity_driver(o.affinity_driver([{**TIER, "podLabel": label}])) for label in "ab")
    assert len({extractors_hash(driver.extractors) for driver in hashes}) == 2


def test_a_pod_of_higher_priority_evicts_the_pods_of_another_tier():
    w = cluster(devices=1, mode="evict")
    w.start("low", None, labels=OFFLINE)
    w.start("high", None, 100, labels=ONLINE)
    w.wait(12)
    assert w.evicted == ["low"]
    w.end("low")
    w.wait(12)
    assert locks(w) == {"eth1": "tier=online"}


@pytest.mark.parametrize(
    ("wrong", "problem"),
    [
        *(({"podLabel": label}, "must be the key of a label") for label in NO_LABEL_KEYS),
        ({"podLabel": LABEL, "field": "tier"}, "exactly one of"),
        ({"podLabel": LABEL, "kind": "GpuConfig"}, "leave out apiGroup and kind"),
    ],
)
def test_an_invalid_extractor_is_refused(wrong, problem):
    with pytest.raises(BadObject, match=problem):
        parse_affinity_driver(o.affinity_driver([{"name": "tier", **wrong}]))


def test_a_driver_cannot_publish_a_label_key():
    found = parse_metadata_slice(o.metadata_slice([{**NEEDED, "expression": '""'}]))
    assert found.unsupported == ("spec.sharingAffinity[0].podLabel",)
