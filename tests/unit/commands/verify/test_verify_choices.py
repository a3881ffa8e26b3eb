"""Which device and claims `sharing-affinity verify` chooses, and what it refuses to test."""

import json

import pytest
from harness.builders import gpus, recipes
from harness.builders import objects as o

from sharing_affinity.commands.verify import planning, samples
from sharing_affinity.process.command_errors import CommandError

A, B = o.nic("a"), o.nic("b")
BROKEN = {"key": "example.com/broken", "effect": "NoSchedule"}


def adopted(devices, counters=(), extractors=(o.SUBNET,), node=None, **spec):
    driver = [o.affinity_driver(extractors, **spec), o.fence_rule()]
    return [node or o.node(), o.device_class(), *driver, *gpus.slices(devices, counters)]


def nics(*names, **fields):
    return [o.device(name, attributes={"name": {"string": name}}, **fields) for name in names]


def alike(count):
    return [o.device(f"eth{number}") for number in range(count)]


def claims(first=None, second=None):
    return [
        o.claim(subnet, subnet, requests=[o.request(**(request or {}))])
        for subnet, request in (("a", first), ("b", second))
    ]


def memory(amount):
    return {"capacity": {"requests": {"memory": amount}}}


@pytest.fixture
def plan(tmp_path):
    def made(objects, given=None, device_class=None):
        (tmp_path / "claims.json").write_text("\n".join(map(json.dumps, given or claims())))
        found = samples.read([str(tmp_path / "claims.json")], o.DRIVER)
        return planning.plan(objects, o.DRIVER, found, device_class)

    return made


def taken(test):
    return [result["device"] for result in test.allocation["devices"]["results"]]


def test_verify_keeps_the_capacity_requests_of_each_given_claim(plan):
    test = plan(adopted(gpus.by_memory(2)), claims(memory("10Gi"), memory("30Gi")))
    assert [request["capacity"] for request in test.requests] == [
        memory(m)["capacity"] for m in ("10Gi", "30Gi")
    ]
    assert test.devices() == "gpu-0 memory=10Gi"


@pytest.mark.parametrize(
    ("policy", "consumed"),
    [
        ({"default": "80Gi", "validRange": {"min": "1Gi"}}, "1Gi"),
        ({"default": "80Gi", "validRange": {"min": "0", "step": "1Mi"}}, "1Mi"),
        ({"default": "80Gi", "validValues": ["0", "20Gi", "80Gi"]}, "20Gi"),
        ({"default": "40Gi", "validRange": {"min": "1Gi"}}, "40Gi"),
        (None, "1"),
    ],
)
def test_verify_requests_the_smallest_amount_when_the_default_does_not_fit_twice(plan, policy, consumed):
    device = {**gpus.by_memory(1)[0], "capacity": {"memory": {"value": "80Gi", "requestPolicy": policy}}}
    assert plan(adopted([device])).devices() == f"gpu-0 memory={consumed}"


def test_verify_uses_the_smaller_claim_for_the_two_pods_that_share(plan):
    assert plan(adopted(gpus.by_memory(1)), claims(memory("60Gi"), memory("10Gi"))).configs == (B, A)


COUNTERS, PARTITIONS = gpus.partitioned(2)
HELD = o.allocated(o.claim("real", "a"), "gpu-0-partition-0")
ODD = [{"name": {"string": 'a "\\ \N{GRINNING FACE}'}}, {"example.com/in": {"bool": False}}, {}]


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (adopted(PARTITIONS, COUNTERS), ["gpu-0-partition-0"]),
        ([*adopted(PARTITIONS, COUNTERS), HELD], ["gpu-1-partition-0"]),
        (
            adopted(
                [{**one, "attributes": {}} for one in PARTITIONS[:3]]
                + [
                    {**PARTITIONS[3], "attributes": {}, "consumesCounters": PARTITIONS[4]["consumesCounters"]}
                ],
                COUNTERS,
            ),
            [f"gpu-0-partition-{n}" for n in range(3)],
        ),
        (adopted(gpus.by_memory(100)), ["gpu-0"]),
        (adopted(alike(40)), [f"eth{number}" for number in range(32)]),
        ([*adopted(nics("eth1", "eth2")), o.allocated(o.claim("real", "a"))], ["eth2"]),
        (adopted(nics(*"abcde", taints=[BROKEN]) + nics("f")), ["f"]),
        (adopted(nics("a", bindingConditions=["Attached"]) + nics("b")), ["b"]),
        (adopted(nics("a", allowMultipleAllocations=False) + nics("b", slots="1") + nics("c")), ["c"]),
        *(
            (adopted([o.device(f"d{n}", attributes=ODD[(first + n) % 3]) for n in range(3)]), ["d0"])
            for first in range(3)
        ),
        (adopted(nics("a"), shareWithin="Namespace"), ["a"]),
    ],
    ids=[
        *("partitions", "a partition in use", "partitions without attributes", "100 devices", "40 alike"),
        *("busy node", "taints", "binding conditions", "no room", "odd text", "other domain", "no attribute"),
        "shareWithin",
    ],
)
def test_verify_chooses_free_devices_that_its_claims_can_select(plan, objects, expected):
    assert taken(plan(objects)) == expected


