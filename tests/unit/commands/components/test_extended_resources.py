"""What ``preflight`` and ``doctor`` find if a DeviceClass converts its extended resource."""

import re

import pytest
import yaml
from harness.builders import objects as o
from harness.builders import recipes
from harness.builders.apps import workload
from harness.control_plane import extended as x

from sharing_affinity.api import parse_class
from sharing_affinity.api.sharing.extended_resources import POLICY, implicit_name, template
from sharing_affinity.commands.components import extended_resources
from sharing_affinity.commands.components.conversion import mentions
from sharing_affinity.commands.components.conversion.samples import samples
from sharing_affinity.commands.preflight import adoption
from sharing_affinity.engine import Options
from sharing_affinity.engine.adoption.replay import Outlook
from sharing_affinity.runtime.reporting.others_affected import condition

NIC = "example.com/nic"
GUARD = "sharing-affinity-operator-templates"
POLICIES = [
    {"kind": f"{kind}AdmissionPolicy{end}", "metadata": {"name": name}}
    for kind, name in (("Mutating", POLICY), ("Validating", GUARD))
    for end in ("", "Binding")
]
OPTED_OUT = {"kind": "Namespace", "metadata": o.meta("default", labels=x.KEEP)}
BOUND = {"phase": "Running", "conditions": [{"type": "PodScheduled", "status": "True"}]}


def device_class(name=o.CLASS, subnet="A", labels=x.CONVERT, resource=NIC):
    made = o.device_class(name, [o.nic(subnet)] if subnet else [], extendedResourceName=resource)
    made["metadata"]["labels"] = labels
    return made


def pod(name, node="", labels=None, resource=NIC, second=0):
    where = {"nodeName": node, "status": BOUND} if node else {}
    created = f"2026-01-01T00:00:0{second}Z"
    made = o.pod(name, created=created, containers=[x.container({resource: 1})], resourceClaims=[], **where)
    made["metadata"]["labels"] = labels or {}
    return made


def namespaced(kind, **spec):
    return {"kind": kind, "metadata": {"namespace": "default", "name": "rules"}, "spec": spec}


def problems(*objects, classes=(), policies=POLICIES):
    views = [parse_class(raw) for raw in (device_class(), *classes)]
    found = extended_resources.findings(views, [*policies, *objects])
    return [f"{one.verdict}: {one.found}" for one in found if one.verdict != "ok"]


def limits(**limit):
    return namespaced("LimitRange", limits=[{"type": "Container", **limit}])


PRIORITY = {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "Exists"}]}


@pytest.mark.parametrize(
    ("rule", "text"),
    [
        (namespaced("ResourceQuota", hard={f"requests.{NIC}": "1"}, scopes=["Terminating"]), "has scopes"),
        (
            namespaced(
                "ResourceQuota", hard={f"requests.{implicit_name(o.CLASS)}": "1"}, scopeSelector=PRIORITY
            ),
            "has scopes",
        ),
        (limits(max={NIC: "2"}, default={NIC: "0"}), f"bounds {NIC}"),
        (limits(min={NIC: "1"}), f"bounds {NIC}"),
    ],
)
def test_quota_or_limit_range_that_conversion_breaks_is_reported_unless_the_namespace_opts_out(rule, text):
    assert [one.startswith(f"wrong: {rule['kind']} default/rules {text}") for one in problems(rule)] == [True]
    assert problems(rule, OPTED_OUT) == []


def test_quota_or_limit_range_that_conversion_does_not_break_is_not_reported():
    unscoped = namespaced("ResourceQuota", hard={f"requests.{NIC}": "1"})
    other = namespaced("ResourceQuota", hard={"cpu": "1"}, scopes=["Terminating"])
    assert problems(unscoped, other, limits(default={NIC: "1"}, max={"cpu": "1"})) == []


def test_device_plugin_that_offers_the_converted_resource_is_reported():
    nodes = [o.node("plugin", allocatable={NIC: "4"}), o.node("former", allocatable={NIC: "0"})]
    offered = f"a device plugin offers {NIC} on plugin, but not to converted pods"
    assert problems(*nodes, pod("kept", "plugin", x.KEEP)) == [f"warning: {offered}"]
    assert problems(*nodes, pod("p", "plugin")) == [f"wrong: {offered}, such as the successors of default/p"]


PLUGIN = o.node("plugin", allocatable={NIC: "4"})


