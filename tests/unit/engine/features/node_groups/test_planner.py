"""The nodes that waiting pods need. Nodes have 8 CPUs and 2 devices of 4 slots by default."""

from itertools import pairwise

import pytest
from harness.builders import objects as o
from harness.builders import volumes
from harness.engine import memory
from harness.engine.node_groups import POOL, TYPE, ZONE, Scaling, finish, machine, node_group
from harness.engine.preempting import budget

from sharing_affinity.api.findings import Cause
from sharing_affinity.engine import Reason
from sharing_affinity.runtime.scaling.planning import queue_revision

HOST = "kubernetes.io/hostname"
GPU = "gpu.example.com"


def emptied(group=None, **node):
    """A group that had a node, and has none now."""
    world = Scaling(group or node_group())
    world.remember(**node)
    return world


def required(wish):
    terms = wish.nodes.terms if wish.nodes else ()
    return [{r.key: r.values for r in term.expressions} for term in terms]


def affinity(*terms):
    nodes = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}
    return {"affinity": {"nodeAffinity": nodes}}


def term(key, operator, *values, field="matchExpressions"):
    return {field: [{"key": key, "operator": operator, "values": list(values)}]}


def near(kind, key, app="web"):
    rule = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [rule]}}}


def test_pods_without_any_device_name_their_node_group_and_request_one_node():
    world = Scaling()
    first, *_ = world.want(*"abcde")
    assert world.answers[first].reason is Reason.NOT_OURS
    world.show(node_group())
    world.wait(10)
    assert world.answers[first].reason is Reason.NO_NODE
    assert world.answers[first].finding == Cause.NO_GROUP_DEVICE(device_class=o.CLASS, group="nics")
    plan = world.plan()
    assert (len(plan.groups["nics"].nodes), plan.groups["nics"].pods) == (1, 5)
    world.gone("SharingAffinityNodeGroup", "nics")
    world.wait(10)
    assert world.answers[first].reason is Reason.NOT_OURS


@pytest.mark.parametrize(
    ("subnets", "pod", "nodes"),
    [
        ("abcde", {}, 3),
        ("a" * 8, {}, 1),
        ("a" * 24, {}, 3),
        ("a" * 25, {}, 4),
        ("abab" * 2, {}, 1),
        ("abcabcabc", {}, 2),
        ("aaaaa", o.cpu("3"), 3),
        ("aaa", {"slots": "3"}, 2),
        ("aaa", {"claim": {"requests": [o.request(count=2)]}}, 1),
        ("abc", {"claim": {"requests": [o.request(count=2)]}}, 3),
        ("aaa", {"containers": [{"name": "main", "ports": [{"hostPort": 80}]}]}, 3),
        ("aaa", {"labels": {"app": "web"}, **near("podAntiAffinity", HOST)}, 3),
        ("aaa", {"labels": {"app": "web"}, **near("podAffinity", HOST)}, 1),
    ],
)
def test_pods_are_packed_onto_new_nodes_by_locks_capacity_and_scheduler_filters(subnets, pod, nodes):
    world = emptied()
    names = world.want(*subnets, **pod)
    plan = world.plan()
    assert plan.nodes == {o.DRIVER: nodes}
    assert {name for _, name in plan.served} == set(names)


def test_karpenter_gets_the_sum_of_the_requests_and_cluster_autoscaler_none():
    for autoscaler, requests in (
        ("Karpenter", [{"cpu": 6000}, {"cpu": 3000}]),
        ("ClusterAutoscaler", [{}, {}]),
    ):
        world = emptied(node_group(autoscaler=autoscaler))
        world.want(*"aaa", **o.cpu("3"))
        assert [wish.requests for wish in world.wishes()] == requests


def test_daemonsets_take_cpu_and_devices_of_each_new_node():
    world = Scaling(node_group(), *machine("node-a"))
    world.start("agent", "agents", owner="DaemonSet/agent", **o.cpu("3"))
    world.want("a", **o.cpu("5"))
    world.want(*"aaa", **o.cpu("3"))
    assert [wish.requests for wish in world.wishes()] == [{"cpu": 3000}] * 3
    world.want(*"bcde")
    assert len(world.wishes()) == 7


def test_placeholder_pod_counts_against_the_pod_limit_of_each_new_node():
    world = emptied(allocatable={"pods": "3"})
    world.want(*"aaaaaa")
    assert len(world.wishes()) == 3


