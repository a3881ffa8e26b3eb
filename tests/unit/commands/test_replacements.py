"""Commands judge a pod by what its controller would make now. Each change has the plain dump as control."""

import json
from copy import deepcopy

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of, template, workload
from harness.cli.commands import Cli
from harness.engine.capacity import holder
from harness.engine.worlds import World

from sharing_affinity.api import names, parse_pod
from sharing_affinity.api.dra.pod_labels import entry
from sharing_affinity.engine.workloads.reader import Stay

HASH, REVISION, GPU = "pod-template-hash", "controller-revision-hash", "example.com/gpu"
COMMANDS = (["simulate", "--repack=true"], ["capacity"])
TAINT = {"key": "team", "effect": "NoSchedule"}


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


class Dump:
    """One replica on node a could join a plain pod on node b. Another pod waits for a device."""

    def __init__(self, kind):
        self.claim, self.pod, *_ = holder("web-0", "A", "a/eth1", **o.cpu("2"))
        (owner,) = self.pod["metadata"]["ownerReferences"]
        owner |= {"name": "web-1"} if kind == "Deployment" else {"name": "web", "kind": kind}
        owner |= {"apiVersion": "batch/v1"} if kind == "Job" else {}
        self.controller, self.template = makers_of(self.pod, self.claim)
        self.top, self.spec = self.controller, self.controller["spec"]["template"]["spec"]
        self.labels, self.device_class = {"app": owner["name"]}, o.device_class()
        self.pod["metadata"] |= {"labels": self.labels, "generation": 1}
        self.target, *pool = o.equipped("b", "eth1")
        self.objects = [self.device_class, self.target, *pool, *o.equipped("a", "eth1")]
        self.objects += [self.claim, self.pod, self.controller, self.template]
        self.objects += holder("anchor", "A", "b/eth1", controller=False)
        self.pending = [o.claim("waiter", "W"), o.pod("waiter")]
        if kind == "Deployment":
            self.top = {**deepcopy(self.controller), "kind": kind, "metadata": o.meta("web", "default")}
            self.top["spec"]["template"]["spec"] = self.spec
            self.controller["metadata"]["ownerReferences"] = [{**owner, "kind": kind, "name": "web"}]
            self.labels[HASH] = self.controller["spec"]["template"]["metadata"]["labels"][HASH] = "1"
            self.objects.append(self.top)
        elif kind == "StatefulSet":
            self.labels[REVISION], self.controller["status"] = "web-1", {"updateRevision": "web-1"}

    def outcome(self, cli):
        """The number of the operator's moves, and of the suggested drains or moves of `rebalance`."""
        self.file = cli.file(*self.objects, *self.pending)
        simulated, capacity = (
            json.loads(cli.run(*one, "-f", self.file, "-o", "json")[1]) for one in COMMANDS
        )
        driver = capacity["drivers"][0]
        return len(simulated["moves"]), len(driver["drains"]) + driver.get("rebalance", {}).get("moves", 0)


def inject_sidecar(dump):
    dump.pod["spec"]["containers"].append({"name": "proxy", "resources": {"requests": {"cpu": "2"}}})


def resize(dump):
    dump.pod["spec"] |= o.cpu("1")


def resize_beside_sidecar(dump):
    resize(dump)
    inject_sidecar(dump)


def enlarge(dump):
    dump.pod["spec"] |= o.cpu("3")
    dump.pod["metadata"]["generation"] = 2


def mount_ephemeral(dump):
    dump.spec["volumes"] = dump.pod["spec"]["volumes"] = [{"name": "scratch", "ephemeral": {}}]


def prune_template(dump):
    dump.objects.remove(dump.template)


def recreate_template(dump):
    dump.template["spec"]["spec"]["devices"]["requests"] = [o.request(slots="2")]


def lose_controller(dump):
    dump.objects = [raw for raw in dump.objects if raw not in (dump.controller, dump.top)]


def recreate_controller(dump):
    dump.controller["metadata"]["uid"] = "another"


def join_group(dump):
    dump.labels["leaderworkerset.sigs.k8s.io/name"] = "web"


def gate(dump):
    dump.spec["schedulingGates"] = [{"name": "example.com/quota"}]


