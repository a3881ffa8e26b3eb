"""The node of a pod: constraints, resources, other claims, back-off, priorities, order of pods."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, devices, nics

from sharing_affinity.api.parsing.selectors import Requirement
from sharing_affinity.engine import Decision, NotServed, Placed, Reason, Unplaced
from sharing_affinity.nodes import topology
from sharing_affinity.nodes.census import Census

JSON = dict[str, Any]


def two(*more: JSON, a: JSON | None = None, b: JSON | None = None, **options: Any) -> World:
    """Nodes ``node-a`` and ``node-b`` with one NIC each."""
    nodes = o.equipped("node-a", "nic-a", **(a or {})) + o.equipped("node-b", "nic-b", **(b or {}))
    return World(o.device_class(), *nodes, *more, **options)


def decide(
    w: World, name: str = "pod", subnet: str = "A", status: JSON | None = None, **spec: Any
) -> Decision:
    w.show(o.claim(name, subnet), o.pod(name, status=status, **spec))
    return w.decide(name)


def node_of(decision: Decision) -> str | None:
    return decision.node if isinstance(decision, Placed) else None


def in_zone(zone: str) -> JSON:
    term = {"matchExpressions": [{"key": "zone", "operator": "In", "values": [zone]}]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


def spread_by(key: str = "kubernetes.io/hostname", **more: Any) -> JSON:
    """A constraint that pods of one namespace are spread evenly, whatever their app."""
    apps = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
    even = {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": apps}
    return {**even, **more}


TAINT = {"taints": [{"key": "dedicated", "value": "x", "effect": "NoSchedule"}]}


@pytest.mark.parametrize(
    ("a", "spec", "expected", "reason"),
    [
        (None, {}, "node-a", ""),
        ({"labels": {"zone": "z1"}}, {"nodeSelector": {"zone": "z2"}}, None, "node affinity/selector"),
        ({"labels": {"zone": "z1"}}, {"affinity": in_zone("z1")}, "node-a", ""),
        ({"labels": {"zone": "z1"}}, {"affinity": in_zone("z2")}, None, "node affinity/selector"),
        (TAINT, {}, "node-b", ""),
        (TAINT, {"tolerations": [{"key": "dedicated", "operator": "Exists"}]}, "node-a", ""),
        ({"unschedulable": True}, {}, "node-b", ""),
        ({"allocatable": {"cpu": "1"}}, {"cpu": "2"}, "node-b", ""),
        ({"allocatable": {"pods": "0"}}, {}, "node-b", ""),
        ({"allocatable": {"memory": "1Gi"}}, {"memory": "1025Mi"}, "node-b", ""),
        ({"allocatable": {"example.com/x": "1"}}, {"example.com/x": "1"}, "node-a", ""),
        (None, {"example.com/x": "1"}, None, "Insufficient example.com/x"),
    ],
)  # fmt: skip
def test_constraints_and_resources_exclude_nodes(
    a: JSON | None, spec: JSON, expected: str | None, reason: str
) -> None:
    requests = {k: v for k, v in spec.items() if k in ("cpu", "memory", "example.com/x")}
    spec = {k: v for k, v in spec.items() if k not in requests}
    containers = [{"name": "c", "resources": {"requests": requests}}]
    decision = decide(two(a=a), containers=containers, **spec)
    assert node_of(decision) == expected
    if expected is None:
        assert isinstance(decision, Unplaced)
        assert reason in decision.message


def test_bound_nominated_and_allocated_pods_use_resources() -> None:
    big = [{"name": "c", "resources": {"requests": {"cpu": "6"}}}]
    w = two()
    w.show(o.pod("bound", ["none"], containers=big, nodeName="node-a", status={"phase": "Running"}))
    assert node_of(decide(w, containers=big)) == "node-b"
    # Only assumed so far, and yet node-b is used up.
    w.assume_for("pod")
    refused = decide(w, "second", containers=big)
    assert isinstance(refused, Unplaced)
    assert "2 Insufficient cpu" in refused.message
    w.gone("Pod", "bound", "default")
    assert node_of(w.decide("second")) == "node-a"


def test_pod_cpu_request_includes_init_containers_sidecars_and_overhead() -> None:
    def cpu(amount: str, **more: Any) -> JSON:
        return {"name": "c", "resources": {"requests": {"cpu": amount}}, **more}

    spec: JSON = {
        "containers": [cpu("1")],
        "initContainers": [cpu("500m", restartPolicy="Always"), cpu("2")],
        "overhead": {"cpu": "250m"},
    }
    # max(1 + 0.5, 0.5 + 2) + 0.25
    assert node_of(decide(two(a={"allocatable": {"cpu": "2750m"}}), **spec)) == "node-a"
    assert node_of(decide(two(a={"allocatable": {"cpu": "2749m"}}), **spec)) == "node-b"


def test_finished_pods_use_no_resources() -> None:
    big = [{"name": "c", "resources": {"requests": {"cpu": "6"}}}]
    w = two()
    w.show(o.pod("done", ["none"], containers=big, nodeName="node-a", status={"phase": "Succeeded"}))
    assert node_of(decide(w, containers=big)) == "node-a"


def test_pod_avoids_a_node_whose_host_port_is_taken() -> None:
    ports = [{"name": "c", "ports": [{"containerPort": 80, "hostPort": 8080}]}]
    w = two()
    w.show(o.pod("bound", ["none"], containers=ports, nodeName="node-a"))
    assert node_of(decide(w, containers=ports)) == "node-b"


def test_pod_goes_to_the_node_of_its_bound_persistent_volume() -> None:
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-b"]}]}
    pv = {
        "kind": "PersistentVolume",
        "metadata": o.meta("pv"),
        "spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
    }
    pvc = {
        "kind": "PersistentVolumeClaim",
        "metadata": o.meta("pvc", "default"),
        "spec": {"volumeName": "pv"},
    }
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "pvc"}}]
    assert node_of(decide(two(pv, pvc), volumes=volumes)) == "node-b"


def test_pod_goes_to_the_node_of_its_already_allocated_claim() -> None:
    w = two(o.allocated(o.claim("other", "B"), "nic-b", pool="node-b"))
    w.show(o.claim("mine", "B"), o.pod("pod", ["mine", "other"]))
    assert node_of(w.decide("pod")) == "node-b"


def test_claims_for_ordinary_devices_have_to_fit_on_the_same_node() -> None:
    gpu_class = o.device_class("gpu", selectors=[o.cel('device.driver == "gpu.example.com"')])
    gpu = o.device_slice(
        [o.device("gpu0", None, fence=False, allowMultipleAllocations=False)],
        pool="gpus-b",
        driver="gpu.example.com",
        nodeName="node-b",
    )
    w = two(gpu_class, gpu, o.claim("nic", "A"), o.claim("gpu", requests=[o.request("gpu", "gpu")]))
    w.show(o.pod("pod", ["nic", "gpu"]))
    decision = w.decide("pod")
    assert isinstance(decision, Placed)
    assert (decision.node, [x.name for x in decision.writes]) == ("node-b", ["nic"])
    w.show(
        o.allocated(
            o.claim("taken", requests=[o.request("gpu", "gpu")]),
            "gpu0",
            pool="gpus-b",
            share=None,
            driver="gpu.example.com",
        )
    )
    refused = w.decide("pod")
    assert isinstance(refused, Unplaced)
    assert "other claims of the pod cannot be allocated (gpu)" in refused.message


def test_claims_of_a_pod_are_allocated_together_or_not_at_all() -> None:
    w = nics(o.allocated(o.claim("b", "B"), "eth2"), o.claim("one", "A"), o.claim("two", "C"))
    w.show(o.pod("pod", ["one", "two"]))
    refused = w.decide("pod")
    assert isinstance(refused, Unplaced)
    w.gone("ResourceClaim", "b", "default")
    decision = w.decide("pod")
    assert isinstance(decision, Placed)
    assert devices(decision) == ["eth1", "eth2"]


def test_packing_prefers_the_node_with_the_lock() -> None:
    holder = o.allocated(o.claim("held", "A"), "nic-b", pool="node-b")
    assert node_of(decide(two(holder, scoring=True))) == "node-b"
    assert node_of(decide(two(holder, scoring=False))) == "node-a"
    assert node_of(decide(two(holder, scoring=True), subnet="B")) == "node-a"


def rack(name: str, *devices: str, nodes: int = 20) -> list[JSON]:
    """A pool that all nodes of a rack reach, and these nodes."""
    term = {"matchExpressions": [{"key": "rack", "operator": "In", "values": [name]}]}
    return [
        *(o.node(f"{name}-{number:02}", {"rack": name}) for number in range(nodes)),
        o.metadata_slice(pool=name),
        o.device_slice(
            [o.device(device) for device in devices], pool=name, nodeSelector={"nodeSelectorTerms": [term]}
        ),
    ]


@pytest.mark.parametrize("nodes", [1, 20])
def test_packing_prefers_a_lock_in_another_rack_to_a_clean_device_here(nodes: int) -> None:
    racks = [o.device_class(), *rack("a", "a1", nodes=nodes), *rack("b", "b1", "b2", nodes=nodes)]
    held = o.allocated(o.claim("held", "A"), "b2", pool="b")
    assert World(*racks, held, scoring=True).place("pod", "A") == ["b2"]
    assert World(*racks, held, scoring=True).place("pod", "B") == ["a1"]
    assert World(*racks, held).place("pod", "A") == ["a1"]


def test_packing_finds_the_matching_lock_in_a_rack_pool_or_in_a_node_pool() -> None:
    """Whichever of them has the lock."""
    pools = [o.device_class(), *rack("a", "a1"), *o.equipped("z", "z1")]
    for device, pool in (("a1", "a"), ("z1", "z")):
        held = o.allocated(o.claim("held", "A"), device, pool=pool)
        assert World(*pools, held, scoring=True).place("pod", "A") == [device]


def test_pod_takes_a_clean_device_when_the_locked_device_in_another_rack_is_full() -> None:
    racks = [o.device_class(), *rack("a", "a1"), *rack("b")]
    racks[-1]["spec"]["devices"] = [o.device("b1", slots="1")]
    held = o.allocated(o.claim("held", "A"), "b1", pool="b")
    assert World(*racks, held, scoring=True).place("pod", "A") == ["a1"]


def test_nodes_that_need_preemption_come_last() -> None:
    big = [{"name": "c", "resources": {"requests": {"cpu": "6"}}}]
    w = two()
    for name in ("node-a", "node-b"):
        w.show(o.pod(f"low-{name}", ["none"], containers=big, nodeName=name, priority=0))
    assert node_of(decide(w, "same", containers=big, priority=0)) is None
    assert node_of(decide(w, "high", containers=big, priority=10)) == "node-a"
    assert node_of(decide(w, "meek", containers=big, priority=10, preemptionPolicy="Never")) is None
    w.gone("Pod", "low-node-b", "default")
    assert node_of(decide(w, "high2", containers=big, priority=10)) == "node-b"


def test_nominated_node_is_tried_first() -> None:
    assert node_of(decide(two(), status={"nominatedNodeName": "node-b"})) == "node-b"


def test_a_deallocation_by_the_scheduler_excludes_the_node() -> None:
    w = two(cool_down=30.0, exclusion=60.0)
    assert w.place("pod", "A") == ["nic-a"]
    raw = w.objects[("ResourceClaim", "default", "pod")]
    w.show({k: v for k, v in raw.items() if k != "status"})
    refused = w.decide("pod")
    # Only node-a is allowed for 30 seconds, and node-a is what just failed.
    assert isinstance(refused, Unplaced)
    assert refused.retry_at == w.now + 30.0
    w.now += 30.0
    assert node_of(w.decide("pod")) == "node-b"
    w.now += 31.0
    # Allowed again, but behind a node that has not failed the pod.
    assert node_of(w.decide("pod")) == "node-b"
    w.show(o.node("node-b", unschedulable=True))
    assert node_of(w.decide("pod")) == "node-a"


@pytest.mark.parametrize("drained", [False, True])
def test_deallocated_claim_cannot_change_its_node_during_the_cool_down_unless_the_node_is_drained(
    drained: bool,
) -> None:
    """kube-scheduler saw the old allocation, and can take seconds to bind the next pod to that node."""
    big = [{"name": "c", "resources": {"requests": {"cpu": "6"}}}]
    w = two(cool_down=30.0)
    assert w.place("old", "A") == ["nic-a"]
    w.show(o.pod("old", nodeName="node-a"), o.pod("next", ["old"], containers=big))
    w.show(o.pod("other", ["none"], containers=big, nodeName="node-a"))
    if drained:
        w.show(o.node("node-a", unschedulable=True))
    w.gone("Pod", "old", "default")
    raw = w.objects["ResourceClaim", "default", "old"]
    w.show({k: v for k, v in raw.items() if k != "status"})
    assert node_of(w.decide("next")) == ("node-b" if drained else None)
    w.now += 30.0
    assert node_of(w.decide("next")) == "node-b"


def test_nominated_node_is_used_even_after_a_deallocation_there() -> None:
    w = two()
    w.place("pod", "A")
    raw = w.objects[("ResourceClaim", "default", "pod")]
    w.show({k: v for k, v in raw.items() if k != "status"})
    w.show(o.pod("pod", status={"nominatedNodeName": "node-a"}))
    assert node_of(w.decide("pod")) == "node-a"


def test_pod_tries_another_zone_first_after_kube_scheduler_refused_its_node() -> None:
    labels = {"topology.kubernetes.io/zone": "z1"}
    w = two(a={"labels": labels}, b={"labels": labels}, cool_down=0.0)
    w.show(*o.equipped("node-c", "nic-c", labels={"topology.kubernetes.io/zone": "z2"}))
    w.place("pod", "A")
    raw = w.objects[("ResourceClaim", "default", "pod")]
    w.show({k: v for k, v in raw.items() if k != "status"})
    assert node_of(w.decide("pod")) == "node-c"


def test_required_pod_affinity_anti_affinity_and_topology_spread_choose_the_node() -> None:
    term = {"labelSelector": {"matchLabels": {"app": "first"}}, "topologyKey": "kubernetes.io/hostname"}
    anti = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    near = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    w = two()
    w.show(o.pod("first", ["none"], nodeName="node-a"))
    assert node_of(decide(w, "apart", affinity=anti)) == "node-b"
    assert node_of(decide(w, "together", affinity=near)) == "node-a"
    spread = [spread_by(labelSelector={"matchLabels": {"app": "first"}})]
    w.show(o.pod("first2", ["none"], nodeName="node-a"))
    # The pod does not match its own selector, so joining node-a would not add to the skew of two.
    assert isinstance(decide(w, "even", topologySpreadConstraints=spread), Placed)
    w.show(
        o.claim("x", "A"),
        {
            **o.pod("x", topologySpreadConstraints=spread),
            "metadata": o.meta("x", "default", labels={"app": "first"}),
        },
    )
    assert node_of(w.decide("x")) == "node-b"


@pytest.mark.parametrize(
    ("policies", "fits"),
    [
        ({}, False),
        ({"nodeTaintsPolicy": "Ignore"}, False),
        ({"nodeTaintsPolicy": "Honor"}, True),
        ({"nodeAffinityPolicy": "Ignore", "nodeTaintsPolicy": "Honor"}, True),
    ],
)
def test_spread_can_ignore_tainted_nodes(policies: JSON, fits: bool) -> None:
    """Pods cannot balance a domain whose nodes do not accept them."""
    w = two(o.node("node-b", taints=[{"key": "maintenance", "effect": "NoSchedule"}]))
    w.show(o.pod("x1", ["none"], nodeName="node-a"))
    spread = [spread_by(**policies)]
    assert isinstance(decide(w, "x", topologySpreadConstraints=spread), Placed) is fits


@pytest.mark.parametrize(("policy", "fits"), [("Honor", True), ("Ignore", False)])
def test_spread_can_count_nodes_that_the_pod_does_not_select(policy: str, fits: bool) -> None:
    w = two()
    w.show(o.pod("x1", ["none"], nodeName="node-a"))
    spread = spread_by(nodeAffinityPolicy=policy)
    selector = {"kubernetes.io/hostname": "node-a"}
    placed = decide(w, "x", topologySpreadConstraints=[spread], nodeSelector=selector)
    assert isinstance(placed, Placed) is fits


def near(*terms: tuple[JSON, str]) -> JSON:
    required = [{"labelSelector": {"matchLabels": labels}, "topologyKey": key} for labels, key in terms]
    return {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


def labelled(name: str, node: str, **labels: str) -> JSON:
    raw = o.pod(name, ["none"], nodeName=node)
    return {**raw, "metadata": {**raw["metadata"], "labels": labels}}


HOST = "kubernetes.io/hostname"


def test_all_affinity_terms_have_to_select_the_same_pod() -> None:
    both = near(({"app": "db"}, HOST), ({"role": "primary"}, HOST))
    w = two(labelled("one", "node-a", app="db"), labelled("other", "node-a", role="primary"))
    assert node_of(decide(w, affinity=both)) is None
    w.show(labelled("both", "node-b", app="db", role="primary"))
    assert node_of(w.decide("pod")) == "node-b"


def test_first_pod_that_matches_its_own_pod_affinity_can_go_to_any_node() -> None:
    w = two(labelled("there", "node-b", tier="web"))
    group = near(({"tier": "web"}, HOST), ({"app": "group"}, HOST))
    w.show(o.claim("pod", "A"))
    raw = o.pod("pod", affinity=group)
    w.show({**raw, "metadata": {**raw["metadata"], "labels": {"tier": "web", "app": "group"}}})
    assert node_of(w.decide("pod")) == "node-a"


def test_spread_by_two_keys_counts_only_nodes_that_have_both() -> None:
    """A node of no zone, for the control plane say, has none of the pods."""
    by = [spread_by("zone"), spread_by()]
    w = two(a={"labels": {"zone": "z1"}})
    w.show(o.pod("there", ["none"], nodeName="node-a"))
    assert node_of(decide(w, topologySpreadConstraints=by)) == "node-a"


def test_topology_spread_ignores_pods_on_nodes_outside_the_node_selector() -> None:
    w = two(a={"labels": {"zone": "z1", "nics": "yes"}}, b={"labels": {"zone": "z2", "nics": "yes"}})
    w.show(o.node("node-c", {"zone": "z1"}))
    w.show(*(o.pod(f"x{number}", ["none"], nodeName="node-c") for number in range(3)))
    spread = spread_by("zone")
    choosy: JSON = {"topologySpreadConstraints": [spread], "nodeSelector": {"nics": "yes"}}
    assert node_of(decide(w, "first", **choosy)) == "node-a"
    # Without a choice of nodes all three count.
    assert node_of(decide(w, "second", topologySpreadConstraints=[spread])) == "node-b"


def test_a_pod_with_many_affinity_terms_does_not_delay_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """Terms beyond the limit count as satisfied; kube-scheduler checks them again."""
    monkeypatch.setattr(topology, "MAX_STEPS", 500)
    looked_at = 0
    matches = Requirement.matches

    def count(selector: Requirement, labels: dict[str, str]) -> bool:
        nonlocal looked_at
        looked_at += 1
        return matches(selector, labels)

    w = two()
    for number in range(100):
        raw = o.pod(f"other{number}", ["none"], nodeName="node-b")
        w.show({**raw, "metadata": {**raw["metadata"], "labels": {"number": str(number)}}})
    monkeypatch.setattr(Requirement, "matches", count)
    selectors = [
        {"matchExpressions": [{"key": f"app{number}", "operator": "Exists"}]} for number in range(100)
    ]
    terms = [{"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"} for selector in selectors]
    anti = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}

    assert node_of(decide(w, affinity=anti)) == "node-a"
    assert 0 < looked_at < 1000


def test_pod_without_affinity_is_placed_without_scanning_all_pods(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A decision must not look at every pod of the cluster."""
    term = {"labelSelector": {}, "topologyKey": "kubernetes.io/hostname"}
    anti = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    w = two(o.pod("running", ["none"], nodeName="node-a", affinity=anti))

    def never(*_: object) -> None:
        raise AssertionError("all pods were asked for")

    monkeypatch.setattr(Census, "headcount", never)
    assert node_of(decide(w, "plain")) == "node-b"
    with pytest.raises(AssertionError, match="all pods"):
        decide(w, "picky", affinity=anti)