JOINING = {"claim": {"labels": {"sharingaffinity.dev/strategy": "NeverSetLock"}}}
HOPELESS = {
    "only joins": JOINING,
    "another pool": {"nodeSelector": {"pool": "other"}},
    "one host": {"nodeSelector": {HOST: "former"}},
    "one host by field": affinity(term("metadata.name", "In", "former", field="matchFields")),
    "gated": {"schedulingGates": [{"name": "quota"}]},
    "missing volume": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "missing"}}]},
    "missing class": {"claim": {"requests": [o.request(), o.request("other", "missing")]}},
    "no company": near("podAffinity", HOST, "absent"),
    "other scheduler": {"schedulerName": "other"},
}
HOPELESS_ON_SAMPLE = {
    "99 slots": {"slots": "99"},
    "3 devices": {"claim": {"requests": [o.request(count=3)]}},
    "no key": {"claim": {"configs": []}},
    "conflict": {"claim": {"configs": [o.config(o.nic("a")), o.config(o.nic("b"))]}},
    "no match": {"claim": {"requests": [o.request(selectors=[o.cel("false")])]}},
}


@pytest.mark.parametrize("case", [*HOPELESS, *HOPELESS_ON_SAMPLE])
def test_no_node_is_requested_for_a_pod_that_no_new_node_would_help(case):
    worlds = [emptied(), Scaling(node_group())] if case in HOPELESS else [emptied()]
    for world in worlds:
        world.want("a", **(HOPELESS | HOPELESS_ON_SAMPLE)[case])
        assert world.wishes() == []
        world.want("b")
        assert len(world.wishes()) == 1


def test_only_taints_that_the_group_tolerates_stay_on_a_new_node():
    taints = [
        {"key": key, "effect": "NoSchedule"} for key in ("nics", "starting", "node.kubernetes.io/not-ready")
    ]
    tolerations = [{"key": "nics", "operator": "Exists"}]
    world = emptied(node_group(tolerations=tolerations), taints=taints)
    world.want("a")
    assert world.wishes() == []
    world.want("b", tolerations=tolerations)
    assert len(world.wishes()) == 1


def test_preemptor_requests_a_node_only_while_the_eviction_of_its_victims_is_refused():
    for refusing, nodes in (set(), 0), ({"victim"}, 1):
        world = Scaling(node_group(), *machine("node-a", devices=1), budget("none", 1), mode="evict")
        world.refusing = refusing
        world.start("victim", "a")
        world.want("b", priority=10)
        world.wait(2)
        assert world.closed()
        assert len(world.wishes()) == nodes


def test_node_request_has_the_pods_constraints_and_other_pods_fill_that_node():
    world = Scaling(node_group())
    world.remember(labels={ZONE: "a"})
    world.remember("in-b", labels={ZONE: "b"})
    world.want("a", **affinity(term(HOST, "NotIn", "former")))
    world.want("b", nodeSelector={ZONE: "b", **POOL})
    assert [required(wish) for wish in world.wishes()] == [[{ZONE: ("b",)}]]
    world.want(*"cde", nodeSelector={ZONE: "c"})
    assert [required(wish) for wish in world.wishes()] == [[{ZONE: ("b",)}], [{ZONE: ("c",)}]]


def test_volume_without_node_affinity_does_not_constrain_the_requested_node():
    world = Scaling(node_group(), volumes.volume("data", phase="Bound"), volumes.claim("data", "data"))
    world.remember(labels={ZONE: "a"})
    world.remember("in-b", labels={ZONE: "b"})
    world.want("a", volumes=volumes.mounts("data"))
    world.want("b", nodeSelector={ZONE: "b"})
    assert [required(wish) for wish in world.wishes()] == [[{ZONE: ("b",)}]]


def test_a_node_with_a_rare_label_is_remembered_for_the_pods_that_need_it():
    world = Scaling(node_group(), *machine("rare", labels={"fast": "yes"}), *machine("usual", devices=3))
    world.want("a", slots="99", nodeSelector={"fast": "yes"})
    assert world.wishes() == []
    world.remove("rare")
    world.wait(10)
    assert world.wishes() == []


