"""With `allocationPolicy: Spread`, devices stay idle for pending pods only if that helps them."""

import pytest
from harness.builders import objects as o
from harness.engine import memory
from harness.engine.placements import HOST
from harness.engine.spreading import CARD, HALF, JOB, SPREAD, WHOLE, Cards, Gpus, asks, nodes_of

from sharing_affinity.engine.placement.ranking.trials import Trials
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.engine.state.devices.node_index import NodeIndex

NODE = [o.request(slots="4", count=4)]


def refused(w, **pod):
    names = w.queue(**pod)
    assert w.waiting_after_all_turns(names) == names
    return names[0]


@pytest.mark.parametrize(
    ("keys", "later"),
    [
        ((), [{"requests": WHOLE}] * 3),
        ((), [{"requests": [o.request(slots="3")]}] * 3),
        ((), [{"requests": [o.request(slots="4", count=2)]}]),
        ((), [{"requests": [o.request("a", slots="4"), o.request("b", slots="4")]}]),
        ((), [{"requests": WHOLE, "nodeSelector": {HOST: "n001"}}] * 2),
        ((o.SUBNET,), [{"subnet": subnet} for subnet in "BCD"]),
        ((o.SUBNET,), [{"requests": WHOLE}] * 3),
    ],
    ids=["whole", "large", "a node", "two requests", "its node", "other values", "whole, same value"],
)
def test_spread_policy_takes_no_device_that_a_pending_pod_needs(keys, later):
    w = Gpus(2, 2, keys)
    w.start(nodeSelector={HOST: "n000"})
    names = [*w.queue(3), *(name for one in later for name in w.queue(**one))]
    assert w.waiting_after_all_turns(names) == []


@pytest.mark.parametrize("later", [{"requests": WHOLE}, {"subnet": "B", "requests": WHOLE}])
def test_long_queue_of_pending_pods_is_counted_instead_of_simulated(later, monkeypatch):
    trials, place = [], Trials.place
    monkeypatch.setattr(Trials, "place", lambda *given: trials.append(1) or place(*given))
    w = Gpus(10, 8, (o.SUBNET,))
    small = w.queue(40)
    large = w.queue(70, **later)
    w.decide(small[0])
    assert len(trials) <= 2
    assert w.waiting_after_all_turns(small + large) == []


def test_pending_pods_are_not_simulated_while_many_devices_are_idle(monkeypatch):
    monkeypatch.delattr(Trials, "place")
    w = Gpus(4, 8, (o.SUBNET,))
    assert w.waiting_after_all_turns([*w.queue(4), *w.queue(4, "B", asks(2))]) == []


@pytest.mark.parametrize(("nodes", "pods"), [(8, 3), (40, 30)], ids=["few pods", "many idle devices"])
def test_burst_beyond_the_limit_of_extra_devices_is_not_simulated(nodes, pods, monkeypatch):
    w = Gpus(nodes, 4, (o.SUBNET,), spec=SPREAD | {"maxExtraDevices": 0})
    monkeypatch.delattr(Trials, "after")
    names = [name for value in "ABC" for name in w.queue(pods, value, asks(2))]
    assert w.waiting_after_all_turns(names) == []


def test_long_queue_is_not_simulated_for_a_pod_that_only_joins_devices_in_use(monkeypatch):
    w = Gpus(20, 2, (o.SUBNET,))
    for number in range(20):
        w.start(subnet="AB"[number % 2], requests=asks(2), nodeSelector={HOST: f"n{number:03}"})
    trials, after = [], Trials.after
    monkeypatch.setattr(Trials, "after", lambda *given: trials.append(given) or after(*given))
    names = [name for value in "AB" * 30 for name in w.queue(1, value, asks(2))]
    assert w.waiting_after_all_turns(names) == []
    assert 0 < len(trials) <= 17  # only for the last pods


