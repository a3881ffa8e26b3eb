"""`preflight -f` on a busy cluster, and what all reporters say of mixed devices."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of, workload
from harness.builders.running import with_admin_devices
from harness.cli.commands import Cli
from harness.engine.preempting import Preempting

from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.engine.adoption.effects import SEPARATE
from sharing_affinity.engine.reports.lock_table import driver_statuses
from sharing_affinity.engine.reports.mixed_keys import mixed_devices
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}
PREFERRED = {**TIER, "preferred": True}
NONE_CLEAN = ("warning", f"driver {o.DRIVER}: no device is clean")


def busy(*devices, cpu="100m"):
    """What kube-scheduler has placed. Each node has one device. A letter is the tier and subnet of a pod."""
    found = [o.device_class()]
    for number, tiers in enumerate(devices):
        node = f"n{number}"
        found += (
            o.node(node, allocatable={"cpu": "4"}),
            o.device_slice([o.device("gpu", "4", fence=False)], pool=node),
        )
        for index, tier in enumerate(tiers):
            name, containers = (
                f"{tier}{number}{index}",
                [{"name": "main", "resources": {"requests": {"cpu": cpu}}}],
            )
            pod = o.pod(name, nodeName=node, containers=containers, status={"phase": "Running"})
            pod["metadata"]["labels"] = {LABEL: tier}
            found += o.allocated(o.claim(name, tier), "gpu", pool=node), pod
    return found


def preflight(objects, *extractors, **spec):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver(extractors, **spec),))
    return list(findings(objects, proposal, Options(), "default"))


def waiting(found, verdict="wrong"):
    subjects = (one.found.partition(":")[0] for one in found if one.verdict == verdict)
    return [one.removeprefix("pod default/") for one in subjects if one.startswith("pod ")]


def of_mixing(found):
    return [(one.verdict, one.found.partition(": ")[2]) for one in found if one.check == "mixed"]


def test_preflight_gives_no_warning_for_full_devices_that_are_not_mixed():
    found = preflight(busy("aaaa", "bbbb"), TIER)
    assert {one.verdict for one in found} == {"ok"}
    assert of_mixing(found) == [("ok", "no device is mixed")]


def test_majority_pods_of_a_mixed_device_are_listed_unless_a_clean_device_exists():
    assert waiting(preflight(busy("aab", "b"), o.SUBNET)) == ["a00", "a01"]
    assert waiting(preflight(busy("aab", "b", ""), o.SUBNET)) == []


@pytest.mark.parametrize("devices", [("aab", "b"), ("aabb", "")])
def test_preflight_lists_no_workload_when_devices_are_mixed_only_by_labels(devices):
    found = preflight(busy(*devices), TIER)
    assert any("no workload would wait" in one.found for one in found)


def test_preflight_lists_a_pod_whose_replacement_lacks_cpu_on_the_other_node():
    assert waiting(preflight(busy("ab", "aa", "b", cpu="1"), o.SUBNET)) == []
    assert waiting(preflight(busy("ab", "aa", "b", cpu="2"), o.SUBNET)) == ["a00"]


@pytest.mark.parametrize("key", [TIER, PREFERRED])
def test_the_advice_for_mixed_labels_is_to_separate_the_pods(key):
    objects = busy("aab", "ab", "b")
    found = preflight(objects, key)
    assert {one.remedy for one in found if one.verdict != "ok"} == {SEPARATE}
    assert not waiting(found)
    assert of_mixing(found) == [
        ("warning", "2 of 3 devices are mixed in key tier: n1/gpu, n0/gpu"),
        ("ok", "the pods fit when kept apart: they need 2 of 3 devices"),
    ]


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
@pytest.mark.parametrize("key", [TIER, PREFERRED])
def test_preflight_warns_when_separated_pods_would_not_all_fit(key, policy):
    _, apart = of_mixing(preflight(busy("abcd", "", ""), key, allocationPolicy=policy))
    assert apart == ("warning", "the pods do not fit when kept apart: no room is left for default/d03")


def test_problem_that_the_stored_driver_already_causes_is_only_a_warning():
    found = preflight([*busy("aab", "b"), o.affinity_driver()], o.SUBNET, allocationPolicy="Spread")
    assert (waiting(found), waiting(found, "warning")) == ([], ["a00", "a01"])
    assert not any("no workload would wait" in one.found for one in found)


@pytest.mark.parametrize(
    ("other", "unavailable", "stops"), [("b", 0, True), ("b", 1, False), ("bbbb", 0, False)]
)
def test_preflight_warns_when_the_new_key_would_stop_the_next_rollout(other, unavailable, stops):
    objects = busy("aaaa", other)
    claim, pod = (raw for raw in objects if raw["metadata"]["name"] == "a00")
    pod["metadata"]["labels"]["pod-template-hash"] = "5d"
    pod["metadata"]["ownerReferences"] = [
        {"kind": "ReplicaSet", "name": "web-5d", "uid": "u", "controller": True}
    ]
    web = workload("Deployment", "web", "web-5d", strategy={"rollingUpdate": {"maxUnavailable": unavailable}})
    web["metadata"]["namespace"] = "default"
    found = preflight([*objects, web, makers_of(pod, claim)[1]], TIER)
    said = [(one.verdict, one.found.partition(",")[0]) for one in found if one.verdict != "ok"]
    rollout = [("warning", "Deployment default/web: its next rollout would stop")] * stops
    assert said == [NONE_CLEAN] * (len(other) < 4) + rollout


def test_advice_names_the_setting_or_shared_claim_that_would_keep_a_device_mixed():
    def remedy(objects, **spec):
        return next(one.remedy for one in preflight(objects, PREFERRED, **spec) if one.check == "mixed")

    objects = busy("ab", "")
    assert remedy(objects) == SEPARATE
    assert remedy(objects, shareWithin="Namespace").endswith("--clean-reserve=0")
    pod = next(raw for raw in objects if (raw["kind"], raw["metadata"]["name"]) == ("Pod", "b01"))
    pod["spec"]["resourceClaims"][0]["resourceClaimName"] = "a00"
    assert remedy(objects).startswith("give each value its own claim in place of default/a00")


def test_pods_with_an_unconverted_extended_resource_need_devices_too():
    objects = [*busy("ab", ""), o.device_class(extendedResourceName="example.com/gpu")]
    for pod in (raw for raw in objects if raw["kind"] == "Pod"):
        pod["spec"]["resourceClaims"] = []
        pod["spec"]["containers"][0]["resources"] = {"limits": {"example.com/gpu": "1"}}
        pod["status"]["extendedResourceClaimStatus"] = {"resourceClaimName": pod["metadata"]["name"]}
    assert of_mixing(preflight(objects, PREFERRED))[1][1].endswith("they need 2 of 2 devices")


def test_locks_shows_a_preferred_value_only_if_all_holders_of_the_device_have_it(tmp_path, capsys):
    cli = Cli(tmp_path, capsys)
    file = cli.file(*busy("aa", "ab"), o.affinity_driver([PREFERRED]))
    pools = cli.answer("locks", "-f", file)["pools"]
    assert [pool["devices"][0].get("preferred") for pool in pools] == [{"tier": "a"}, None]
    assert "n0 gpu Locked tier=a " in " ".join(cli.run("locks", "-f", file)[1].split())


def test_preflight_omits_a_pod_that_could_not_be_replaced_even_without_the_driver():
    cordoned = o.node("n0") | {"spec": {"unschedulable": True}}
    found = preflight([*busy("aa", "bbbb"), cordoned], TIER)
    assert [(one.verdict, one.found.partition(",")[0]) for one in found if one.verdict != "ok"] == [
        NONE_CLEAN
    ]


@pytest.mark.parametrize(
    ("at_first", "label", "key", "lock"),
    [
        ([], "b", TIER, {"tier": "(several)"}),
        ([PREFERRED], "b", PREFERRED, {}),
        ([TIER], "a", TIER, {"tier": "a"}),
    ],
    ids=["older holders", "preferred", "relabelled"],
)
def test_commands_and_conditions_agree_on_a_mixed_device_and_report_no_error(
    tmp_path, capsys, at_first, label, key, lock
):
    w = Preempting("off", o.node(), o.affinity_driver(at_first), o.device_slice([o.device()]))

    def conditions():
        view = driver_view(driver_statuses(w.engine.state, w.now)[0], rules_served=False)
        return {one["type"]: one["message"] for one in view["conditions"] if one["status"] == "False"}

    assert w.start("one", None, labels={LABEL: "a"}) == w.start("two", None, labels={LABEL: label})
    w.show(o.affinity_driver([key]))
    assert bool(conditions()) is (label == "b")
    w.change(("default", "two"), "metadata", labels={LABEL: "b"})
    cli, line = Cli(tmp_path, capsys), "eth1 is mixed (tier=a: default/one; tier=b: default/two)"
    file = cli.file(*w.objects.values())
    simulated = cli.answer("simulate", "-f", file, warning=line if key is TIER else "")
    for pool in cli.answer("locks", "-f", file)["pools"][0], simulated:
        assert [(one["lock"], one["mixed"]) for one in pool["devices"]] == [(lock, {"tier": ["a", "b"]})]
    assert line in " ".join(cli.run("locks", "-f", file, "-o", "wide")[1].split())
    (of_doctor,) = mistakes(Snapshot(w.engine, []))
    assert of_doctor in preflight(w.objects.values(), key)
    assert "1 of 1 devices are mixed" in of_doctor.found
    assert "1 of 1 devices are mixed" in conditions()["PodsSeparated"]
    assert (len(conditions()), mixed_devices(w.engine.state), w.events) == (1, (), [])
    w.end("two")
    assert not conditions()


@pytest.mark.parametrize(
    ("keys", "spec", "expected"),
    [
        ([TIER], {}, "is 25%, which keeps 5 of 8 devices clean for other values; pods can spread to 1 more"),
        ([TIER], {"maxExtraDevices": 1}, "is 1, which keeps 6 of 8 devices clean for other values"),
        ([TIER], {"allocationPolicy": "Pack"}, None),
        ([PREFERRED], {}, None),
        ([], {}, None),
        ([], {"maxExtraDevices": 1}, "has no effect without a required key or shareWithin"),
    ],
)
def test_preflight_counts_the_devices_that_the_limit_keeps_clean(keys, spec, expected):
    found = preflight(busy("aa", "a", *[""] * 6), *keys, **{"allocationPolicy": "Spread"} | spec)
    said = [one.found.partition("maxExtraDevices ")[2] for one in found if "maxExtraDevices" in one.found]
    assert said == ([expected] if expected else [])


def test_preflight_does_not_count_a_device_for_admin_access():
    def said(objects):
        return [one.found for one in preflight(objects, TIER, allocationPolicy="Spread")]

    for devices in (("aa", "a", *[""] * 6), ("ab", "a", ""), ("a", "b")):
        assert said(with_admin_devices(busy(*devices))) == said(busy(*devices))


def test_preflight_counts_the_limit_for_each_model_and_without_unusable_devices():
    objects = [o.device_class()]
    for node, model in (("n0", "A100"), ("n1", "A100"), ("n2", "L4")):
        devices = [
            o.device(f"gpu{n}", "4", fence=False, attributes={"model": {"string": model}}) for n in range(8)
        ]
        objects += o.node(node), o.device_slice(devices, pool=node)
    objects[3]["spec"]["unschedulable"] = True
    found = preflight(objects, TIER, allocationPolicy="Spread", maxExtraDevices=3)
    assert [one.found.partition("keeps ")[2] for one in found if "maxExtraDevices" in one.found] == [
        f"5 of 8 devices of model {model} clean for other values; pods can spread to 3 more"
        for model in ("A100", "L4")
    ]