def test_verify_keeps_the_selectors_and_tolerations_of_the_given_claims(plan):
    request = {
        "selectors": [o.cel(f'device.attributes["{o.DRIVER}"].name == "b"')],
        "tolerations": [{"key": BROKEN["key"], "operator": "Exists"}],
    }
    assert taken(plan(adopted(nics("a") + nics("b", taints=[BROKEN])), claims(request, request))) == ["b"]


def test_verify_drops_the_selectors_when_the_claims_select_different_devices(plan):
    a, b = ({"selectors": [o.cel(f'device.attributes["{o.DRIVER}"].name == "{name}"')]} for name in "ab")
    assert taken(plan(adopted(nics("a", "b")), claims(a, b))) == ["a"]


def test_verify_takes_the_two_settings_from_two_device_classes(plan):
    objects = [*adopted(nics("eth1")), o.device_class("a", [A]), o.device_class("b", [B])]
    test = plan(objects, [o.claim(name, requests=[o.request(device_class=name)]) for name in "ab"])
    assert [request["deviceClassName"] for request in test.requests] == ["a", "b"]
    assert test.claim("first", 0)["spec"]["devices"]["config"] == []


def test_verify_reads_the_configs_of_each_first_available_alternative_and_skips_other_drivers(plan):
    ways = [{"name": name, "deviceClassName": o.CLASS} for name in "ab"]
    mtu = o.nic(mtu=9000)
    claim = o.claim(
        "any",
        requests=[o.request("gpu", "gpu", **memory("1Gi")), {"name": "nic", "firstAvailable": ways}],
        configs=[o.config(mtu), o.config(A, ["gpu", "nic/a"]), o.config(B, ["nic/b"])],
    )
    other = o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')])
    test = plan([*adopted(nics("eth1")), other], [claim])
    assert [test.parameters(number) for number in (0, 1)] == [(mtu, A), (mtu, B)]


def test_verify_uses_the_only_matching_class_when_the_given_class_does_not_exist(plan):
    assert plan(adopted(nics("eth1")), claims({"device_class": "elsewhere"})).device_class == o.CLASS


def test_device_class_flag_replaces_a_class_without_devices(plan):
    unused = o.device_class("unused", selectors=[o.cel("false")])
    given = claims({"device_class": "unused"}, {"device_class": "unused"})
    assert (
        plan([*adopted(nics("eth1")), unused, o.device_class("also")], given, "also").device_class == "also"
    )


def test_verify_tries_another_node_when_a_node_with_many_devices_is_full(plan):
    objects = adopted(gpus.by_memory(planning.MAX_SIMULATIONS), node=o.node(allocatable={"pods": "1"}))
    assert plan([*objects, o.node("node-b"), *gpus.slices(nics("eth1"), pool="node-b")]).node == "node-b"


TIER, TEAM = ({"name": name, "podLabel": f"example.com/{name}"} for name in ("tier", "team"))


def cpus(*extractors, **spec):
    """One device. A claim without a capacity request takes all of it."""
    device = {"name": "numa0", "allowMultipleAllocations": True, "capacity": {"cpu": {"value": "2"}}}
    return adopted([device], extractors=extractors, **spec)


@pytest.mark.parametrize(
    ("default", "accepted", "expected"),
    [
        (None, None, ["verify-a", "verify-b"]),
        ("none", None, ["verify-a", "verify-b"]),
        ("verify-a", None, ["verify-a", "verify-b"]),
        (None, ["a b", "offline", "online"], ["offline", "online"]),
        ("none", ["none", "offline", "online"], ["offline", "online"]),
        ("none", ["none", "online"], ["online", "none"]),
        ("n/a", ["n/a", "online"], ["online", ""]),
    ],
)
def test_verify_chooses_two_label_values_without_a_file(default, accepted, expected):
    tier = TIER | ({"default": default} if default else {})
    objects = cpus(tier, **{"acceptedValues": {"tier": accepted}} if accepted else {})
    test = planning.plan(objects, o.DRIVER, [], None)
    labels = [test.pod("any", "", config)["metadata"]["labels"] for config in (0, 1)]
    assert labels == [{TIER["podLabel"]: value} for value in expected]
    assert test.devices() == "numa0 cpu=1"


