"""`preflight -f`: the workloads that would wait if a SharingAffinityDriver existed."""

import itertools

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of
from harness.builders.outages import TOLERANT, taints
from harness.engine import memory
from harness.engine.worlds import World

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.engine.adoption.replay import replay
from sharing_affinity.engine.reports.inventory import inventory
from sharing_affinity.engine.workloads.objects import Answers
from sharing_affinity.runtime.reporting.others_affected import condition

GPU = "gpu.example.com"
SUBNET = {"name": "subnet", "expression": 'parameters.?subnetID.orValue("")'}
ROOT = {"attributes": {"resource.kubernetes.io/pcieRoot": {"string": "pci0"}}}
CLUSTER = [
    o.node(),
    o.device_class(),
    o.device_slice([o.device(name, fence=False, **ROOT) for name in ("eth1", "eth2")]),
    o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]),
    o.device_slice([{"name": "gpu0", **ROOT}], pool="gpus", driver=GPU, nodeName="node-a"),
]
NIC = o.affinity_driver([SUBNET])
WITH_GPU = (NIC, o.affinity_driver([], GPU))
WITH_DEFAULT = (o.affinity_driver([{**SUBNET, "default": "A"}]),)


def wrong(*live, files=(NIC,), controllers=None, **options):
    """What the command prints, for each finding that is not good."""
    drivers = tuple(raw["metadata"]["name"] for raw in files if raw["kind"] == "SharingAffinityDriver")
    found = findings([*CLUSTER, *live], Proposal(drivers, files), Options(**options), "default", controllers)
    return [f"{f.found} => {f.remedy}" for f in found if f.verdict != "ok"]


def template(name, *args, **claim):
    made = o.claim(name, *args, **claim)
    return {**made, "kind": "ResourceClaimTemplate", "spec": {"spec": made["spec"]}}


def either(*classes):
    return {"name": "nic", "firstAvailable": [{"name": c, "deviceClassName": c} for c in classes]}


def running(name, subnet, device="eth1", second=0, **spec):
    created = f"2026-01-01T00:00:{second:02}Z"
    claim = o.allocated(o.claim(name, subnet, created=created), device)
    return [claim, o.pod(name, created=created, nodeName="node-a", status={"phase": "Running"}, **spec)]


ALIGNED = {
    "requests": [o.request(), o.request("gpu", "gpu")],
    "constraints": [{"matchAttribute": "resource.kubernetes.io/pcieRoot"}],
}
TWO_CONFIGS = {"configs": [o.config(o.nic("A")), o.config(o.nic("B"))]}


@pytest.mark.parametrize(
    ("claim", "remedy", "cured_by"),
    [
        ({"subnet": None}, "give the extractor a default", WITH_DEFAULT),
        ({"configs": [o.config({"kind": "Other"})]}, "correct the extractor's apiGroup, kind", WITH_DEFAULT),
        (TWO_CONFIGS, "set configPrecedence: Last", (o.affinity_driver([SUBNET], configPrecedence="Last"),)),
        (ALIGNED, f"create a SharingAffinityDriver named {GPU} with an empty list", WITH_GPU),
        ({"requests": ALIGNED["requests"]}, "split it into two claims", WITH_GPU),
        ({"requests": [either(o.CLASS, "gpu")]}, "with an empty list for the other driver", WITH_GPU),
        (
            {"requests": [either("gpu", o.CLASS)], "subnet": None},
            "give the extractor a default",
            WITH_DEFAULT,
        ),
    ],
    ids=["no config", "kind", "two configs", "aligned", "two drivers", "first choice", "lost second choice"],
)
@pytest.mark.parametrize("subject", ["pod", "claim", "template"])
def test_preflight_lists_a_workload_until_its_remedy_is_applied(subject, claim, remedy, cured_by):
    claim = {"subnet": "A", **claim}
    objects = {
        "pod": [o.claim("web", **claim), o.pod("web")],
        "claim": [o.claim("web", **claim)],
        "template": [template("web", **claim)],
    }[subject]
    (found,) = wrong(*objects)
    assert found.startswith(f"{subject} default/web")
    assert remedy in found.partition("=>")[2]
    assert wrong(*objects, files=cured_by) == []