def test_small_pods_leave_the_last_whole_node_to_a_pending_pod_among_many_idle_devices():
    w = Gpus(30, 4)
    for number in range(1, 30):
        w.start(nodeSelector={HOST: f"n{number:03}"})
    assert w.waiting_after_all_turns([*w.queue(12), *w.queue(requests=NODE)]) == []


def test_the_search_for_idle_devices_skips_nodes_that_have_none(monkeypatch):
    w = Gpus(60, 1, (o.SUBNET,))
    for number in range(50):
        w.start(nodeSelector={HOST: f"n{number:03}"})
    asked, clean_on = [], NodeIndex.clean_on
    monkeypatch.setattr(
        NodeIndex, "clean_on", lambda index, node: asked.append(node) or clean_on(index, node)
    )
    assert w.waiting_after_all_turns(w.queue(1) + w.queue(2, requests=WHOLE)) == []
    assert min(asked) >= "n050"


@pytest.mark.parametrize("count", [8, 40])
def test_no_device_stays_idle_for_pending_pods_that_could_share_one(count):
    w = Gpus(count // 4, 2)
    for number in range(count):
        w.show(o.claim("one", f"S{number}", namespace=f"t{number}"), o.pod("one", namespace=f"t{number}"))
    w.turns()
    assert {len(row.holders) for pool in lock_table(w.engine.state) for row in pool.devices} == {2}


@pytest.mark.parametrize(("priority", "used"), [(-1, 3), (0, 1), (1, 1)])
def test_no_device_stays_idle_for_a_pending_pod_of_lower_priority(priority, used):
    w = Gpus(1, 3)
    w.queue(2, requests=WHOLE, priority=priority)
    assert len(set(w.start(3))) == used


@pytest.mark.parametrize("pod", [o.cpu("9"), {"nodeSelector": {HOST: "other"}}, {"requests": asks(3)}])
@pytest.mark.parametrize("is_refused", [False, True])
def test_no_device_stays_idle_for_a_pending_pod_that_can_never_run(pod, is_refused):
    w = Gpus(2, 2)
    w.start(**JOB)
    (refused if is_refused else Gpus.queue)(w, **{"requests": asks(2, **{o.SLOTS: "4"})} | pod)
    w.start(3, **JOB)
    assert w.crowds() == [1] * 4


def test_only_the_devices_that_a_pending_pod_selects_stay_idle():
    w = Gpus(0, 0)
    listed = [o.device(f"d{n}", "4", attributes={"large": {"bool": n == 0}}) for n in range(3)]
    w.show(o.node("n000"), o.device_slice(listed, pool="n000"))
    selector = o.cel(f'device.attributes["{o.DRIVER}"].large')
    w.decide(*w.queue(requests=[o.request(slots="4", selectors=[selector])]))
    assert w.start(3) == ["n000/d1", "n000/d2", "n000/d1"]


def test_a_pod_leaves_the_cpu_that_a_pending_pod_needs():
    w = Gpus(2, 2)
    w.start(2, nodeSelector={HOST: "n000"})
    names = [*w.queue(**o.cpu("4")), *w.queue(requests=WHOLE, **o.cpu("8"))]
    assert w.waiting_after_all_turns(names) == []


def test_a_pod_goes_beyond_the_limit_to_leave_the_last_share_to_a_pending_pod():
    w = Gpus(2, 1, (o.SUBNET,))
    w.start(3, nodeSelector={HOST: "n000"})
    names = [*w.queue(), *w.queue(nodeSelector={HOST: "n000"})]
    assert w.waiting_after_all_turns(names) == []


@pytest.mark.parametrize(("members", "used"), [(2, 2), (4, 4)])
def test_devices_stay_idle_for_a_gang_only_if_enough_members_would_get_one(members, used):
    w = Gpus(1, 4)
    spec = {"schedulingPolicy": {"gang": {"minCount": members}}}
    group = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "spec": spec}
    w.show(group | {"metadata": o.meta("gang", "default")})
    w.queue(members, requests=WHOLE, schedulingGroup={"podGroupName": "gang"})
    assert len(set(w.start(4))) == used