def test_node_is_requested_in_the_zone_of_the_pods_volume():
    world = emptied(labels={ZONE: "a"})
    world.show(volumes.volume("far", {ZONE: "b"}, phase="Bound"), volumes.claim("far", "far"))
    world.show(volumes.volume("local", {HOST: "former"}, phase="Bound"), volumes.claim("local", "local"))
    for name in "far", "local":
        world.want("a", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": name}}])
    assert [required(wish) for wish in world.wishes()] == [[{ZONE: ("b",)}]]


def test_spread_over_zones_asks_for_a_node_in_each():
    world = Scaling(node_group(), *(o.node(f"plain-{zone}", {ZONE: zone}) for zone in "abc"))
    world.remember(labels={ZONE: "a"})
    world.remember("in-b", labels={ZONE: "b"})
    selector = {"matchLabels": {"app": "web"}}
    spread = {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": selector,
    }
    world.want(*"aaa", labels={"app": "web"}, topologySpreadConstraints=[spread])
    assert [required(wish) for wish in world.wishes()] == [[{ZONE: (zone,)}] for zone in "abc"]


def test_each_pod_gets_the_smallest_instance_type_that_it_fits_on():
    world = Scaling(node_group())
    world.remember(labels={TYPE: "large"}, devices=4, allocatable={"cpu": "16"})
    world.remember("small", labels={TYPE: "small"})
    world.want(*"abc")
    assert [required(wish) for wish in world.wishes()] == [[], []]
    world.want("d", priority=1, claim={"requests": [o.request(count=3)]})
    assert [required(wish) for wish in world.wishes()] == [[{TYPE: ("large",)}], []]


def test_only_karpenter_is_asked_for_a_node_larger_than_all_known_nodes():
    for autoscaler, requests in ("Karpenter", [{"cpu": 12000}]), ("ClusterAutoscaler", []):
        world = emptied(node_group(autoscaler=autoscaler))
        world.want("a", **o.cpu("100"))
        world.want("b", **o.cpu("12"))
        assert [wish.requests for wish in world.wishes()] == requests


def test_devices_that_kube_scheduler_allocates_also_limit_the_pods_of_a_planned_node():
    world = Scaling(node_group(), o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    world.show(o.device_slice([{"name": "gpu0"}], "former-gpu", "former", driver=GPU))
    world.remember()
    world.gone("ResourceSlice", "former-gpu")
    for name in "abc":
        gpu = o.claim(f"gpu-{name}", requests=[o.request("gpu", "gpu")])
        world.show(o.claim(name, "a"), gpu, o.pod(name, [name, f"gpu-{name}"]))
    world.run()
    assert len(world.wishes()) == 3


def test_pod_requests_a_node_for_a_network_attached_device_only_if_the_device_has_room():
    fabric = o.device_slice([o.device("link", "4")], pool="fabric", allNodes=True)
    world = Scaling(node_group(), o.node("node-a", POOL), fabric, o.metadata_slice(pool="fabric"))
    world.want("a", **o.cpu("8"))
    world.want("b")
    assert world.wishes() == []
    world.want("a", **o.cpu("1"))
    assert [wish.requests for wish in world.wishes()] == [{"cpu": 1000}]


def test_node_is_requested_for_a_pod_with_a_second_claim_for_a_network_attached_device():
    world = emptied()
    world.show(o.device_class("gpu", selectors=[o.cel(f'device.driver == "{GPU}"')]))
    world.show(o.device_slice([{"name": "gpu0"}], pool="rack", driver=GPU, allNodes=True))
    world.show(
        o.claim("gpu", requests=[o.request("gpu", "gpu")]), o.claim("nic", "a"), o.pod("a", ["nic", "gpu"])
    )
    world.run()
    assert len(world.wishes()) == 1


def test_pods_that_share_a_claim_need_one_node():
    world = emptied()
    world.show(o.claim("shared", "a", requests=[o.request(slots="4")]))
    world.show(*(o.pod(name, ["shared"], **o.cpu("1")) for name in "abcde"))
    world.run()
    assert [wish.requests for wish in world.wishes()] == [{"cpu": 5000}]


def test_nodes_are_planned_for_a_driver_that_a_device_taint_rule_fences():
    world = Scaling(node_group(), o.affinity_driver(), o.fence_rule(), o.node("node-a", POOL))
    world.show(o.device_slice([o.device("eth0", "4", fence=False)]))
    world.want(*"abc")
    assert len(world.wishes()) == 2


def test_second_node_group_requests_the_nodes_beyond_the_first_groups_maximum():
    spare = node_group("spare", nodeSelector={"pool": "spare"})
    world = Scaling(node_group(maxNodes=2), spare, *machine("a"), *machine("b", labels={"pool": "spare"}))
    world.want(*"abcd", *"efghij")
    assert (len(world.wishes("nics")), len(world.wishes("spare"))) == (1, 2)


def test_missing_nodes_are_counted_even_without_a_node_group():
    world = Scaling(*machine("node-a"))
    world.want(*"abcde")
    plan = world.plan()
    assert (plan.groups, plan.nodes, len(plan.served)) == ({}, {o.DRIVER: 2}, 3)


def test_node_group_forgets_its_known_node_types_when_its_spec_changes():
    world = emptied()
    world.want("a", slots="99")
    assert world.wishes() == []
    world.show(node_group(generation=2))
    assert len(world.wishes()) == 1


def test_node_that_loses_devices_at_shutdown_does_not_shrink_the_model_for_new_nodes():
    world = Scaling(node_group(), *machine("node-a"))
    world.plan()
    world.show(*machine("node-a", devices=1))
    world.now += 10
    world.plan()
    world.remove("node-a")
    world.want(*"abcd")
    assert len(world.wishes()) == 2


def test_scale_up_plan_uses_a_freed_device_before_the_pending_pods_are_retried():
    world = Scaling(node_group(), *machine("node-a"))
    first, *_ = world.want(*"ab", *"cdeff")
    before = memory.fingerprint(world.engine)
    assert len(world.wishes()) == 2
    assert memory.fingerprint(world.engine) == before
    world.want("g")
    world.release(first)
    before, plan = memory.fingerprint(world.engine), world.plan()
    assert (plan.nodes.total(), set(plan.expected), len(plan.served)) == (2, {"node-a"}, 5)
    assert memory.fingerprint(world.engine) == before


def test_scale_up_plan_counts_on_a_device_whose_fence_is_still_settling():
    world = Scaling(node_group(), fence_settle=10.0)
    world.want(*"abc")
    world.boot("node-a")
    world.wait(2)
    plan = world.plan()
    assert (world.locks(), set(plan.expected), plan.nodes.total()) == ({}, {"node-a"}, 1)


def test_pods_deleted_between_the_steps_of_a_scale_up_plan_get_no_node():
    world = emptied()
    names = world.want(*"abcdef")
    steps = world.engine.node_planner.plan(world.now)
    for _ in range(12):
        next(steps)
    for name in names[:4]:
        world.release(name)
    assert finish(steps).nodes.total() == 1


def test_queue_revision_changes_only_when_the_set_of_pods_without_a_node_changes():
    world = Scaling(node_group(), *machine("node-a"))
    world.want(*"ab")
    revisions = [queue_revision(world.engine)]
    for change in (lambda: world.want("c"), lambda: world.want("a"), lambda: world.release("c-2")):
        change()
        revisions.append(queue_revision(world.engine))
    assert [before != after for before, after in pairwise(revisions)] == [True, False, True]


def gang(needed, *names):
    policy = {"schedulingPolicy": {"gang": {"minCount": needed}}}
    group = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "spec": policy}
    pods = (o.pod(name, schedulingGroup={"podGroupName": "gang"}) for name in names)
    return [group | {"metadata": o.meta("gang", "default")}, *(o.claim(name, name) for name in names), *pods]


def test_a_gang_asks_for_the_nodes_that_the_existing_ones_leave_missing():
    world = Scaling(node_group(), *machine("node-a"), *gang(5, *"abcde"))
    world.wait(10)
    plan = world.plan()
    assert (world.locks(), set(plan.expected), plan.nodes.total()) == ({}, {"node-a"}, 2)


@pytest.mark.parametrize(("needed", "nodes", "limited"), [(4, 3, False), (5, 0, True)])
def test_a_gang_asks_only_if_enough_members_fit_within_the_maximum(needed, nodes, limited):
    world = emptied(node_group(maxNodes=2))
    world.show(*gang(needed, *"abcde"))
    world.wait(10)
    plan = world.plan()
    needs = plan.groups["nics"]
    assert (len(needs.nodes), needs.limited, needs.pods, plan.nodes.total()) == (nodes, limited, 5, 3)


def test_gang_stays_within_max_nodes_while_its_first_new_node_is_still_starting():
    world = emptied(node_group(maxNodes=2))
    world.show(*gang(4, *"abcd"))
    world.wait(10)
    world.steer()
    world.boot("n1", taints=[{"key": "starting", "effect": "NoSchedule"}])
    assert len(world.wishes()) == 2
    world.bind_ask("n1")
    world.steer()
    assert (len(world.wishes()), len(world.asks()), world.kept()) == (2, 1, {"n1"})


SECOND_CHOICE = [{"name": name, "deviceClassName": o.CLASS} for name in ("first", "second")]
REFUSED_ON_ANY_NODE = {
    "incomplete gang": gang(3, *"ab"),
    "missing PodGroup": gang(1, "a")[1:],
    "unknown field": [
        o.claim("a", "a"),
        o.pod("a", resourceClaims=[{"name": "c", "resourceClaimName": "a", "new": 1}]),
    ],
    "conflict in a later choice": [
        o.claim(
            "a",
            requests=[{"name": "nic", "firstAvailable": SECOND_CHOICE}],
            configs=[o.config(o.nic("a")), o.config(o.nic("b"), ["nic/second"])],
        ),
        o.pod("a"),
    ],
}


@pytest.mark.parametrize("case", REFUSED_ON_ANY_NODE)
def test_empty_group_requests_no_node_for_a_pod_that_every_node_would_refuse(case):
    """Otherwise nodes would come and go for ever."""
    world = emptied()
    world.show(*REFUSED_ON_ANY_NODE[case])
    world.wait(10)
    assert world.wishes() == []
    world.boot("node-a")
    world.wait(10)
    assert world.locks() == {}