@pytest.mark.parametrize(
    "objects",
    [
        [*running("a", "A"), *running("b", "A"), *running("c", "B", "eth2")],
        [o.claim("gpu", requests=[o.request("gpu", "gpu")]), o.pod("gpu", schedulerName="volcano")],
        [o.claim("admin", requests=[o.request(adminAccess=True, tolerations=[{"operator": "Exists"}])])],
        [o.claim("second-choice", "A", requests=[either("gpu", o.CLASS)])],
        [o.claim("huge", "A", requests=[o.request(slots="99")]), o.pod("huge")],
        [o.claim("nowhere", "A"), o.pod("nowhere", nodeSelector={"no": "node"})],
        [o.claim("done", "A"), o.pod("done", schedulerName="volcano", status={"phase": "Succeeded"})],
    ],
    ids=["equal keys", "other driver", "admin", "second choice", "too large", "no node", "finished"],
)
def test_preflight_does_not_list_workloads_that_the_adoption_does_not_affect(objects):
    assert wrong(*objects) == []


def test_preflight_lists_pods_of_a_scheduler_that_the_operator_does_not_serve():
    pod = running("batch", "A", schedulerName="volcano")
    (found,) = wrong(*pod)
    assert found.startswith("pod default/batch: scheduler volcano")
    assert found.endswith("docs/limitations.md#other-schedulers")
    assert wrong(*pod, scheduler_names=frozenset({"volcano"})) == []


def test_preflight_lists_pods_with_extended_resources_unless_a_device_plugin_serves_them():
    container = {"name": "main", "resources": {"limits": {"example.com/nic": "1"}}}
    objects = [
        o.device_class(extendedResourceName="example.com/nic"),
        o.node("plugin", allocatable={"example.com/nic": "4"}),
        o.pod("by-dra", nodeName="node-a", containers=[container], resourceClaims=[]),
        o.pod("by-plugin", nodeName="plugin", containers=[container], resourceClaims=[]),
    ]
    (of_pod,) = wrong(*objects)
    assert of_pod.startswith("pod default/by-dra: the pod requests extended resource example.com/nic")
    assert "a resource name of its own" in of_pod
    assert "conversion" not in of_pod
    assert wrong(*objects, files=(NIC, o.device_class())) == []


def test_preflight_lists_a_template_that_tolerates_every_taint():
    (found,) = wrong(template("t", "A", requests=[o.request(tolerations=[{"operator": "Exists"}])]))
    assert (
        found
        == "template default/t: new claims that tolerate every taint would be refused => name the taints"
    )


def test_preflight_reports_an_extractor_that_fails_on_an_existing_claim():
    strict = o.affinity_driver([{"name": "subnet", "expression": "parameters.subnetID"}])
    fails, found = wrong(o.claim("c", configs=[o.config(o.nic())]), files=(strict,))
    assert "extractor subnet fails on ResourceClaim default/c" in fails
    assert "only if the driver accepts it, correct the extractor, for example with field: NAME" in found
    assert '""' not in found  # with a default, that would let the config through


def test_preflight_lists_the_youngest_pod_when_three_settings_need_two_devices():
    pods = [*running("c", "C", second=3), *running("a", "A", second=1), *running("b", "B", second=2)]
    mixed, apart, device, pod = wrong(*pods)
    assert "1 of 2 devices are mixed in key subnet" in mixed
    assert "do not fit when kept apart" in apart
    assert device.startswith("device node-a/eth1: its holders have different or unknown keys")
    assert pod.startswith("pod default/c: device is locked to other values")


def test_preflight_groups_replicas_by_deployment_and_checks_the_current_template():
    objects = [template("nic")]
    for name in ("web-5d-a", "web-5d-b"):
        claim, pod = running(name, None, resourceClaims=[{"name": "nic", "resourceClaimTemplateName": "nic"}])
        pod["status"]["resourceClaimStatuses"] = [{"name": "nic", "resourceClaimName": name}]
        pod["metadata"]["labels"] = {"pod-template-hash": "5d"}
        pod["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": "web-5d", "controller": True}]
        objects += [claim, pod]
    workload, device = wrong(*objects)
    assert workload.startswith("Deployment default/web (template nic; pods web-5d-a, web-5d-b): claim has no")
    assert wrong(*objects, files=(NIC, template("nic", "A"))) == [device]
    assert wrong(*objects, files=WITH_DEFAULT) == []