# --- pods that fit only later ---


def test_new_pods_avoid_the_node_that_is_closest_to_fitting_a_refused_large_pod():
    w = Gpus(3, 4)
    for node, count in (("n000", 3), ("n001", 1), ("n002", 2)):
        w.start(count, nodeSelector={HOST: node}, **JOB)
    refused(w, requests=NODE)
    assert nodes_of(w.start(12, **JOB)) == {"n000", "n002"}


def test_only_one_node_keeps_devices_idle_for_a_refused_large_pod():
    w = Gpus(2, 4)
    for node in ("n000", "n001"):
        w.start(nodeSelector={HOST: node}, **JOB)
    refused(w, requests=NODE)
    found = w.start(7, **JOB)
    assert (len(nodes_of(found)), w.crowds()) == (1, [2, 2, 2, 2, 1])


def test_node_whose_jobs_will_end_is_kept_for_a_refused_large_pod_which_then_runs():
    w = Gpus(2, 4)
    w.start(nodeSelector={HOST: "n000"})
    w.start(nodeSelector={HOST: "n001"}, **JOB)
    job, large = w.placed.pod[1], refused(w, requests=NODE)
    assert nodes_of(w.start(6)) == {"n000"}
    w.release(job)
    assert w.waiting_after_all_turns([large]) == []


@pytest.mark.parametrize(
    ("holder", "new", "used"),
    [(JOB, JOB, 1), ({}, JOB, 4), (JOB, {}, 4), (JOB, JOB | {"priority": 1}, 4)],
    ids=["all end", "a service is in its way", "the new pods are in its way anyway", "higher priority"],
)
def test_single_node_keeps_devices_idle_only_if_the_refused_pod_can_then_run(holder, new, used):
    w = Gpus(1, 4)
    w.start(**holder)
    refused(w, requests=NODE)
    w.start(3, **new)
    assert len(w.claims) == used


@pytest.mark.parametrize(("other", "used"), [(JOB, 1), ({}, 4)])
def test_no_device_stays_idle_if_a_long_running_pod_has_the_cpu(other, used):
    w = Gpus(1, 4)
    w.start(**JOB)
    w.pod("other", nodeName="n000", **o.cpu("6"), **other)
    refused(w, requests=NODE, **o.cpu("4"))
    w.start(3, **JOB)
    assert len(w.claims) == used


# --- partitions ---


def test_pods_for_half_gpus_leave_a_whole_gpu_to_a_pending_pod():
    w = Cards(2)
    names = [*w.queue(3, requests=HALF), *w.queue(requests=CARD)]
    list(w.engine.run_until_settled(w.now, w.new_uuid))
    assert w.waiting_after_all_turns(names) == []


def test_half_gpu_is_used_if_it_does_not_overlap_the_gpu_that_a_pending_pod_needs():
    w = Cards(2)
    w.start(requests=HALF)
    w.decide(*w.queue(requests=CARD))
    assert w.start(2, requests=HALF) == ["n000/d0-b", "n000/d0-a"]


@pytest.mark.parametrize(("holder", "device"), [(JOB, "n000/d0-a"), ({}, "n000/d0-b")])
def test_half_gpu_stays_idle_for_a_refused_pod_if_the_job_on_the_other_half_will_end(holder, device):
    w = Cards(1)
    w.start(requests=HALF, **holder)
    refused(w, requests=CARD)
    assert w.start(requests=HALF, **JOB) == [device]


def test_simulating_pending_pods_changes_no_state_and_the_ranking_names_the_spared_pod():
    w = Gpus(2, 1, ranked=True)
    w.start()
    (whole,), name = w.queue(requests=WHOLE), w.pod("job")
    before = memory.fingerprint(w.engine)
    why = w.decide(name).ranking.why
    assert why == f"allocationPolicy Spread: pending pod default/{whole} needs the less used devices"
    assert memory.fingerprint(w.engine) == before