def test_anti_affinity_of_a_running_pod_keeps_a_new_pod_off_its_node() -> None:
    term = {"labelSelector": {"matchLabels": {"app": "pod"}}, "topologyKey": "kubernetes.io/hostname"}
    anti = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    w = two(o.pod("running", ["none"], nodeName="node-a", affinity=anti))
    assert node_of(decide(w)) == "node-b"


@pytest.mark.parametrize(
    ("spec", "says"),
    [
        ({"schedulingGates": [{"name": "g"}]}, ""),
        ({"schedulerName": "other"}, "scheduler other places the pod"),
        ({"nodeName": "node-a"}, "spec.nodeName is set"),
        ({"resourceClaims": [{"name": "c", "resourceClaimName": "pod", "future": {"x": 1}}]}, "future"),
    ],
)
def test_unsupported_pods_are_refused_with_a_reason(spec: JSON, says: str) -> None:
    decision = decide(two(), **spec)
    assert isinstance(decision, NotServed)
    assert says in decision.message
    assert bool(says) == bool(decision.message)


def test_extended_resources_of_affinity_pools_are_refused_with_a_reason() -> None:
    w = nics(o.device_class("nics", extendedResourceName="example.com/nic"))
    wants = [{"name": "c", "resources": {"requests": {"example.com/nic": "1"}}}]
    raw = o.pod("pod", containers=wants)
    del raw["spec"]["resourceClaims"]
    w.show(raw)
    assert w.engine.state.pending.in_order() == (("default", "pod"),)
    decision = w.decide("pod")
    assert isinstance(decision, NotServed)
    assert "use a ResourceClaim of DeviceClass nics" in decision.message


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_finished_and_deleted_pods_are_not_considered(phase: str) -> None:
    assert isinstance(decide(two(), status={"phase": phase}), NotServed)
    w = two()
    gone = o.pod("pod")
    gone["metadata"]["deletionTimestamp"] = o.EPOCH
    w.show(o.claim("pod", "A"), gone)
    assert isinstance(w.decide("pod"), NotServed)
    assert w.engine.state.pending.in_order() == ()


