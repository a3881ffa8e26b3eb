"""A refused pod is tried again for events that can change the answer, and for no others."""

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

JSON = dict[str, Any]


def refused(w: World, name: str = "pod", subnet: str = "A", **claim: Any) -> None:
    """Add a pod and let the engine refuse it, so that the pod waits for queueing hints."""
    w.add(name, subnet, **claim)
    w.turns()
    assert f"uid-{name}" not in tuple(w.engine.state.assumed)
    assert w.turns() == set()


def full(subnet: str) -> World:
    """One device, with one holder of a subnet that takes all of it, and one that takes half of another."""
    w = nics(devices=[o.device("eth1", slots="2")])
    w.place("first", subnet, requests=[o.request(slots="1")])
    w.place("second", subnet, requests=[o.request(slots="1")])
    w.turns()
    return w


def test_a_pod_with_other_values_is_retried_only_when_the_last_holder_leaves() -> None:
    w = full("B")
    refused(w)
    w.release("first")
    assert w.turns() == set()

    w.release("second")
    assert w.turns() == {"pod"}


def test_a_pod_with_the_same_values_is_retried_when_any_holder_leaves() -> None:
    w = full("A")
    refused(w, requests=[o.request(slots="1")])
    w.release("first")

    assert w.turns() == {"pod"}


def test_a_pod_that_asks_for_more_than_any_device_has_is_retried_only_when_devices_change() -> None:
    w = full("A")
    refused(w, requests=[o.request(slots="3")])
    w.release("first")
    w.release("second")
    assert w.turns() == set()

    w.show(o.device_slice([o.device("eth1", slots="4")]))
    assert w.turns() == {"pod"}


def test_a_pod_whose_claims_are_allocated_is_not_retried_when_a_pool_changes() -> None:
    """kube-scheduler may take a while to bind it, and drivers publish all the time."""
    w = full("A")
    w.show(o.device_slice([o.device("eth1", slots="4")], generation=2), o.metadata_slice(generation=2))

    assert w.turns() == set()


def test_a_pod_that_waits_for_a_device_is_not_retried_when_an_unrelated_pod_ends() -> None:
    """Two unrelated pods end every second, and hundreds wait for a device."""
    w = full("B")
    w.show(o.pod("other", ["none"], nodeName="node-a"))
    refused(w)
    w.gone("Pod", "other", "default")

    assert w.turns() == set()


def test_a_pod_that_lacks_cpu_is_retried_only_when_a_pod_leaves_the_node_with_its_device() -> None:
    w = nics(o.node("node-b"))
    for node in ("node-a", "node-b"):
        w.show(o.node(node, allocatable={"cpu": "2"}))
        w.show(o.pod(f"on-{node}", ["none"], nodeName=node, **o.cpu("2")))
    w.show(o.claim("pod", "A"), o.pod("pod", **o.cpu("1")))
    w.turns()
    w.gone("Pod", "on-node-b", "default")
    assert w.turns() == set()

    w.gone("Pod", "on-node-a", "default")
    assert w.turns() == {"pod"}


def test_a_pod_larger_than_the_node_is_not_retried_when_another_pod_leaves() -> None:
    w = nics(o.node(allocatable={"cpu": "2"}), o.pod("other", ["none"], nodeName="node-a", **o.cpu("1")))
    w.show(o.claim("pod", "A"), o.pod("pod", **o.cpu("3")))
    w.turns()
    w.gone("Pod", "other", "default")

    assert w.turns() == set()


TERM = {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "kubernetes.io/hostname"}


def database(**spec: Any) -> JSON:
    raw = o.pod("db", ["none"], nodeName="node-a", **spec)
    return {**raw, "metadata": {**raw["metadata"], "labels": {"app": "db"}}}


def test_a_pod_with_pod_affinity_is_retried_only_for_pods_of_the_selected_namespace() -> None:
    w = nics()
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
    w.show(o.claim("pod", "A"), o.pod("pod", affinity={"podAffinity": required}))
    w.turns()
    w.show(o.pod("far", ["none"], namespace="far", nodeName="node-a"))
    assert w.turns() == set()

    w.show(database())
    assert w.turns() == {"pod"}
    assert tuple(w.engine.state.assumed)


def test_a_pod_with_anti_affinity_is_retried_when_the_conflicting_pod_is_relabelled() -> None:
    w = nics(database())
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
    w.show(o.claim("pod", "A"), o.pod("pod", affinity={"podAntiAffinity": required}))
    w.turns()
    raw = database()
    w.show({**raw, "metadata": {**raw["metadata"], "labels": {"app": "web"}}})

    assert w.turns() == {"pod"}
    assert tuple(w.engine.state.assumed)


@pytest.mark.parametrize(
    ("edits", "matters"),
    [
        ({"spec": {"tolerations": [{"key": "dedicated", "operator": "Exists"}]}}, True),
        ({"spec": o.cpu("1")}, True),
        ({"metadata": {"annotations": {"note": "x"}}}, False),
        ({"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}}, False),
    ],
)
def test_a_changed_pod_is_tried_again_if_the_change_matters(edits: JSON, matters: bool) -> None:
    w = full("B")
    refused(w)
    raw = w.objects[("Pod", "default", "pod")]
    w.show({**raw, **{part: {**raw.get(part, {}), **edit} for part, edit in edits.items()}})

    assert w.turns() == ({"pod"} if matters else set())


def test_equal_pods_that_come_later_get_the_cached_refusal_without_a_search(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    w = full("B")
    refused(w)
    monkeypatch.setattr(w.engine, "decide", None)
    for number in range(3):
        w.add(f"same{number}", "A")

    assert w.turns() == {"same0", "same1", "same2"}
    assert w.engine.state.pending.reasons().total() == 6


def test_pods_of_a_job_share_a_cached_refusal_though_another_pod_has_anti_affinity(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Each has the label of its index, which nothing selects."""
    w = full("B")
    w.show(database(affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}))
    for number in range(3):
        raw = o.pod(f"job-{number}")
        labels = {"batch.kubernetes.io/job-completion-index": str(number)}
        w.show(o.claim(f"job-{number}", "A"), {**raw, "metadata": {**raw["metadata"], "labels": labels}})
        assert w.turns() == {f"job-{number}"}
        monkeypatch.setattr(w.engine, "decide", None)


def test_a_pod_that_names_one_claim_twice_is_placed_though_a_pod_with_two_claims_is_refused() -> None:
    w = nics(devices=[o.device("eth1", "1")])
    w.show(o.claim("a", "A"), o.claim("b", "A"), o.claim("c", "A"))
    w.show(o.pod("two", ["a", "b"]), o.pod("one", ["c", "c"], created="2026-01-01T00:01:00Z"))
    w.turns()

    assert tuple(w.engine.state.assumed) == ("uid-default-c",)
