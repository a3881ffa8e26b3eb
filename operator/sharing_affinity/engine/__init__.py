"""The engine remembers the cluster and decides: observe -> extract -> decide -> assume -> confirm | forget.

The engine does no I/O and has no clock and no randomness. Time and UUIDs are passed in, objects are decoded
JSON, and decisions are values. So every decision can be repeated from files.

`Engine` does three things: it observes, decides, and learns the results of writes. Commands and reporters
read the cluster through `Engine.reports` (`reports/interface.py`), and call planners through its parts, such
as `node_planner`. Only the modules that drive the engine use its `state`.

`loading.py` builds an engine for a command.

`features/` and `adoption/` build on the core. There, `cycle.py`, `placement/` and `reports/` build on
`state/`, `reservations/`, `queue/` and `workloads/`. Each folder of `placement/` is a phase, and imports only
earlier ones.

Where to add something, with paths below `operator/sharing_affinity`:

* A node score: `nodes/scores.py` and `engine/placement/ranking/scores.py`.
* A rule for the order of nodes: a field of `Rank`, filled in `engine/placement/ranking/contest.py`.
* A duration: `engine/durations.py`, and its relations to others in `tests/unit/engine/test_durations.py`.
* A reason to skip a node: `nodes/node_fit.py`, or `engine/placement/filters/attempt.py` for a back-off.
* A reason to move pods for another pod: a `Policy` for `engine/features/room_planner/`.
* A prediction: a `Scenario`, and `tests/harness/closed_loop/predictions.py`.
* A reason why a pod waits: `api/findings.py` and `engine/reports/waiting.py`.
* A rule of a controller: `api/apps/controllers.py` and `engine/workloads/`.
* A promise of capacity: a subclass of `Reservation`, in the folder of its feature.
* A field of a pod: `api/core/pods.py` and `api/core/pod_fields.py`.
* A report: a function in `engine/reports/`, and a line in `Reports`.
* A planner: steps in `engine/`, and a task that uses `Controller.ask_later`. `Engine` gets no method for it.
* A kind of object: `api/`, `engine/state/cluster_state.py` and `kube/kinds.py`.
"""

from sharing_affinity.engine.core import Engine as Engine
from sharing_affinity.engine.types import EXTRACTING as EXTRACTING
from sharing_affinity.engine.types import Applied as Applied
from sharing_affinity.engine.types import Changes as Changes
from sharing_affinity.engine.types import ClaimWrite as ClaimWrite
from sharing_affinity.engine.types import Deallocation as Deallocation
from sharing_affinity.engine.types import Decided as Decided
from sharing_affinity.engine.types import Decision as Decision
from sharing_affinity.engine.types import DeviceLock as DeviceLock
from sharing_affinity.engine.types import DeviceState as DeviceState
from sharing_affinity.engine.types import DriverStatus as DriverStatus
from sharing_affinity.engine.types import Excluded as Excluded
from sharing_affinity.engine.types import Gone as Gone
from sharing_affinity.engine.types import Notice as Notice
from sharing_affinity.engine.types import NotServed as NotServed
from sharing_affinity.engine.types import Options as Options
from sharing_affinity.engine.types import Placed as Placed
from sharing_affinity.engine.types import PodKey as PodKey
from sharing_affinity.engine.types import PoolId as PoolId
from sharing_affinity.engine.types import PoolLocks as PoolLocks
from sharing_affinity.engine.types import Reason as Reason
from sharing_affinity.engine.types import SliceStatus as SliceStatus
from sharing_affinity.engine.types import Unplaced as Unplaced