def test_a_pod_waits_until_all_its_claims_exist() -> None:
    w = two(o.claim("one", "A"), o.pod("pod", ["one", "two"]))
    decision = w.decide("pod")
    assert isinstance(decision, NotServed)
    assert decision.reason is Reason.WAITING
    assert w.turns() == {"pod"}
    w.show(o.claim("two", "A"))
    assert w.turns() == {"pod"}
    assert len(tuple(w.engine.state.assumed)) == 2


def test_a_generated_claim_of_another_pod_is_not_used() -> None:
    owner = [{"kind": "Pod", "name": "pod", "uid": "somebody-else", "controller": True}]
    w = two(o.claim("pod-c0-x", "A", ownerReferences=owner))
    entry = [{"name": "c0", "resourceClaimTemplateName": "t"}]
    status = {"resourceClaimStatuses": [{"name": "c0", "resourceClaimName": "pod-c0-x"}]}
    w.show(o.pod("pod", resourceClaims=entry, status=status))
    assert isinstance(w.decide("pod"), NotServed)


def test_pods_are_sorted_by_priority_age_and_name() -> None:
    w = two()
    w.show(
        o.pod("late", created="2026-01-02T00:00:00Z"),
        o.pod("b"),
        o.pod("a"),
        o.pod("first", created="2026-01-03T00:00:00Z", priority=5),
    )
    assert [name for _, name in w.engine.state.pending.in_order()] == ["first", "a", "b", "late"]


