"""Every fixed duration of the engine, in seconds. Those that a flag sets are in `Options`.

Many durations only work together: a reservation has to outlast the back-off of the pod that it is for.
`tests/unit/engine/test_durations.py` states these relations.

Write ``durations.NAME`` where the value is used, and keep no copy. Tests on a real control plane scale this
table to the speed of their machine.
"""

from typing import Final

# The scheduling queue
INITIAL_POD_BACKOFF: Final = 0.05
"""The back-off after a pod's first failed attempt. It doubles with each further one."""
MAX_POD_BACKOFF: Final = 10.0
"""The longest back-off of a pod, as in kube-scheduler."""
POD_BACKOFF_RESET: Final = 30.0
"""After this long without a failed attempt, the back-off begins at its initial value again."""
BIND_WAIT_BACKOFF: Final = 0.002
"""The initial back-off of a pod that waits for other pods to be bound. Each such bind requeues the pod."""
MAX_IN_UNSCHEDULABLE: Final = 300.0
"""An unschedulable pod is tried again after this long, also without a queueing hint."""
RESERVATION_RECHECK: Final = 1.0
"""Expired reservations are removed this often. A pod that an expiring reservation keeps off a device is
tried again after this long, or after its back-off if that is longer."""
BINDING_FAILURE_EXCLUSION: Final = 1.0
"""After a first failed binding condition, the pod avoids the node this long.

That is enough to get another node.
"""

# A new leader
TAKEOVER_STRICT_ORDER: Final = 0.5
"""For this long, a new leader tries pods strictly by priority and age.

Then new pods get every second turn.
"""
TAKEOVER_PRIORITY_ORDER: Final = 5.0
"""For this long after a takeover, no new pod overtakes an already pending pod of higher priority."""
TAKEOVER_CEL_WAIT: Final = 1.0
"""The longest time for which a new leader pauses its queue to wait for CEL results.

The results are those of one pod that was already pending, or of the allocated claims.
"""
TAKEOVER_READ_WAIT: Final = 2.0
"""The longest time for which a new leader pauses its queue to read the controllers of pending pods."""
TAKEOVER_AFTER_START: Final = 60.0
"""A process that leads within this time after its start may have missed the end of some pods."""

# From the allocation to the bind
SCHEDULER_WAKE_DELAY: Final = 0.1
"""kube-scheduler gets this long to see an allocation. Then the operator updates the pod to requeue it."""
SCHEDULER_REFUSAL_DELAY: Final = 0.5
"""Within this time after a change of a claim, kube-scheduler has normally updated `PodScheduled`."""
SCHEDULER_BEHIND: Final = 1.0
"""kube-scheduler counts as behind once a pod without claims has been in its queue this long."""
GUARD_WITHOUT_NOMINATION: Final = 15.0
"""The operator's entry in `reservedFor` stays this long if kube-scheduler nominates no node."""
INITIAL_FOLLOW_UP_BACKOFF: Final = 1.0
"""The pause until a write that leads to the bind is repeated. It doubles up to 64-fold."""
BOUND_POD_REPAIR_DELAY: Final = 5.0
"""A bound pod's unallocated claim is allocated after this long. The watch may yet show the pod's end."""
HAND_OVER_RECHECK: Final = 10.0
"""A pod that was left to kube-scheduler's allocator is tried again after this long. From this age on, a
refusal by kube-scheduler counts as its answer."""

# Ranking
LARGE_POD_MEMORY: Final = 25 * 3600.0
"""The last node with room for a pod with several devices is spared this long after such a pod has ended.
That covers a nightly Job."""
FAILURE_MEMORY: Final = 900.0
"""A device is avoided this long after pods have failed on it. That outlasts the longest back-off of a Job."""
QUICK_REPLACEMENT: Final = 30.0
"""A ReplicaSet creates the next pod within this time after a pod has ended."""
SLOW_REPLACEMENT: Final = 900.0
"""The same for other controllers. A Job backs off, and a StatefulSet waits for its earlier pods."""

# Reading controllers and templates, which are not watched
READ_PATIENCE: Final = 1.0
READ_RECHECK: Final = 0.02
"""The first pods of a Deployment wait at most this long for it to be read, and check this often."""
WORKLOAD_READ_FRESH: Final = 5.0
"""A controller or template that was read counts as current this long.

An eviction, or the end of a pod, can require a newer read.
"""
WORKLOAD_READ_RETRY: Final = 30.0
"""A failed read of a controller or template may be repeated after this long."""
WORKLOAD_READ_EXPIRY: Final = 120.0
"""A controller or template is forgotten this long after it was last read."""
JOB_OWNER_MEMORY: Final = 900.0
"""A namespace whose Jobs belong to other controllers is remembered this long."""

