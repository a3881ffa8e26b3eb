"""The relations between durations that the engine depends on. Each docstring says what would go wrong."""

import ast
from pathlib import Path

from sharing_affinity.engine import Options
from sharing_affinity.engine import durations as d

DEFAULTS = Options()
SCHEDULER_MAX_BACKOFF = 10.0
"""The default of kube-scheduler's `podMaxBackoffSeconds`."""
LONGEST_RETRY = max(d.MAX_POD_BACKOFF, d.RESERVATION_RECHECK)


def test_a_backoff_reaches_its_maximum_and_stays_there():
    """It doubles ten times. A pod that keeps failing must not return to quick retries."""
    assert d.INITIAL_POD_BACKOFF < d.MAX_POD_BACKOFF <= d.INITIAL_POD_BACKOFF * 2**10
    assert LONGEST_RETRY < d.POD_BACKOFF_RESET


def test_a_queueing_hint_is_faster_than_the_periodic_retry():
    """The periodic retry would otherwise place these pods, and the metric would count a missing hint."""
    assert max(LONGEST_RETRY, d.HAND_OVER_RECHECK) < d.MAX_IN_UNSCHEDULABLE


def test_a_pod_that_waits_for_other_binds_is_retried_before_bind_wait_expires():
    """Each bind doubles the back-off. With the usual one, the pod would wait long after the last bind."""
    assert DEFAULTS.bind_wait > d.BIND_WAIT_BACKOFF * 2**10


def test_a_new_leader_enforces_priority_order_for_longer_than_it_pauses_its_queue():
    """All count from the takeover. A new pod of low priority would otherwise get one of the first turns."""
    assert max(d.TAKEOVER_STRICT_ORDER, d.TAKEOVER_CEL_WAIT, d.TAKEOVER_READ_WAIT) < d.TAKEOVER_PRIORITY_ORDER


def test_a_guard_outlasts_the_backoff_of_kube_scheduler():
    """Without the guard, the attempt that preempts for the pod would clear its allocation."""
    woken = d.SCHEDULER_WAKE_DELAY + d.INITIAL_FOLLOW_UP_BACKOFF
    assert woken + SCHEDULER_MAX_BACKOFF + d.SCHEDULER_REFUSAL_DELAY < d.GUARD_WITHOUT_NOMINATION


def test_an_unused_claim_is_not_deallocated_while_kube_scheduler_may_still_nominate():
    """A pod would lose its devices on the normal way to a preemption."""
    assert DEFAULTS.grace > d.GUARD_WITHOUT_NOMINATION


def test_the_recheck_of_a_pod_left_to_kube_scheduler_waits_for_its_longest_backoff():
    """The operator would otherwise take an earlier refusal for the answer."""
    assert SCHEDULER_MAX_BACKOFF <= d.HAND_OVER_RECHECK


def test_an_excluded_node_is_still_excluded_at_the_next_attempt():
    """The pod would otherwise return to the node that has just failed."""
    assert d.INITIAL_POD_BACKOFF < d.BINDING_FAILURE_EXCLUSION
    assert DEFAULTS.exclusion > DEFAULTS.cool_down + d.MAX_POD_BACKOFF


def test_a_workload_read_stays_cached_longer_than_any_search_or_retry_needs_it():
    """A search for moves would lose its first reads, and a failed read would be repeated early."""
    assert max(d.WORKLOAD_READ_FRESH + d.REPACK_READ_LIMIT, d.WORKLOAD_READ_RETRY) < d.WORKLOAD_READ_EXPIRY


def test_a_restart_reservation_outlasts_two_backoffs_of_the_next_pod():
    """After a write that the API server has refused, the pod waits for up to two back-offs."""
    assert 2 * d.MAX_POD_BACKOFF < d.RESTART_RESERVATION


def test_reservations_are_rechecked_within_half_of_a_restart_reservation():
    """Only a sweep in that half extends the reservation for a slower rollout on the same device."""
    assert d.RESERVATION_RECHECK < d.RESTART_RESERVATION / 2


def test_the_longest_restart_reservation_covers_the_slow_start_of_one_pod():
    """The second pod of an ordered StatefulSet would otherwise lose its device while the first one starts."""
    one_pod = d.RESTART_POD_STARTUP + d.RESTART_RESERVATION + d.RESTART_UNTRIED_EXTENSION
    assert one_pod <= d.MAX_RESTART_RESERVATION


def test_a_workload_counts_as_running_while_its_devices_are_reserved():
    """Its next pods would otherwise stop being replacements, which may join closed devices."""
    assert d.MAX_RESTART_RESERVATION <= d.RUNNING_WORKLOAD_MEMORY


def test_a_rollout_is_still_checked_often_when_the_wait_for_preemption_or_scale_up_ends():
    """After `ROLLOUT_REJUDGE`, a verdict gets only spare time, which a busy operator lacks."""
    assert d.NEW_POD_HELP_WAIT + 2 * d.ROLLOUT_POLL <= d.ROLLOUT_REJUDGE


def test_a_lost_deallocation_request_is_repeated_before_the_preemptors_reservation_ends():
    """The reservation would otherwise end before the request is repeated."""
    assert d.GIVING_WAY_RELEASE_RETRY < d.GIVING_WAY_DEADLINE


def test_a_preemption_plan_is_stored_checked_and_retried_before_its_deadlines():
    """A new leader would begin the wait again, or one refused eviction would end the plan."""
    assert DEFAULTS.close_after > d.PLAN_STORE_DELAY + d.PLAN_REQUEST_RETRY
    assert min(DEFAULTS.eviction_deadline, DEFAULTS.reopen_after) > d.PLAN_RECHECK + d.PLAN_REQUEST_RETRY


def test_repacking_is_retried_only_after_its_cached_input_has_expired():
    """The retry would otherwise repeat the last search with the same input."""
    assert d.WORKLOAD_READ_FRESH < d.TAKE_BACK_RETRY


def read_at_import(node):
    if isinstance(node, ast.ImportFrom) and (node.module or "").endswith("engine.durations"):
        yield node.lineno
    if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") == "durations":
        yield node.lineno
    is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda)
    for child in [node.args] if is_function else ast.iter_child_nodes(node):
        yield from read_at_import(child)


def test_no_module_copies_a_duration_at_import():
    """Cluster tests scale the table at run time, and a copy would keep its value."""
    sources = {path: path.read_text() for path in Path(d.__file__).parents[1].rglob("*.py")}
    trees = {path: ast.parse(text) for path, text in sources.items() if "durations" in text}
    assert trees
    assert [f"{path}:{line}" for path, tree in trees.items() for line in read_at_import(tree)] == []