@pytest.mark.parametrize(
    ("objects", "configs", "policy"),
    [
        (cpus(o.SUBNET, TIER, shareWithin="Namespace"), [A, B], ""),
        (cpus(o.SUBNET, TIER, shareWithin="Namespace"), [A], "label example.com/tier"),
        (cpus(o.SUBNET | {"default": "a"}, TIER), [], "label example.com/tier"),
        (cpus(TIER), [A, B], "label example.com/tier"),
        (cpus(TEAM, TIER), [], "label example.com/team"),
        (cpus(TEAM, TIER, acceptedValues={"team": ["one"]}), [], "label example.com/tier"),
        (cpus(TIER, TIER | {"name": "z"}, acceptedValues={"z": ["x", "y"]}), [], "label example.com/tier"),
        (cpus(TIER, acceptedValues={"tier": ["one"]}, shareWithin="Namespace"), [], "namespace"),
        (cpus(TIER | {"preferred": True}, shareWithin="Namespace"), [], "namespace"),
        (cpus(o.SUBNET, shareWithin="Namespace"), [A], "namespace"),
        (cpus(shareWithin="Namespace"), [], "namespace"),
    ],
)
def test_verify_pods_differ_only_in_settings_or_one_label_or_the_namespace(objects, configs, policy):
    test = planning.plan(objects, o.DRIVER, configs, None)
    assert test.policy().endswith(policy)
    differences = [
        test.parameters(0) != test.parameters(1),
        len(test.labels[0].items() ^ test.labels[1].items()) // 2,
        test.namespace("first", 0) != test.namespace("first", 1),
    ]
    assert differences == [not policy, "label" in policy, policy == "namespace"]


@pytest.mark.parametrize(
    ("objects", "configs", "said"),
    [
        (cpus(o.SUBNET, TIER), [], "values for subnet: none has one for driver [a-z.]+$"),
        (cpus(o.SUBNET, TIER), [A, {"kind": "Other"}], "configuration 2: no value for subnet$"),
        (cpus(o.SUBNET, shareWithin="Namespace"), [A, o.nic("a", mtu=9000)], "subnet: all have the same"),
        (cpus(TIER, acceptedValues={"tier": ["one"]}), [], "accepts fewer than two values for tier"),
    ],
)
def test_verify_reports_bad_configs_instead_of_testing_a_label_or_namespace(objects, configs, said):
    with pytest.raises(CommandError, match=said):
        planning.plan(objects, o.DRIVER, configs, None)


PREFERRED = {**o.PKEY, "preferred": True}


@pytest.mark.parametrize(
    ("objects", "given", "said"),
    [
        (adopted(nics("a", allowMultipleAllocations=False)), None, "has no shareable devices"),
        (adopted(nics("a", slots="1")), None, f"node-a/a has no room for two claims: .* of {o.SLOTS}"),
        (adopted(gpus.by_memory(1)), claims(memory("20Gi"), memory("70Gi")), "need 20Gi and 70Gi of memory"),
        (adopted(nics("a")), claims(memory("1Gi")), "has no capacity memory"),
        (adopted(gpus.by_memory(1)), claims(memory("90Gi")), "does not allow 90Gi of memory"),
        (adopted(alike(64)), None, "no attribute tells 64 of its devices apart"),
        (adopted(nics("a", taints=[BROKEN])), None, "cannot run the test: .*example.com/broken"),
        (adopted(nics("a"), node=o.node(allocatable={"pods": "1"})), None, "a second pod would wait"),
        ([*adopted(PARTITIONS[:5], COUNTERS), HELD], None, "has pods that use them"),
        (adopted([]), None, "has no devices with sharing affinity"),
        (adopted(nics("a"), extractors=[]), None, "has no shareWithin, and no extractors"),
        (adopted(nics("a"), extractors=[PREFERRED]), None, "only preferred ones"),
        (
            adopted(nics("a"), extractors=[o.SUBNET, PREFERRED]),
            [o.claim(key, configs=[o.config(o.nic("a", ibPKey=key))]) for key in "12"],
            "different values for subnet: all have the same",
        ),
        (
            [
                *adopted(nics("a", "b")),
                *(
                    o.device_class(n, selectors=[o.cel(f'device.attributes["{o.DRIVER}"].name == "{n}"')])
                    for n in "ab"
                ),
            ],
            claims({"device_class": "a"}, {"device_class": "b"}),
            "matches DeviceClass a and b; set --device-class",
        ),
    ],
    ids=[
        *("exclusive", "one slot", "large claims", "no such capacity", "request policy", "64 alike", "taint"),
        *("full node", "partition in use", "withdrawn", "no keys", "preferred keys", "equal required keys"),
        "disjoint classes",
    ],
)
def test_verify_names_the_cause_when_no_device_is_suitable(plan, objects, given, said):
    with pytest.raises(CommandError, match=said):
        plan(objects, given)


@pytest.mark.parametrize(
    ("recipe", "devices"),
    [
        ("nvidia-time-slicing", "gpu-0, gpu-1 memory=0 shares=1"),
        ("dra-example-driver", "gpu-0 compute=25 memory=20Gi"),
    ],
)
def test_verify_plans_a_test_from_the_manifests_of_a_recipe(recipe, devices):
    objects = recipes.objects(recipe, "SharingAffinityDriver", "DeviceClass", "Node", "ResourceSlice")
    driver = objects[0]["metadata"]["name"]
    objects = [{**raw, "metadata": o.meta(raw["metadata"]["name"])} for raw in objects]
    given = samples.read([recipes.path(recipe)], driver)
    assert planning.plan([*objects, o.fence_rule(driver)], driver, given, None).devices() == devices