def patch_image(dump):
    dump.pod["spec"]["containers"][0]["image"], dump.pod["metadata"]["generation"] = "hotfix", 2


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
@pytest.mark.parametrize(
    ("change", "stay"),
    [
        (resize, Stay.OTHER_POD),
        (resize_beside_sidecar, Stay.OTHER_POD),
        (patch_image, Stay.OTHER_POD),
        (enlarge, Stay.OTHER_POD),
        (mount_ephemeral, Stay.NEW_VOLUME),
        (gate, Stay.OTHER_POD),
        (prune_template, Stay.OTHER_CLAIM),
        (recreate_template, Stay.OTHER_CLAIM),
        (lose_controller, Stay.UNKNOWN),
        (recreate_controller, Stay.UNKNOWN),
        (join_group, Stay.GROUP),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_pod_is_not_moved_unless_its_replacement_is_known_to_be_equal(cli, kind, change, stay):
    dump = Dump(kind)
    assert dump.outcome(cli) == (1, 1)
    change(dump)
    assert dump.outcome(cli) == (0, 0)
    assert stay in cli.answer("explain", "pod", "waiter", "-f", dump.file, code=1)["stays"][0]["reason"]


@pytest.mark.parametrize(
    "fields",
    [
        {"nodeSelector": {"disk": "ssd"}},
        {"nodeName": "a"},
        {"schedulerName": "other"},
        {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]},
        {"resourceClaims": [{"name": "nic", "resourceClaimTemplateName": "renamed"}]},
        {"resourceClaims": []},
    ],
)
def test_pods_of_a_replica_set_are_not_moved_after_its_template_was_edited(cli, fields):
    dump = Dump("ReplicaSet")
    dump.spec |= fields
    assert dump.outcome(cli) == (0, 0)


@pytest.mark.parametrize(("generation", "outcome"), [(1, (1, 1)), (2, (0, 0))])
def test_replacement_keeps_fields_from_admission_but_not_a_toleration_added_later(cli, generation, outcome):
    dump = Dump("Deployment")
    inject_sidecar(dump)
    dump.target["spec"]["taints"] = dump.pod["spec"]["tolerations"] = [TAINT]
    dump.pod["metadata"]["generation"] = generation
    assert dump.outcome(cli) == outcome


@pytest.mark.parametrize("status", [{"updateRevision": "web-2"}, {"observedGeneration": 0}])
def test_stateful_set_pod_is_not_moved_when_that_would_apply_a_pending_update(cli, status):
    dump = Dump("StatefulSet")
    dump.top["spec"]["updateStrategy"], dump.top["metadata"]["generation"] = {"type": "OnDelete"}, 1
    dump.top["status"] |= status
    assert dump.outcome(cli) == (0, 0)


@pytest.mark.parametrize(("image", "moves"), [({}, 1), ({"image": "v2"}, 0)])
def test_a_paused_deployment_moves_only_without_a_pending_change(cli, image, moves):
    dump = Dump("Deployment")
    dump.top["spec"] = deepcopy(dump.top["spec"]) | {"paused": True}
    dump.top["spec"]["template"]["spec"]["containers"][0] |= image
    assert dump.outcome(cli)[0] == moves


def test_do_not_move_annotation_in_a_replica_set_template_protects_its_running_pods(cli):
    dump = Dump("ReplicaSet")
    dump.top["spec"]["template"]["metadata"]["annotations"] = {names.DO_NOT_MOVE_ANNOTATION: "true"}
    assert dump.outcome(cli)[0] == 0


def test_simulate_names_an_invalid_workload_field_and_moves_no_pod(cli):
    dump = Dump("StatefulSet")
    dump.top["spec"]["minReadySeconds"] = "10s"
    assert dump.outcome(cli) == (0, 0)
    assert "spec.minReadySeconds: is a string" in cli.run("simulate", "-f", dump.file)[2]


@pytest.mark.parametrize(
    ("stored", "of_pod", "of_template", "moves"),
    [("a", "a", "a", 1), ("a", "b", "a", 0), ("a", "b", None, 0), ("a", "a", "b", 0), (None, "a", "b", 0)],
)
def test_a_pod_moves_only_if_its_replacement_gets_the_same_key_from_a_label(
    cli, stored, of_pod, of_template, moves
):
    dump = Dump("StatefulSet")
    dump.objects = [raw for raw in dump.objects if raw["kind"] != names.SLICE_KIND]
    for raw in (raw for raw in dump.objects if raw["kind"] == "ResourceSlice"):
        raw["spec"]["pool"]["resourceSliceCount"] = 1
    dump.objects.append(o.affinity_driver([o.SUBNET, {"name": "tier", "podLabel": "tier", "default": "a"}]))
    dump.claim["status"]["allocation"]["devices"]["config"] += [entry({"tier": stored})] if stored else []
    dump.labels["tier"] = of_pod
    dump.controller["spec"]["template"]["metadata"]["labels"] |= {"tier": of_template} if of_template else {}
    assert dump.outcome(cli) == (moves, moves)
    for mode in "off", "close":
        flags = "--repack=true", f"--lock-preemption={mode}"
        said = cli.run("explain", "pod", "waiter", *flags, "-f", dump.file)[1]
        assert (Stay.OTHER_LABEL in " ".join(said.split())) != moves


def test_replacement_has_the_label_of_the_template_not_of_the_running_pod():
    dump = Dump("StatefulSet")
    dump.labels["tier"], dump.controller["spec"]["template"]["metadata"]["labels"]["tier"] = "by-hand", "a"
    driver = o.affinity_driver([{"name": "tier", "podLabel": "tier", "default": "none"}])
    w = World(driver, o.device_slice(pool="a"), dump.claim, dump.pod, dump.controller)
    assert w.engine.state.workloads().successor(parse_pod(dump.pod)).labels["tier"] == "a"


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
@pytest.mark.parametrize(
    ("label", "key", "moving"),
    [
        ("tier", {}, ()),
        ("tier", {"default": "none"}, ()),
        ("tier", {"preferred": True}, ()),
        ("tier", {"default": "0"}, ("Deployment", "ReplicaSet", "StatefulSet")),
        ("apps.kubernetes.io/pod-index", {}, ("StatefulSet",)),
    ],
)
def test_pod_with_a_key_label_outside_its_template_moves_only_if_the_value_would_return(
    cli, kind, label, key, moving
):
    dump = Dump(kind)
    dump.objects = [raw for raw in dump.objects if raw["kind"] != names.SLICE_KIND]
    for raw in (*dump.objects, *dump.pending):
        if raw["kind"] == "ResourceSlice":
            raw["spec"]["pool"]["resourceSliceCount"] = 1
        elif raw["kind"] == "Pod":
            raw["metadata"].setdefault("labels", {})[label] = "0"
        elif allocation := raw.get("status", {}).get("allocation"):
            allocation["devices"]["config"].append(entry({label: "0"}))
    dump.objects.append(o.affinity_driver([o.SUBNET, {"name": "tier", "podLabel": label, **key}]))
    assert dump.outcome(cli) == (kind in moving, kind in moving)


def test_last_ready_pod_of_a_stuck_rollout_is_not_moved(cli):
    dump = Dump("Deployment")
    claim, crashing, *_ = holder("web-2", "A", "b/eth1")
    crashing["metadata"]["labels"] = {**dump.labels, HASH: "2"}
    crashing["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    dump.objects += [claim, crashing]
    assert dump.outcome(cli)[0] == 0


def test_a_replica_set_of_an_unknown_workload_is_not_repacked(cli):
    dump = Dump("ReplicaSet")
    dump.controller["metadata"]["ownerReferences"] = [{"kind": "Rollout", "name": "web", "controller": True}]
    assert dump.outcome(cli) == (0, 1)


def test_never_set_lock_pod_is_not_repacked(cli):
    dump = Dump("Deployment")
    for raw in (dump.claim, dump.template):
        raw["metadata"]["labels"] = {names.STRATEGY_LABEL: names.NEVER_SET_LOCK}
    assert dump.outcome(cli) == (0, 1)


@pytest.mark.parametrize(("limit", "drains"), [(6, 1), (0, 0)])
def test_no_drain_is_suggested_that_would_fail_a_job(cli, limit, drains):
    dump = Dump("Job")
    dump.controller["spec"]["backoffLimit"] = limit
    assert dump.outcome(cli) == (0, drains)


@pytest.mark.parametrize(("label", "outcome"), [("convert", (1, 1)), (None, (0, 0))])
def test_a_converted_pod_moves_only_while_its_class_converts(cli, label, outcome):
    dump = Dump("Deployment")
    dump.device_class |= o.device_class(config=[o.nic("A")], extendedResourceName=GPU)
    dump.device_class["metadata"]["labels"] = {names.EXTENDED_RESOURCES_LABEL: label} if label else {}
    del dump.spec["resourceClaims"]
    dump.spec["containers"][0]["resources"]["limits"] = {GPU: "1"}
    dump.pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = name = f"extended-1.{o.CLASS}"
    dump.claim["spec"] = {"devices": {"requests": [o.request("request-0")]}}
    dump.claim["status"]["allocation"]["devices"]["results"][0]["request"] = "request-0"
    dump.template |= template(name, dump.claim["spec"])
    assert dump.outcome(cli) == outcome


def with_named_claim(kind, by):
    dump = Dump(kind)
    del dump.claim["metadata"]["ownerReferences"], dump.pod["status"]["resourceClaimStatuses"]
    dump.pod["spec"]["resourceClaims"] = dump.spec["resourceClaims"] = [
        {"name": "nic", "resourceClaimName": "web-0"}
    ]
    if by == "webhook":
        del dump.spec["resourceClaims"]
        dump.spec["containers"][0]["resources"]["limits"] = {GPU: "1"}
    return dump


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
def test_a_pod_moves_with_a_claim_from_a_webhook_but_not_with_one_that_its_template_names(cli, kind):
    assert with_named_claim(kind, "template").outcome(cli) == (0, 0)
    dump = with_named_claim(kind, "webhook")
    assert dump.outcome(cli) == (1, 1)
    found = cli.answer("simulate", "--repack=true", "-f", dump.file)
    assert {pod["name"]: pod["node"] for pod in found["pods"]} == {"web-0": "b", "waiter": "a"}
    lose_controller(dump)
    assert dump.outcome(cli) == (0, 0)


@pytest.mark.parametrize("generation", [1, 2])
def test_replacement_gets_a_new_claim_from_the_webhook_instead_of_its_extended_resource(generation):
    dump = with_named_claim("Deployment", "webhook")
    dump.pod["metadata"]["generation"] = generation
    new = World(*dump.objects).engine.state.workloads().successor(parse_pod(dump.pod))
    assert ([(one.claim, one.generated) for one in new.claims], GPU in new.requests) == (
        [("web-0", True)],
        False,
    )


@pytest.mark.parametrize("by", ["webhook", "template"])
def test_simulate_warns_that_new_pods_lack_the_claims_of_a_webhook(cli, by):
    dump = with_named_claim("Deployment", by)
    scaled = {**dump.top, "metadata": {"name": "web"}, "spec": {**dump.top["spec"], "replicas": 2}}
    said = cli.run("simulate", "-f", cli.file(*dump.objects, scaled))[2]
    assert ("a webhook adds ResourceClaims" in said) == (by == "webhook")


def from_before_the_conversion():
    dump = Dump("Deployment")
    dump.device_class |= o.device_class(config=[o.nic("A")], extendedResourceName=GPU)
    for spec in (dump.spec, dump.pod["spec"]):
        del spec["resourceClaims"]
        spec["containers"][0]["resources"]["limits"] = {GPU: "1"}
    dump.pod["status"] = {
        "phase": "Running",
        "conditions": [{"type": kind, "status": "True"} for kind in ("PodScheduled", "Ready")],
        "extendedResourceClaimStatus": {"resourceClaimName": "web-0"},
    }
    dump.claim["spec"] = {"devices": {"requests": [o.request()]}}
    return dump


@pytest.mark.parametrize(
    ("name", "subnet", "label", "moves"),
    [
        (o.CLASS, "A", "convert", 1),
        ("copy", "A", "convert", 1),
        ("other", "B", "convert", 0),
        (o.CLASS, "A", "", 0),
    ],
)
def test_a_pod_from_before_the_conversion_moves_if_it_gets_an_equal_claim(cli, name, subnet, label, moves):
    dump = from_before_the_conversion()
    dump.objects.append(labelled := o.device_class(name, [o.nic(subnet)], extendedResourceName=GPU))
    labelled["metadata"]["labels"] = {names.EXTENDED_RESOURCES_LABEL: label}
    assert dump.outcome(cli) == (moves, moves)


def test_pod_with_an_unconverted_extended_resource_can_be_preempted(cli):
    dump = from_before_the_conversion()
    dump.target["spec"], dump.pending[1]["spec"]["priority"] = {"taints": [TAINT]}, 100
    found = cli.answer("simulate", "--lock-preemption=evict", "-f", cli.file(*dump.objects, *dump.pending))
    assert [victim["name"] for victim in found["pods"][0]["plan"]["victims"]] == ["web-0"]


@pytest.mark.parametrize(
    ("deleted", "moves"), [(None, 1), ("2026-01-01T00:00:30Z", 0), ("2020-01-01T00:00:00Z", 1)]
)
def test_no_pod_is_moved_when_a_terminating_pod_will_free_a_device(cli, deleted, moves):
    dump, (claim, pod) = Dump("Deployment"), holder("old", "B", "c/eth1", controller=False)
    pod["metadata"]["deletionTimestamp"] = deleted
    dump.objects += [*o.equipped("c", "eth1"), claim, pod]
    assert dump.outcome(cli)[0] == moves


@pytest.mark.parametrize(("unavailable", "moves"), [(1, 0), (0, 1)])
def test_pods_are_moved_for_a_rollout_only_if_it_is_otherwise_stuck(cli, unavailable, moves):
    dump = Dump("Deployment")
    old, new = holder("api-1", "B", "c/eth1", "16")[:2], holder("api-2", "B", "c/eth1", "16")[:2]
    for revision, (_, pod) in enumerate((old, new), 1):
        pod["metadata"]["labels"] = {"app": "api", HASH: str(revision)}
    del new[0]["status"], new[1]["spec"]["nodeName"]
    api = workload("Deployment", "api", "api", strategy={"rollingUpdate": {"maxUnavailable": unavailable}})
    dump.pending = [*o.equipped("c", "eth1"), *old, *new, api | {"metadata": o.meta("api", "default")}]
    assert dump.outcome(cli)[0] == moves


@pytest.mark.parametrize(
    ("is_old", "started", "moves"), [(True, None, 0), (True, "2020-01-01T00:00:00Z", 1), (False, None, 1)]
)
def test_no_pod_is_moved_for_a_pending_old_pod_that_the_rollout_will_delete(cli, is_old, started, moves):
    """The other pod of the Deployment has a device. It is starting, or has long been unready."""
    dump = Dump("Deployment")
    served, waiting = holder("api-1", "B", "c/eth1", "16")[:2], holder("api-2", "B", "c/eth1", "16")[:2]
    del waiting[0]["status"], waiting[1]["spec"]["nodeName"]
    served[1]["status"] |= {"conditions": [{"type": "Ready", "status": "False"}], "startTime": started}
    api = workload("Deployment", "api", "api") | {"metadata": o.meta("api", "default")}
    dump.pending = [*o.equipped("c", "eth1"), *served, *waiting, api]
    for (claim, pod), old in ((served, not is_old), (waiting, is_old)):
        replica_set, _ = makers_of(pod, claim)
        replica_set["metadata"]["ownerReferences"] = [
            {"kind": "Deployment", "name": "api", "controller": True}
        ]
        pod["metadata"]["labels"] = {"app": "api", HASH: pod["metadata"]["ownerReferences"][0]["name"][-1]}
        if not old:
            api["spec"]["template"] = replica_set["spec"]["template"]
        dump.pending.append(replica_set)
    assert dump.outcome(cli)[0] == moves


@pytest.mark.parametrize("kind", ["Deployment", "ReplicaSet", "StatefulSet"])
@pytest.mark.parametrize(("annotations", "moves"), [({}, 1), ({"karpenter.sh/do-not-disrupt": "true"}, 0)])
def test_simulated_pods_inherit_do_not_disrupt_from_their_template(cli, kind, annotations, moves):
    web = workload(kind, "web", "a", {"priority": 10})
    web["spec"]["template"]["metadata"]["annotations"] = annotations
    on_b = {"kubernetes.io/hostname": "b"}
    anchor = (
        o.claim("anchor", "A"),
        o.pod("anchor", priority=10, created="2099-01-01T00:00:00Z", nodeSelector=on_b),
    )
    nodes = *o.equipped("a", "eth1"), *o.equipped("b", "eth1"), o.device_class()
    pending_pod = o.claim("waiter", "W"), o.pod("waiter", priority=10, created="2100-01-01T00:00:00Z")
    file = cli.file(*nodes, web, template("a", anchor[0]["spec"]), *anchor, *pending_pod)
    assert len(cli.answer("simulate", "-f", file, "--repack=true")["moves"]) == moves


@pytest.mark.parametrize("command", COMMANDS)
def test_commands_warn_about_a_controller_that_the_files_lack(cli, command):
    dump = Dump("StatefulSet")
    assert cli.run(*command, "-f", cli.file(*dump.objects, *dump.pending))[2] == ""
    lose_controller(dump)
    assert "StatefulSet default/web" in cli.run(*command, "-f", cli.file(*dump.objects, *dump.pending))[2]
