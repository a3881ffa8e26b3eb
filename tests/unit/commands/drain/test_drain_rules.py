"""Which claims a drain waits for, and how it reads its arguments."""

import pytest
from harness.builders import objects as o
from harness.builders.running import TIER, dump, find, pending

from sharing_affinity.api import names
from sharing_affinity.api.core.local_data import SAFE_TO_EVICT, SAFE_VOLUMES
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of, cordoned_device
from sharing_affinity.api.dra.taints import parse_taint_rule
from sharing_affinity.api.stored import marks, record
from sharing_affinity.commands.drain import obstacles
from sharing_affinity.commands.drain.holders import parse_holder, parse_user

ETH1 = DeviceName(o.DRIVER, "node-a", "eth1")
RECORD = record.Record("1", o.EPOCH, (record.RecordedResult("nic", *ETH1, "", ()),))


def recorded(**metadata):
    return o.claim("a", "a", annotations={names.RECORD_ANNOTATION: record.encode(RECORD)}, **metadata)


def test_claim_holds_its_device_during_an_unfinished_allocation_but_not_after_deallocation():
    begun = parse_holder(recorded(finalizers=[names.DELETE_PROTECTION_FINALIZER]))
    assert (begun.devices, list(obstacles.of_claim(begun))) == ({ETH1}, [])
    assert parse_holder(recorded()) is None


@pytest.mark.parametrize("consumers", [[], [marks.GUARD_ENTRY]], ids=["unreserved", "guarded"])
def test_drain_waits_for_the_operator_to_deallocate_its_own_unused_claim(consumers):
    raw = o.allocated(recorded(), share=None)
    raw["status"]["reservedFor"] = consumers
    holder = parse_holder(raw)
    assert list(obstacles.of_claim(holder)) == []
    assert obstacles.awaited(holder) == "claim default/a: the operator has to release it"


def test_claim_reserved_for_a_pod_group_blocks_a_drain():
    raw = o.allocated(o.claim("a", "a"))
    group = {"apiGroup": "scheduling.k8s.io", "resource": "podgroups", "name": "gang", "uid": "1"}
    raw["status"]["reservedFor"] = [group]
    (obstacle,) = obstacles.of_claim(parse_holder(raw))
    assert "is reserved for podgroups/gang" in obstacle


@pytest.mark.parametrize(
    ("volume", "annotations", "is_kept"),
    [
        ({}, {}, True),
        ({"medium": "Memory"}, {}, False),
        ({}, {SAFE_TO_EVICT: "true"}, False),
        ({}, {SAFE_VOLUMES: "scratch"}, False),
        ({}, {SAFE_VOLUMES: "other"}, True),
    ],
)
def test_drain_refuses_an_empty_dir_only_if_capacity_does(cli, volume, annotations, is_kept):
    pods = {"A": {"volumes": [{"name": "scratch", "emptyDir": volume}]}}
    objects = dump("A", "A", keys=[TIER], kinds={"A": "StatefulSet"}, pods=pods)
    for name in ("online-a-0", "online-a-1"):
        find(objects, "Pod", name)["metadata"]["annotations"] = annotations
    (driver,) = cli.answer("capacity", "-f", cli.file(*objects, *pending()))["drivers"]
    user = parse_user(find(objects, "Pod", "online-a-0"))
    refusals = list(obstacles.of_pod(user, "", obstacles.Consent(), newcomer=False))
    assert (bool(refusals), not driver["drains"]) == (is_kept, is_kept)


def test_only_a_rule_with_the_cordon_taint_for_one_device_counts_as_a_cordon():
    rule = cordon_of(ETH1, names.RESOURCE_API_VERSION)
    assert cordoned_device(parse_taint_rule(rule)) == ETH1
    for change in (
        {"deviceSelector": {"driver": ETH1.driver, "pool": ETH1.pool}},
        {"taint": {**rule["spec"]["taint"], "effect": "NoExecute"}},
        {"taint": {**rule["spec"]["taint"], "key": names.FENCE_KEY}},
    ):
        assert cordoned_device(parse_taint_rule({**rule, "spec": rule["spec"] | change})) is None


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("drain device eth1", "such as node-1/eth1"),
        ("uncordon device node-1/", "such as node-1/eth1"),
        ("drain devices a/b", 'did you mean "device"?'),
        ("drain node n1 --driver d", "--driver is only for a device"),
        ("drain device a/b --timeout=-1", "must be 0 or a duration"),
        ("drain device a/b --settle=nan", "must be 0 or a duration"),
        ("drain device a/b --dry-run=true", "use one of none, client, server"),
        ("drain device a/b --dry-run none", "unknown argument none"),
    ],
)
def test_drain_and_uncordon_exit_with_2_for_bad_arguments(cli, tmp_path, words, said):
    code, out, err = cli.run(*words.split(), "--kubeconfig", str(tmp_path / "none"))
    assert (code, out, said in err) == (2, "", True), err
