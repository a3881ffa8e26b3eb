"""Input and output of the device search, for one pod on one node.

Values that each decision creates are named tuples or plain dataclasses, which are created three times as fast
as frozen ones. Nothing changes them.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from sharing_affinity.affinity.extraction import ClaimError, Extraction, SliceError, Withheld
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool, PoolDevice
from sharing_affinity.api import Claim, DeviceClass, KeyMap, Quantity, RequestSpec
from sharing_affinity.api.core.node_features import OPTIONAL_NODE_OPERATIONS
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, KubernetesVersion
from sharing_affinity.api.sharing.last_settings import LastSetting


class NodeError(Exception):
    """The node cannot serve these claims, or it cannot be decided whether it can."""

    def __init__(self, finding: Finding | str) -> None:
        self.finding = Cause.CANNOT_JUDGE(problem=finding) if isinstance(finding, str) else finding
        super().__init__(str(self.finding))


class Abort(Exception):  # noqa: N818 - it ends the attempt for the pod, on every node
    """An extractor failed, or the configs of a claim set conflicting values."""

    def __init__(self, cause: SliceError | ClaimError, pool: Pool, claim: int) -> None:
        super().__init__(cause.message)
        self.cause, self.pool, self.claim = cause, pool, claim


@dataclass(slots=True)
class Candidate:
    """A device that the selectors of a request match. ``error``: a selector failed on the device."""

    id: DeviceId
    entry: PoolDevice
    pool: Pool
    error: str = ""


@dataclass(slots=True)
class Leaf:
    """A request, or one of its alternatives, with the devices that match.

    ``claim`` is the index of the claim; ``name`` is what the allocation result calls the request. In mode All
    (``all_devices``) every candidate has to be taken.
    """

    claim: int
    name: str
    spec: RequestSpec
    device_class: DeviceClass
    candidates: tuple[Candidate, ...]
    all_devices: bool
    count: int


type Requests = tuple[tuple[tuple[Leaf, ...], ...], ...]
"""By claim, by request, by alternative."""

type RequestKeys = Mapping[tuple[tuple[str, str], int, str], Extraction | Withheld | Finding]
"""The affinity keys of each request, by pool, claim and request name. A finding: a value is not accepted."""

type PreferredKeys = Mapping[tuple[str, str, str], KeyMap]
"""The preferred keys that have values, by driver, UID of the claim and request name."""


type Use = tuple[int, float]
"""How much devices are in use: the points that they miss for preferred keys, and then their claims."""


class Chosen(NamedTuple):
    """A device that a request gets. ``share``: the allocation result needs a share ID."""

    leaf: Leaf
    candidate: Candidate
    share: bool
    consumed: Mapping[str, Quantity]
    keys: KeyMap


class Solution(NamedTuple):
    """The chosen devices by claim. ``new_locks`` is how many devices become locked, ``reused`` how many had
    the same lock before."""

    results: tuple[tuple[Chosen, ...], ...]
    selected: Mapping[tuple[int, int], Leaf]
    new_locks: int
    reused: int
    agreement: int = 0
    """The points of all chosen devices for preferred keys."""
    use: Use = (0, 0)
    """The use of all chosen devices, if `Problem.idle` is given."""


def alternatives_of(solution: Solution) -> dict[tuple[int, int], str]:
    return {request: leaf.name for request, leaf in solution.selected.items()}


class Problem(NamedTuple):
    """The input of a search, beside the ledger.

    With ``pack``, devices with a compatible lock are tried first. ``unsettled`` are devices that were tainted
    too recently, with the time from which they can be used. ``node_features`` are those that the kubelet
    declares.
    """

    claims: tuple[Claim, ...]
    requests: Requests
    max_steps: int
    pack: bool
    keys: RequestKeys
    unsettled: Mapping[DeviceId, float]
    version: KubernetesVersion = DEFAULT_VERSION
    node_features: frozenset[str] = frozenset()
    closed: Collection[DeviceId] = ()
    """The devices that are kept for other pods."""
    preferred: PreferredKeys = frozendict()
    spare: bool = False
    """Whether a preferred key may take a clean device: see :mod:`preference`."""
    headroom: Callable[[str], float] | None = None
    """How many clean devices of a driver the claims may lock together. None: all."""
    last_setting: Callable[[DeviceId], LastSetting] | None = None
    """None: no device of the node keeps its setting."""
    idle: Mapping[tuple[int, str], float] = frozendict()
    """If given, the least used devices come first (:mod:`device_use`). By claim and request name, it has the
    number of claims that an idle device counts as."""
    further: Mapping[DeviceId, float] = frozendict()
    """With ``idle``, the claims that some devices count as beside their own."""

    def preferred_by(self, leaf: Leaf, candidate: Candidate) -> KeyMap:
        """The preferred keys of a request for the driver of a device."""
        return self.preferred.get((candidate.id[0], self.claims[leaf.claim].meta.uid, leaf.name), ())

    def lacks_feature_for(self, candidate: Candidate) -> bool:
        """Whether the device has skipNodeOperations, and the kubelet does not know this field."""
        skips = candidate.entry.slice.skip_node_operations
        return bool(skips) and OPTIONAL_NODE_OPERATIONS not in self.node_features
