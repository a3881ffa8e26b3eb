"""Each prediction is checked in a model of a cluster (`harness/closed_loop`)."""

from collections import Counter

import pytest
from harness.closed_loop.contests import Contest
from harness.closed_loop.history import History
from harness.closed_loop.labels import Labels
from harness.closed_loop.pace import Pace
from harness.closed_loop.repackings import BothKindsOfMove, Repackings
from harness.closed_loop.restarts import Restarts


def play(kind, seeds):
    done, broken = Counter(), {}
    for seed in seeds:
        history = kind(seed)
        if found := history.play():
            broken[seed] = [*map(str, found)]
        done.update({entry[0] for entry in history.cluster.log})
    assert not broken, f"seeds of {kind.__name__}: {broken}"
    return done


def test_predictions_hold_in_random_histories_with_preemption_and_autoscaling():
    assert play(History, range(7)).keys() >= {"close", "evict", "preempt", "add", "remove"}


def test_predictions_hold_in_random_contests_for_devices():
    assert play(Contest, range(4))["evict"] >= 3


def test_predictions_hold_in_random_histories_with_repacking():
    assert play(Repackings, range(10, 15))["move"] >= 2


def test_predictions_hold_in_random_histories_with_both_kinds_of_move():
    assert play(BothKindsOfMove, [27, 30, 35]).keys() >= {"begin", "move", "undo", "evict"}


def test_a_new_node_is_kept_for_its_pod_after_an_equal_pod_got_another_node():
    assert play(Repackings, [817])["add"]


def test_no_drain_is_suggested_whose_pod_could_take_a_named_claim_to_another_node():
    assert play(History, [398])


def test_memory_equals_the_objects_once_a_busy_operator_has_stored_its_plan():
    assert play(Repackings, [804])["evict"]


def test_simulate_foresees_the_devices_that_a_spreading_gang_leaves_to_pending_pods():
    assert play(History, [33, 804])


def test_a_new_node_is_kept_until_a_busy_operator_has_tried_its_pods():
    assert play(Restarts, [468])["add"]


def test_replicas_get_their_devices_back_in_random_restarts():
    assert play(Restarts, range(8))["back"] >= 6


def test_predictions_hold_in_random_histories_with_relabelled_pods():
    assert play(Labels, range(3)).keys() >= {"back", "relabel running", "relabel waiting"}


@pytest.mark.long
def test_a_higher_priority_takes_a_reserved_share_after_another_pod_took_a_free_one():
    history = Labels(93)
    history.pace, history.is_crowded, history.spreads = Pace(), False, False
    assert not history.play()
    assert ("excuse", "w2", "a device is taken") in history.cluster.log


@pytest.mark.long
def test_an_older_pod_of_higher_priority_takes_no_device_that_evictions_free():
    history = Labels(445)
    history.pace, history.is_crowded, history.spreads = Pace(), False, False
    assert not history.play()
    assert any(entry[0] == "evict" for entry in history.cluster.log)


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 2000, 250))
def test_2000_histories(start):
    assert play(History, range(start, start + 250))["evict"] >= 20


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 1000, 250))
def test_predictions_hold_in_1000_contests_for_devices(start):
    assert play(Contest, range(start, start + 250))["evict"] >= 125


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 1000, 250))
def test_predictions_hold_in_1000_histories_with_repacking(start):
    assert play(Repackings, range(start, start + 250))["move"] >= 100


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 500, 125))
def test_predictions_hold_in_500_histories_with_both_kinds_of_move(start):
    assert play(BothKindsOfMove, range(start, start + 125))["begin"] >= 40


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 1000, 250))
def test_1000_restarts(start):
    done = play(Restarts, range(start, start + 250))
    assert done["back"] >= 200
    assert done.keys() >= {"close", "evict", "move", "add", "standby", "process"}


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 500, 250))
def test_500_with_labels(start):
    done = play(Labels, range(start, start + 250))
    assert min(done["back"], done["relabel running"], done["relabel waiting"]) >= 150
    assert done.keys() >= {"close", "evict", "move", "add", "standby", "process"}
