"""The engine remembers the cluster and decides: observe -> extract -> decide -> assume -> confirm | forget.

The engine does no I/O and has no clock and no randomness. Time and UUIDs are passed in, objects are decoded
JSON, and decisions are values. So every decision can be repeated from files.
"""

from __future__ import annotations

from sharing_affinity.deprecated.names import restore as _restore
from sharing_affinity.engine.core import Engine as Engine
from sharing_affinity.engine.types import EXTRACTING as EXTRACTING
from sharing_affinity.engine.types import Applied as Applied
from sharing_affinity.engine.types import Changes as Changes
from sharing_affinity.engine.types import ClaimWrite as ClaimWrite
from sharing_affinity.engine.types import Decided as Decided
from sharing_affinity.engine.types import Decision as Decision
from sharing_affinity.engine.types import DeviceLock as DeviceLock
from sharing_affinity.engine.types import DeviceState as DeviceState
from sharing_affinity.engine.types import DriverStatus as DriverStatus
from sharing_affinity.engine.types import Excluded as Excluded
from sharing_affinity.engine.types import Gone as Gone
from sharing_affinity.engine.types import Holder as Holder
from sharing_affinity.engine.types import Notice as Notice
from sharing_affinity.engine.types import NotServed as NotServed
from sharing_affinity.engine.types import Options as Options
from sharing_affinity.engine.types import Placed as Placed
from sharing_affinity.engine.types import PodKey as PodKey
from sharing_affinity.engine.types import PoolId as PoolId
from sharing_affinity.engine.types import PoolLocks as PoolLocks
from sharing_affinity.engine.types import Reason as Reason
from sharing_affinity.engine.types import Release as Release
from sharing_affinity.engine.types import SliceStatus as SliceStatus
from sharing_affinity.engine.types import Unplaced as Unplaced

_restore(__name__)