def test_preflight_checks_the_pod_that_the_controller_would_create_now():
    claim, pod = running("db-0", "A")
    pod["metadata"]["ownerReferences"] = [
        {"kind": "StatefulSet", "name": "db", "uid": "db", "controller": True}
    ]
    controller, old = makers_of(pod, claim)
    controller["spec"]["template"]["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = "keyless"
    read = Answers({Ref("StatefulSet", "default", "db"): controller}, {})
    (finding,) = wrong(claim, pod, old, template("keyless"), controllers=read)
    assert finding.startswith("StatefulSet default/db (template keyless; pods db-0): claim has no")


def test_preflight_reports_a_pool_with_an_unknown_device_field_and_its_pods():
    newer = o.device_slice([o.device(fence=False, ofTomorrow=1)])
    pools, pod = wrong(newer, *running("a", "A"))
    assert "pool node-a: slice node-a-dev uses" in pools
    assert "ofTomorrow" in pools
    assert pod.startswith("pod default/a")


def test_preflight_suggests_the_right_name_for_a_misspelt_driver():
    (found,) = wrong(files=(o.affinity_driver([SUBNET], "net.exampel.com"),))
    assert f'no DeviceClass names it; did you mean "{o.DRIVER}"?' in found


def test_replay_names_workloads_but_no_key_values_and_leaves_the_engine_unchanged():
    claim = o.claim("web", configs=[o.config(o.nic("secret-1")), o.config(o.nic("secret-2"))])
    w = World(*CLUSTER, NIC, claim, o.pod("web"), *running("a", "A"))
    before = memory.fingerprint(w.engine)
    found = condition(replay(inventory(w.engine.state), [], {o.DRIVER}))
    assert (found["status"], found["message"].partition(":")[0]) == ("True", "pod default/web")
    assert "secret" not in found["message"]
    assert memory.fingerprint(w.engine) == before


def test_a_replay_that_runs_out_of_time_never_says_that_nothing_is_affected():
    known = inventory(World(*CLUSTER, NIC, *running("a", "A")).engine.state)
    statuses = []
    while "False" not in statuses:
        steps = itertools.chain([True] * len(statuses), itertools.repeat(False))
        statuses.append(condition(replay(known, [], {o.DRIVER}, steps.__next__))["status"])
    assert set(statuses[:-1]) == {"Unknown"}
    assert len(statuses) > 10


def test_preflight_accepts_a_never_set_lock_claim_although_no_device_is_locked():
    labels = {"sharingaffinity.dev/strategy": "NeverSetLock"}
    assert wrong(template("batch", "A", labels=labels), o.claim("c", "A", labels=labels), o.pod("c")) == []
    (found,) = wrong(template("batch", labels=labels))
    assert "no value for sharing affinity key subnet" in found


def test_replay_lets_a_never_set_lock_pod_join_the_lock_of_a_younger_pod():
    claim, pod = running("joiner", "B", second=1)
    claim["metadata"]["labels"] = {"sharingaffinity.dev/strategy": "NeverSetLock"}
    pods = *running("first", "A"), claim, pod, *running("setter", "B", second=2)
    found = replay(inventory(World(*CLUSTER, NIC, *pods).engine.state), [], {o.DRIVER}).effects
    assert [(one.kind, one.name) for one in found] == [("device", "node-a/eth1")]
    _, _, alone = wrong(*pods)
    assert alone.startswith("pod default/joiner: a new pod in its place would")


def test_preflight_reports_an_unknown_strategy_in_a_template():
    typo = template("typo", "A")
    typo["spec"]["metadata"] = {"labels": {"sharingaffinity.dev/strategy": "Never"}}
    (found,) = wrong(template("good", "A"), typo)
    assert 'unknown value "Never"' in found


@pytest.mark.parametrize("down", [False, True])
def test_preflight_does_not_count_a_down_node_as_room_for_a_displaced_pod(down):
    spare = o.node("b", taints=taints() * down), o.device_slice([o.device(fence=False)], pool="b")
    mixed = [*running("one", "A"), *running("two", "B", second=1, **TOLERANT), *running("three", "C", "eth2")]
    assert any(line.startswith("pod default/two") for line in wrong(*spare, *mixed)) is down


def test_a_misspelt_key_with_a_default_is_a_warning_although_no_pod_would_wait():
    def check(field):
        files = (o.affinity_driver([{"name": "subnet", "field": field, "default": "A"}]),)
        return wrong(template("a", "A"), template("b", "B"), files=files)

    assert check("subnetID") == []
    for field in "subentID", "vlan":
        assert check(field) == [
            f'driver {o.DRIVER}, key subnet: no claim has the field "{field}", so it protects nothing, and '
            'claims that differ in "subnetID" can share a device => did you mean "subnetID"?'
        ]


@pytest.mark.parametrize(("spec", "policy"), [({}, "Pack"), ({"allocationPolicy": "Spread"}, "Spread")])
def test_preflight_names_the_allocation_policy_in_one_finding(spec, policy):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver([], **spec),))
    (line,) = (one for one in findings(CLUSTER, proposal, Options(), "default") if one.check == "placement")
    assert (line.verdict, line.found.partition(":")[0]) == (
        "ok",
        f"driver {o.DRIVER} has allocationPolicy {policy}",
    )