def test_remedy_for_a_pod_that_waits_for_a_device_plugin_is_a_separate_resource_name():
    (found,) = extended_resources.findings([parse_class(device_class())], [*POLICIES, PLUGIN, pod("p")])
    assert (found.verdict, "a resource name of its own" in found.remedy) == ("wrong", True)
    own = parse_class(device_class(resource="example.com/own"))
    assert [one.verdict for one in extended_resources.findings([own], [*POLICIES, PLUGIN, pod("p")])] == [
        "ok"
    ]


def test_workload_without_pods_is_reported_when_conversion_would_take_its_device_plugin():
    def verdict(*more, labels=None, **spec):
        raw = workload("Job", "w", "", {"containers": [x.container({NIC: 1})], "resourceClaims": [], **spec})
        raw["spec"]["template"]["metadata"] = {"labels": labels or {}}
        (found,) = problems(PLUGIN, raw | {"metadata": o.meta("w", "default")}, *more)
        return found.partition(":")[0]

    assert verdict() == "wrong"
    assert verdict(OPTED_OUT) == verdict(labels=x.KEEP) == verdict(nodeSelector={"dra": "yes"}) == "warning"


def test_two_converting_classes_for_one_resource_are_reported():
    assert problems(classes=[device_class("stock", labels={})]) == []
    (found,) = problems(classes=[device_class("newer")])
    assert found.startswith(f"wrong: DeviceClasses newer, {o.CLASS} all stand for {NIC}")


def test_unconverted_pods_are_reported_only_while_they_are_pending():
    (found,) = problems(pod("waiting"), pod("running", "node-a"), pod("kept", labels=x.KEEP))
    assert found.startswith(f"wrong: pods default/waiting wait with {NIC} unconverted")


@pytest.mark.parametrize("missing", range(4))
def test_missing_conversion_policy_or_binding_is_reported(missing):
    (found,) = problems(policies=[one for one in POLICIES if one is not POLICIES[missing]])
    assert ("no policy converts pods" if missing < 2 else f"{GUARD} is missing") in found


def test_missing_conversion_policies_are_not_reported_before_the_install():
    (found,) = extended_resources.findings([parse_class(device_class())], [], installed=False)
    assert found.verdict == "ok"


def test_foreign_template_with_a_conversion_name_is_reported_only_if_its_spec_differs():
    made = template("default", [1], parse_class(device_class()))
    same = {**made, "metadata": {"namespace": "default", "name": made["metadata"]["name"]}}
    other = {**same, "spec": {"spec": o.claim("c", "B")["spec"]}}
    assert problems(made, same) == []
    assert [f"default/extended-1.{o.CLASS}" in one for one in problems(other)] == [True]


def test_conversion_is_reported_when_no_device_class_has_its_label():
    def verdicts(*objects):
        return [one.verdict for one in extended_resources.without_class(objects)]

    assert verdicts(*POLICIES, device_class(labels={})) == ["wrong"]
    assert verdicts(*POLICIES, device_class()) == verdicts(device_class(labels={})) == []


@pytest.mark.parametrize(
    ("rego", "count"),
    [(f'limits["{NIC}"] > 1', 1), (f'limits["{NIC}-fast"]', 0), (f'limits["{NIC}"]; spec.resourceClaims', 0)],
)
def test_policy_that_mentions_the_converted_resource_but_no_claims_is_reported(rego, count):
    policy = {
        "kind": "ConstraintTemplate",
        "metadata": {"name": "one"},
        "spec": {"targets": [{"rego": rego}]},
    }
    assert len(list(mentions.findings([policy], [NIC]))) == count


def test_dry_run_samples_cover_each_namespace_before_a_second_workload():
    pods = [pod(name, "node-a", {"app": name[0]}) for name in ("a1", "a2", "b1")]
    for raw in pods:
        raw["metadata"]["ownerReferences"] = [{"name": raw["metadata"]["labels"]["app"]}]
    chosen = samples(parse_class(device_class()), ["empty", "default"], [pod("kept", labels=x.KEEP), *pods])
    assert [one.metadata.get("labels") for one in chosen] == [{"app": "a"}, None, {"app": "b"}]


# The replay of an adoption.

DRIVER = o.affinity_driver([{"name": "subnet", "expression": 'parameters.?subnetID.orValue("")'}])


