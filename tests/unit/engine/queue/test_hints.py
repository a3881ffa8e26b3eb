"""A refused pod is tried again for events that can change the answer, and for no others."""

from __future__ import annotations

from typing import Any

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

JSON = dict[str, Any]


def refused(w: World, name: str = "pod", subnet: str = "A", **claim: Any) -> None:
    """The pod has had its turn, and waits."""
    w.add(name, subnet, **claim)
    w.turns()
    assert f"uid-{name}" not in w.engine.assumed()
    assert w.turns() == set()


def full(subnet: str) -> World:
    """One device, with one holder of a subnet that takes all of it, and one that takes half of another."""
    w = nics(devices=[o.device("eth1", slots="2")])
    w.place("first", subnet, requests=[o.request(slots="1")])
    w.place("second", subnet, requests=[o.request(slots="1")])
    w.turns()
    return w


def test_a_pod_of_another_lock_waits_for_the_last_holder() -> None:
    w = full("B")
    refused(w)
    w.release("first")
    assert w.turns() == set()

    w.release("second")
    assert w.turns() == {"pod"}


def test_a_pod_of_the_same_lock_waits_for_any_holder() -> None:
    w = full("A")
    refused(w, requests=[o.request(slots="1")])
    w.release("first")

    assert w.turns() == {"pod"}


def test_a_pod_that_asks_for_more_than_any_device_has_waits_for_other_devices() -> None:
    w = full("A")
    refused(w, requests=[o.request(slots="3")])
    w.release("first")
    w.release("second")
    assert w.turns() == set()

    w.show(o.device_slice([o.device("eth1", slots="4")]))
    assert w.turns() == {"pod"}


def test_a_pod_whose_claims_are_allocated_does_not_wait_for_pools() -> None:
    """kube-scheduler may take a while to bind it, and drivers publish all the time."""
    w = full("A")
    w.show(o.device_slice([o.device("eth1", slots="4")], generation=2), o.metadata_slice(generation=2))

    assert w.turns() == set()


def test_pods_that_end_on_other_nodes_give_no_hint() -> None:
    """Two unrelated pods end every second, and hundreds wait for a device."""
    w = full("B")
    w.show(o.pod("other", ["none"], nodeName="node-a"))
    refused(w)
    w.gone("Pod", "other", "default")

    assert w.turns() == set()


def test_a_pod_without_room_on_its_node_waits_for_room_there() -> None:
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


def test_a_pod_that_asks_for_more_than_the_node_has_does_not_wait_for_room() -> None:
    w = nics(o.node(allocatable={"cpu": "2"}), o.pod("other", ["none"], nodeName="node-a", **o.cpu("1")))
    w.show(o.claim("pod", "A"), o.pod("pod", **o.cpu("3")))
    w.turns()
    w.gone("Pod", "other", "default")

    assert w.turns() == set()


TERM = {"labelSelector": {"matchLabels": {"app": "db"}}, "topologyKey": "kubernetes.io/hostname"}


def database(**spec: Any) -> JSON:
    raw = o.pod("db", ["none"], nodeName="node-a", **spec)
    return {**raw, "metadata": {**raw["metadata"], "labels": {"app": "db"}}}


def test_a_pod_that_wants_to_be_near_others_waits_for_pods_of_their_namespace() -> None:
    w = nics()
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
    w.show(o.claim("pod", "A"), o.pod("pod", affinity={"podAffinity": required}))
    w.turns()
    w.show(o.pod("far", ["none"], namespace="far", nodeName="node-a"))
    assert w.turns() == set()

    w.show(database())
    assert w.turns() == {"pod"}
    assert w.engine.assumed()


def test_a_pod_that_keeps_away_from_others_waits_until_they_go_or_change() -> None:
    w = nics(database())
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}
    w.show(o.claim("pod", "A"), o.pod("pod", affinity={"podAntiAffinity": required}))
    w.turns()
    raw = database()
    w.show({**raw, "metadata": {**raw["metadata"], "labels": {"app": "web"}}})

    assert w.turns() == {"pod"}
    assert w.engine.assumed()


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


def test_equal_pods_that_come_later_get_the_answer_without_a_search(monkeypatch: pytest.MonkeyPatch) -> None:
    w = full("B")
    refused(w)
    monkeypatch.setattr(w.engine, "decide", None)
    for number in range(3):
        w.add(f"same{number}", "A")

    assert w.turns() == {"same0", "same1", "same2"}
    assert w.engine.waiting().total() == 6


def test_pods_of_a_job_get_one_answer_though_another_pod_has_anti_affinity(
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


def test_a_pod_that_names_a_claim_twice_is_not_like_one_with_two_claims() -> None:
    w = nics(devices=[o.device("eth1", "1")])
    w.show(o.claim("a", "A"), o.claim("b", "A"), o.claim("c", "A"))
    w.show(o.pod("two", ["a", "b"]), o.pod("one", ["c", "c"], created="2026-01-01T00:01:00Z"))
    w.turns()

    assert w.engine.assumed() == ("uid-default-c",)