def test_claim_with_an_unknown_field_is_refused_as_unsupported() -> None:
    raw = o.claim("pod", "A", requests=[o.request(future={"a": 1})])
    w = two(raw, o.pod("pod"))
    refused = w.decide("pod")
    assert isinstance(refused, Unplaced)
    assert refused.reason is Reason.UNSUPPORTED
    assert "spec.devices.requests[0].exactly.future" in refused.message


def test_pod_with_a_missing_device_class_is_refused_by_name_and_placed_once_it_exists() -> None:
    w = nics()
    refused = w.refuse("pod", "A", requests=[o.request("gpu", "gone"), o.request("nic")])
    assert refused.message.startswith("claim pod: DeviceClass gone does not exist; create it")
    w.turns()
    w.show(o.device_class("gone"))
    assert w.turns() == {"pod"}
    assert tuple(w.engine.state.assumed)


def test_messages_do_not_name_claims_of_other_pods() -> None:
    w = nics(
        o.allocated(o.claim("secret-claim", "secret-subnet", namespace="secret-namespace"), "eth1"),
        o.allocated(o.claim("odd-claim", namespace="secret-namespace"), "eth2"),
    )
    refused = w.refuse("pod", "A")
    text = f"{refused.message} {refused.diagnosis}"
    assert "secret" not in text
    assert "odd-claim" not in text
    assert "subnet=A" in text


def test_allocation_is_written_after_the_unconfirmed_allocation_of_a_shared_claim() -> None:
    w = two(o.claim("shared", "A"), o.claim("own", "A"))
    w.show(o.pod("first", ["shared"]), o.pod("second", ["shared", "own"]))
    first = w.assume_for("first")
    second = w.decide("second")
    assert isinstance(second, Placed)
    assert second.node == first.node
    assert second.after == {first.writes[0].uid}