# Devices that a restarting workload keeps
RESTART_RESERVATION: Final = 30.0
"""The devices of a restarting workload stay reserved this long after its last progress, plus its
minReadySeconds.
"""
RESTART_UNTRIED_EXTENSION: Final = 60.0
"""A restarting workload's devices stay reserved up to this much longer while a new pod waits for its
claims."""
RESTART_POD_STARTUP: Final = 300.0
"""A new pod of a restarting workload counts as progress this long while it is bound but not ready."""
MAX_RESTART_RESERVATION: Final = 900.0
"""A restarting workload's reservation ends at the latest this long after an old pod has left the device."""

# Rollouts that cannot finish
ROLLOUT_POLL: Final = 2.0
"""The pods of a workload with an unschedulable replica are checked for changes this often."""
ROLLOUT_REJUDGE: Final = 20.0
"""A rollout is checked this often while its pods stay the same, because its strategy may have changed.

For this long after a change, a rollout without a verdict is checked at every second poll.
"""
NEW_POD_HELP_WAIT: Final = 15.0
"""Within this time after a pod's creation, preemption or a scale-up may still begin for it."""
ROLLOUT_RESULT_PER_POD: Final = 0.1
"""A rollout's simulation is reused for this time multiplied by its pods, so large simulations are rare."""

# Unbound pods that give their devices to a pod of higher priority
GIVING_WAY_DEADLINE: Final = 30.0
"""Devices that are taken from unbound pods stay reserved at most this long for the pod of higher priority."""
GIVING_WAY_RELEASE_RETRY: Final = 1.0
"""The request to clear a victim's allocation is repeated this often."""
INITIAL_GIVING_WAY_BACKOFF: Final = 1.0
"""The back-off of a pod whose victims lost their devices in vain. It doubles with each failure."""

# Preemption
PLAN_STORE_DELAY: Final = 1.0
"""A preemption plan without evictions is stored in the pod's status after this long.

Most plans end sooner.
"""
PLAN_REQUEST_RETRY: Final = 2.0
"""An eviction, or a write of a plan, is repeated this often. So is the check of a plan that is paused or
repacks."""
PLAN_RECHECK: Final = 10.0
"""The operator checks this often that the preemptor would still fit. A stored plan is dropped if it begins
further than this in the future."""
INITIAL_EVICTION_BACKOFF: Final = 60.0
"""After evictions in vain, a preemptor may evict again after this long, or after `--reopen-after` if that is
shorter. It doubles up to 16-fold."""
JOB_RUN_TIME: Final = 24 * 3600.0
"""In the mode `jobs`, no device is closed for longer than this. Neither does a device stay closed while one
of its pods has run for longer."""
BARE_POD_RUN_TIME: Final = 3600.0
"""The limit for a pod without a controller. Such a pod is often a notebook, which its user has to stop."""
RUNNING_WORKLOAD_MEMORY: Final = 900.0
"""A workload still counts as running this long after its last pod has lost its devices."""

# Moves whose new pod starts first
MOVE_GATE_WAIT: Final = 10.0
"""A move is undone when a gate, a missing claim or admission has held a new pod this long."""
MOVE_TRIAL: Final = 60.0
"""A new pod whose readiness proves nothing has to be ready this long, without a restart."""
MOVE_EVICTION_WAIT: Final = 60.0
"""A move is undone when the eviction of its old pod has been put off this long, as by a budget."""
MOVE_TIMEOUT: Final = 600.0
"""A move that stores no deadline is overdue after this long."""
TAKE_BACK_PAUSE: Final = 1.0
TAKE_BACK_RETRY: Final = 10.0
"""The time between two plans to take devices back: while pods may move, and after a plan without moves."""
TAKE_BACK_PATIENCE: Final = 30.0
"""A pod waits this long for unsteady workloads that could move for it. Then it may get other help."""
MOVE_READ_FRESH: Final = 2.0
"""The ReplicaSet of an open move is read this often while it has another number of pods than it wanted."""
FOREIGN_MOVE_DELAY: Final = 10.0
"""The leader takes the next step of another process's move when that step has been due this long."""
UNFINISHED_MOVE_DELAY: Final = 30.0
"""A move is reported when its next step has been due this long."""
UNFINISHED_MOVE_REPEAT: Final = 600.0
"""The Event of an unfinished move is repeated after this long.

The API server deletes Events after an hour.
"""

# Repacking
EVICTION_IN_FLIGHT: Final = 5.0
"""A requested eviction may take this long to show up in the watch."""
REPACK_READ_LIMIT: Final = 10.0
"""After this long, a plan of moves reads no further workloads, and examines no further devices."""
REPACK_MOVES_WINDOW: Final = 3600.0
"""The period in which `--repack-moves` counts the moved pods of a namespace."""

# Node groups
NODE_SAMPLE_REFRESH: Final = 10.0
"""While no pod is pending, the nodes that serve as models for new nodes are chosen this often."""
SPARE_NODE_TURN: Final = 3600.0
"""Cluster Autoscaler has this long to remove a node with holders. With its defaults, it needs 15 minutes."""
SPARE_NODE_READ: Final = 30.0
"""The controllers of the pods on a node that Cluster Autoscaler may remove are read again after this long."""
