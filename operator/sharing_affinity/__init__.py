"""Sharing affinity (KEP-5981) for stock Kubernetes.

This is the map of the code. docs/design/ describes the system, and has the decisions.

The way of one pod:

A pod has a claim for a NIC on subnet A. kube-scheduler cannot allocate it, because the devices have the
operator's taint. Paths are below `operator/sharing_affinity`.

1. `kube/reflector.py`: The watch delivers the pod and its claim.
2. `runtime/controller.py`: The control loop hands both to the engine (`engine/core.py`).
3. `engine/state/cluster_state.py`: The objects are parsed and stored. The pod enters the queue.
4. `engine/queue/pending_pods.py`: The pod gets its turn, by priority and age. A namespace that causes much
   work lets others pass (`engine/queue/debts.py`).
5. `engine/cycle.py`: The scheduling cycle reuses the result of an equal, unschedulable pod, or asks for a
   decision.
6. `engine/placement/placer.py`: The claim's affinity keys are looked up. If they are new, the pod waits until
   `affinity/extraction.py` has evaluated them.
7. `engine/placement/candidates/node_order.py`: An index lists the nodes with a device that is locked to
   subnet A, or clean.
8. `engine/placement/filters/attempt.py`: Each node passes kube-scheduler's filters. What is reserved for
   others is left out (`engine/reservations/view.py`).
9. `allocator/search.py`: The search finds a device on the node, and checks its lock.
10. `engine/placement/ranking/rank.py`: The node with the best `Rank` wins.
11. `engine/cycle.py`: The allocation is assumed. An unschedulable pod waits until an event matches its
    queueing hints.
12. `runtime/writes/writer.py`: The allocation is written to the claim. The optional webhook
    (`runtime/app/webhook/pods.py`) lets the pod go, and kube-scheduler binds the pod.

Packages:

A package of `operator/sharing_affinity` imports only packages of later entries, which import-linter checks.
Its `__init__.py` says more.

* `cli`: A module for each command, with its flags. `_printing/` has the output.
* `commands`: The work of each command, such as `doctor`, `drain` and `explain`. `cluster/` reads a cluster
  for them.
* `runtime`, `simulator`: They run the engine. `runtime` is the operator, with its writes, Events, metrics and
  webhooks. `simulator` reads files, and imitates the API server and controllers.
* `checks`, `kube`: `checks` finds mistakes in how objects fit together, for `lint`, `doctor`, `preflight` and
  the operator. `kube` sends requests to the API server, and watches.
* `kubeconfig`, `process`: The login. Logs, probes, clocks, rate limits, tables, and the filter for control
  characters in output.
* `engine`: It remembers the cluster and chooses a pod's node, without I/O, clock or randomness.
* `allocator`, `nodes`: `allocator` finds a pod's devices on one node. `nodes` has kube-scheduler's filters
  and scores.
* `affinity`: The subject of the KEP: the extraction of keys, locks, and pools.
* `api`: Objects as typed values, the operator's stored formats, and the reasons and messages for waiting
  pods.

`kubernetes_cel` stands beside them, and knows nothing of devices. The driver extracts keys with the same
code, so both agree on what a claim asks for.
The installed objects are in `manifests/` and `crds/`, from which the chart is generated. The folders of
`tests/unit` follow the packages.

`Engine` observes, decides, and learns the results of writes. Commands and reporters ask `Engine.reports`,
and call the planners directly.
`engine/__init__.py` has the layers of the engine, and says where to add something.
`engine/features/__init__.py` says where features attach.

Rules that concern several modules:

* Holders are the only lock state (`engine/state/devices/holders.py`). So no lock outlives its holders, and a
  restart changes nothing.
* A pool is withheld if one of its devices lacks the fence (`affinity/pools.py`), because two programs would
  then allocate it.
* A claim stays with its node while a bind may be under way (`engine/state/revocable.py`).
* Only the leader writes (`runtime/writes/`).
* All claims of a pod are allocated together (`engine/placement/placer.py`).
* All promised capacity is reserved in one place (`engine/reservations/`). Decisions, planners and
  explanations all read it there.
* Predictions are made by the code that decides (`engine/scenario.py`). Tests carry out each prediction.
* A short wait causes no eviction, move or new node. A planner first checks whether the pod fits once unused
  capacity is no longer reserved.
* A plan closes its devices, and is stored, before it evicts (`engine/features/plans/`). Otherwise
  replacements would join, and a new leader would not know the plan.
* All moves follow one list of rules (`engine/features/moves/`). A move stores its destination, because
  kube-scheduler's filters would still count the old pod.
* One planner finds the pods that move for another pod (`engine/features/room_planner/`).
* A waiting pod gets help in one order (`Resort` in `engine/extension_points.py`).
* Reports and planners run in spare time (`process/spare_time.py`), in short steps. Events may come between
  them.
* Deleted objects are removed from memory. `tests/unit/runtime/test_months.py` lists the bounded caches that
  keep former names.

Words:

The code uses these words, besides those of docs/concepts.md.

* ordinary device: a device that kube-scheduler allocates
* second fence: a policy that refuses allocations by other schedulers (SECURITY.md)
* cool-down: the time after a deallocation in which a claim cannot change its node
* guard: an entry of `reservedFor` that stands for an unbound pod
* parked: a pending pod that the operator has refused
* plan: the closed devices of a waiting pod, and its *victims*: the pods that are evicted for it
* record: the operator's decision, in an annotation of the claim
* rest: a back-off: the time after a failure in which a pod may not evict, or ask for a node
* settling: waiting until all schedulers have seen a new fence
* withheld: a pool from which the operator does not allocate
* attempt: one try to find a node and devices for a pod
* turn: one round of the control loop, or a pod's place in the queue
* spare time: the share of the operator's time that reports and planners get
* view: the reservations as they apply to one pod
* headroom: the number of devices that a namespace may still lock
* debt: the work that a namespace has caused beyond its share
* lost write: a write that got no answer, and may still be applied
* give way: an unbound pod loses its devices to a pod of higher priority
* successor: the pod that a controller would create in place of another
* released: a pod that a move has taken out of its ReplicaSet
* open move: a move whose old pod is released and still runs
* chain: moves that only give the pods of further moves a place
* repack: to evict pods whose replacements have a reserved place
* survey: a list of the devices whose pods may fit on other devices
* owe: a plan has evicted a replica whose replacement has no node yet
* verdict: whether a rollout can finish, or why a node or device is refused
* replay: a simulation of the running workloads after an adoption
* ask pod: a placeholder pod that fits on no node, so that the autoscaler adds one
* keep pod: a placeholder pod that keeps the autoscaler from removing its node
* block pod: a placeholder pod that keeps ask pods off an existing node
"""

__version__ = "0.9.0"