def replayed(*live, files=(), devices=("eth1",), verdict="wrong"):
    pool = o.device_slice([o.device(name, fence=False) for name in devices])
    proposal = adoption.Proposal((o.DRIVER,), (DRIVER, *files))
    found = adoption.findings([o.node(), pool, *live], proposal, Options(), "default")
    return [one.found for one in found if one.verdict == verdict]


def test_unconverted_class_gets_only_a_note_when_no_pod_uses_it():
    stock = device_class(labels={})
    note = f"new pods that request {NIC} would wait, unless DeviceClass {o.CLASS} converts the resource"
    assert replayed(stock) == []
    assert any(one.startswith(note) for one in replayed(stock, verdict="ok"))
    assert not any(one.startswith(note) for one in replayed(device_class(), verdict="ok"))
    shown = condition(Outlook(unconverted=((o.CLASS, NIC, False),)))
    assert (shown["status"], note in shown["message"]) == ("False", True)


def test_note_advises_against_conversion_when_a_device_plugin_offers_the_resource():
    live = (device_class(labels={}), PLUGIN, pod("running", "plugin"), pod("waiting"))
    assert replayed(*live) == []
    (note,) = (one for one in replayed(*live, verdict="ok") if NIC in one)
    assert re.search("keep using the device plugin; .* a resource name of its own", note)


def test_preflight_accepts_running_pods_whose_replacements_will_be_converted():
    stock, running = device_class(labels={}), pod("running", "node-a")
    assert len(replayed(stock, running)) == 1
    assert replayed(stock, running, files=[device_class()]) == []
    assert replayed(device_class(), running, files=[stock]) == []  # the file leaves the label as it is
    for unconverted in ([pod("p")], [pod("p", "node-a", x.KEEP)], [running, OPTED_OUT]):
        assert ["requests extended resource" in one for one in replayed(device_class(), *unconverted)] == [
            True
        ]


def test_preflight_reports_a_converting_class_whose_claims_would_have_no_key():
    of_class, of_pod = replayed(device_class(subnet=None), pod("p", "node-a"))
    assert of_class.startswith(f"DeviceClass {o.CLASS}: ")
    assert of_pod.startswith(f"pod default/p (template extended-1.{o.CLASS}): ")


def test_preflight_reports_running_pods_of_two_classes_that_share_one_device():
    live = []
    for second, subnet in enumerate("ab"):
        owner = pod(subnet, "node-a", resource=f"example.com/{subnet}", second=second)
        owners = [
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "controller": True,
                **{k: owner["metadata"][k] for k in ("name", "uid")},
            }
        ]
        claim = o.claim(
            f"{subnet}-extended-resources", subnet, requests=[o.request(device_class=subnet)],
            created=owner["metadata"]["creationTimestamp"], ownerReferences=owners,
        )  # fmt: skip
        live += [
            device_class(subnet, subnet, resource=f"example.com/{subnet}"),
            owner,
            o.allocated(claim, "eth1"),
        ]
    assert [one.partition(":")[0] for one in replayed(*live)] == ["device node-a/eth1", "pod default/b"]
    assert [one.partition(":")[0] for one in replayed(*live, devices=("eth1", "eth2"))] == [
        "device node-a/eth1"
    ]


def test_manifests_of_the_nvidia_page_pass_preflight(cli):
    page = (recipes.EXAMPLES.parent / "docs/tasks/nvidia.md").read_text()
    blocks = (yaml.safe_load(block) for block in re.findall(r"```yaml title\S+\n(.*?)```", page, re.DOTALL))
    own, driver, short = blocks
    stock = recipes.objects("nvidia-time-slicing", "DeviceClass", "Node", "ResourceSlice")
    labelled = [*stock, own]
    proposal = adoption.Proposal((driver["metadata"]["name"],), (driver,))

    def verdicts(*live):
        return {one.verdict for one in adoption.findings(live, proposal, Options(), "default")}

    running = pod("running", "node-g", resource="nvidia.com/gpu")
    assert verdicts(*stock) == verdicts(*labelled, running) == {"ok"}
    assert "wrong" in verdicts(*stock, running)
    assert "would wait, unless" not in str(list(adoption.findings(labelled, proposal, Options(), "default")))
    pods = [
        x.pod(name, x.container({resource: 1}))
        for name, resource in (("a", "nvidia.com/gpu"), ("b", "example.com/gpu-short"))
    ]
    found = cli.answer("simulate", "-f", cli.file(*labelled, *proposal.objects, short, *pods))
    assert [device["lock"]["gpu"] for device in found["devices"]] == ["None", "TimeSlicing:Short"]
