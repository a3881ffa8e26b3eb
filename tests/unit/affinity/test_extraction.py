"""Which configs are in scope, and their keys, both live and after a restart."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.engine import DeviceState, Reason

JSON = dict[str, Any]


def any_of(name: str, *alternatives: tuple[str, str]) -> JSON:
    """A firstAvailable request; each alternative is (name, selector)."""
    return {
        "name": name,
        "firstAvailable": [
            {"name": sub, "deviceClassName": o.CLASS, "selectors": [o.cel(selector)]}
            for sub, selector in alternatives
        ],
    }


def stored(w: World, name: str) -> list[JSON]:
    raw = w.objects[("ResourceClaim", "default", name)]
    return list(raw["status"]["allocation"]["devices"].get("config", []))


# https://github.com/kubernetes/kubernetes/issues/139803
def test_config_of_two_subrequests_does_not_widen_to_other_requests() -> None:
    w = nics()
    got = w.place(
        "pod",
        requests=[any_of("nic", ("fast", "true"), ("slow", "true")), o.request("mgmt")],
        configs=[o.config(o.nic("A"), ["nic/fast", "nic/slow"]), o.config(o.nic("B"), ["mgmt"])],
    )
    assert got == ["eth1", "eth2"]
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}
    assert stored(w, "pod")[0]["requests"] == ["nic/fast", "nic/slow"]
    assert w.restarted().locks() == w.locks()


def test_request_list_that_covers_all_is_left_out_and_means_all() -> None:
    w = nics()
    w.place(
        "pod", requests=[o.request("nic"), o.request("mgmt")], configs=[o.config(o.nic("A"), ["nic", "mgmt"])]
    )
    assert "requests" not in stored(w, "pod")[0]
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=A"}


# https://github.com/kubernetes/kubernetes/issues/134789
def test_class_configs_say_which_request_they_are_for() -> None:
    w = nics(o.device_class("nic-a", [o.nic("A")]), o.device_class("nic-b", [o.nic("B")]))
    w.place("pod", requests=[o.request("r0", "nic-a"), o.request("r1", "nic-b")])
    assert w.locks() == {"eth1": "subnet=A", "eth2": "subnet=B"}
    assert [(c["source"], c["requests"]) for c in stored(w, "pod")] == [
        ("FromClass", ["r0"]),
        ("FromClass", ["r1"]),
    ]
    assert w.restarted().locks() == w.locks()


def test_two_requests_of_one_class_share_one_entry() -> None:
    w = nics(o.device_class("nic-a", [o.nic("A")]))
    w.place("pod", requests=[o.request("r0", "nic-a"), o.request("r1", "nic-a")])
    assert [c["source"] for c in stored(w, "pod")] == ["FromClass"]
    assert "requests" not in stored(w, "pod")[0]


def test_ambiguous_class_configs_of_an_old_allocation_make_the_lock_unknown() -> None:
    raw = o.claim("old", requests=[o.request("r0", "nic-a"), o.request("r1", "nic-b")])
    raw = o.allocated(raw, requests=["r0", "r1"])
    devices = raw["status"]["allocation"]["devices"]
    devices["results"][1]["device"] = "eth2"
    devices["config"] = [{"source": "FromClass", **o.config(o.nic(s))} for s in ("A", "B")]
    w = nics(raw)
    assert [w.lock(d).state for d in ("eth1", "eth2")] == [DeviceState.UNRECONSTRUCTABLE] * 2


# https://github.com/kubernetes-sigs/dra-example-driver/pull/257
@pytest.mark.parametrize("scope", ["nic", "nic/silver"])
def test_config_of_parent_or_chosen_alternative_is_in_scope(scope: str) -> None:
    w = nics()
    w.place(
        "pod",
        requests=[any_of("nic", ("gold", "false"), ("silver", "true"))],
        configs=[o.config(o.nic("A"), [scope])],
    )
    raw = w.objects[("ResourceClaim", "default", "pod")]
    assert raw["status"]["allocation"]["devices"]["results"][0]["request"] == "nic/silver"
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=A"}


# https://github.com/kubernetes-sigs/dra-driver-cpu/pull/269
@pytest.mark.parametrize("requests", [None, [], ["nic"]])
def test_absent_empty_and_full_request_lists_are_the_same(requests: list[str] | None) -> None:
    config = o.config(o.nic("A"))
    if requests is not None:
        config["requests"] = requests
    w = nics()
    w.place("pod", configs=[config])
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=A"}


def two_kinds(expression: str) -> World:
    return nics(extractors=[{"name": "mode", "expression": expression}])


GPU = o.config({"kind": "GpuConfig", "sharing": "MPS"})
MIG = o.config({"kind": "MigDeviceConfig", "profile": "1g"})


# https://github.com/kubernetes/enhancements/issues/5981
def test_an_extractor_without_a_check_of_the_kind_gives_conflicting_values() -> None:
    w = two_kinds("object.kind")
    refused = w.refuse("pod", configs=[GPU, MIG])
    assert refused.reason is Reason.CLAIM_ERROR
    assert w.locks() == {}


def keyed(**extractor: Any) -> World:
    """A pool with one extractor of the key ``mode``."""
    return nics(extractors=[{"name": "mode", **extractor}])


def test_an_extractor_evaluates_only_configs_of_its_group_and_kind() -> None:
    """Without a guard: ``sharing`` is missing in the other config."""
    w = keyed(apiGroup="gpu.example", kind="GpuConfig", expression="parameters.sharing")
    gpu = o.config({"apiVersion": "gpu.example/v1beta1", "kind": "GpuConfig", "sharing": "MPS"})
    w.place("pod", configs=[gpu, MIG])
    assert w.restarted().locks() == w.locks() == {"eth1": "mode=MPS"}
    assert "no value for sharing affinity key" in w.refuse("other", configs=[MIG]).message


@pytest.mark.parametrize("configs", [[], [MIG]])
def test_an_expression_that_does_not_compile_is_an_error_without_any_config(configs: list[JSON]) -> None:
    w = keyed(kind="GpuConfig", expression="config.sharing")
    assert w.refuse("pod", configs=configs).reason is Reason.SLICE_ERROR


@pytest.mark.parametrize("parameters", [None, [], "text", 7])
def test_parameters_that_are_not_an_object_are_an_error(parameters: Any) -> None:
    """Whatever the extractor reads, the type of the config is unknown."""
    w = keyed(kind="GpuConfig", expression="parameters.sharing")
    assert w.refuse("pod", configs=[GPU, o.config(parameters)]).reason is Reason.SLICE_ERROR


@pytest.mark.parametrize("number", [9007199254740993, 2**63 - 1, -(2**63)])
def test_numbers_keep_all_their_digits(number: int) -> None:
    w = keyed(expression="string(parameters.id)")
    w.place("pod", configs=[o.config({"id": number})])
    assert w.restarted().locks() == w.locks() == {"eth1": f"mode={number}"}


# https://github.com/cilium/cilium/pull/47389
def test_a_missing_field_in_a_config_fails_only_its_own_pod() -> None:
    w = two_kinds('object.apiVersion == "v1" ? "x" : ""')
    refused = w.refuse("pod", configs=[o.config({"vlan": 1001, "podIfName": "sriov0"})])
    assert refused.reason is Reason.SLICE_ERROR
    assert w.place("good", configs=[o.config({"apiVersion": "v1"})]) == ["eth1"]


# https://github.com/k8snetworkplumbingwg/dra-driver-sriov/blob/main/demo/vfio-driver/vfio-driver-config.yaml
def test_values_of_the_claim_win_over_those_of_the_class() -> None:
    w = nics(o.device_class("nic-a", [o.nic("default")]))
    w.place("pod", requests=[o.request(device_class="nic-a")], configs=[o.config(o.nic("A"))])
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=A"}


def test_the_class_alone_can_set_a_key() -> None:
    w = nics(o.device_class("nic-a", [o.nic("default")]))
    w.place("pod", requests=[o.request(device_class="nic-a")])
    assert w.restarted().locks() == w.locks() == {"eth1": "subnet=default"}


def test_class_and_claim_can_each_set_a_key() -> None:
    w = World(
        o.node(),
        o.device_class("nic-a", [o.nic("default")]),
        o.metadata_slice([o.SUBNET, o.PKEY]),
        o.device_slice(),
    )
    w.place("pod", requests=[o.request(device_class="nic-a")], configs=[o.config(o.nic(ibPKey="7"))])
    assert w.restarted().locks() == w.locks() == {"eth1": "pkey=7,subnet=default"}


def test_requests_of_one_claim_with_different_keys_never_share_a_device() -> None:
    w = nics(devices=[o.device("eth1")])
    w.refuse(
        "pod",
        requests=[o.request("a"), o.request("b")],
        configs=[o.config(o.nic("A"), ["a"]), o.config(o.nic("B"), ["b"])],
    )
    assert w.locks() == {}


def test_values_are_taken_verbatim() -> None:
    w = nics()
    for index, value in enumerate(["0x8001", "0X8001"]):
        assert w.place(f"pod{index}", value) == [f"eth{index + 1}"]
    for value in ("32769", " 0x8001", "é", "e\u0301"):
        w.refuse(f"refused-{value.encode().hex()}", value)


def test_long_values_are_shortened_in_messages() -> None:
    w = nics()
    w.place("one", "A" * 5000)
    w.place("two", "line\nbreak")
    refused = w.refuse("three", "B" * 5000)
    assert len(refused.message) < 600
    assert "\n" not in refused.message
