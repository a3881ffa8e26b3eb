"""The order of the feasible nodes for one pod, as one sort key.

A device without allocated claims is *clean*. Its first claim *locks* it to that claim's setting, such as a
subnet, and only claims with the same setting can then share it. Some drivers leave the setting loaded
afterwards (`keepsSetting`). A clean device is then *warm* for claims with that setting, and else *cold*.
*Default spreading* is the PodTopologySpread score of replicas that have no topologySpreadConstraints.
`allocationPolicy: Spread` is something else, and fills only `device_use`.

:mod:`contest` fills the fields, and :mod:`explanation` names the first one in which two nodes differ.
"""

from typing import Final, NamedTuple


class Rank(NamedTuple):
    """The sort key of a feasible node. Less is better, and the first field that differs decides.

    A rule that does not apply leaves its field 0. Scores are negated. Equal nodes are ordered by name.

    These rules stand outside of the rank:

    * :mod:`node_choice` takes a feasible nominated node first, and a node that is down last. It ranks nothing
      if scoring is off, or if the pod has to preempt.
    * :mod:`thrift` keeps a namespace near its lock limit on the devices that it uses.
    * :mod:`avoidance` repeats the choice without the devices on which no pod starts.
    * :mod:`lookahead` repeats it if a pod that spreads would take the devices of pending pods.
    * :mod:`sample` chooses which nodes of a large cluster get a rank.
    * :mod:`contest` may first sort by `SPREAD_FIRST` or by `total_score`. That winner stays if it locks no
      device and the pod has no preferred keys.
    """

    pod_preferences: int = 0  # missed score in preferred affinity, ScheduleAnyway, taints and firstAvailable
    device_use: tuple[int, float] = (0, 0)  # claims on the devices, for drivers that spread (least_used.py)
    crowds_replicas: bool = False  # worse default spreading than on a node where the pod may lock a device
    preferred_keys_before_locks: int = 0  # `preferred_keys`, while --clean-reserve allows a further lock
    new_locks: int = 0  # clean devices that the pod locks
    preferred_keys: int = 0  # score for sharing devices with claims that have the pod's preferred values
    needed_by_pending_pod: bool = False  # a pending pod needs the node's clean devices (demand.py)
    cold_starts: int = 0  # clean devices that are cold, or of a scarce model (warmth.py)
    early_spread: int = 0  # PodTopologySpread, until the replicas are on --spread-devices nodes
    shares_no_device: bool = False  # the pod saves no device by sharing one
    spread_on_shared_devices: tuple[int, int] = (0, 0)  # PodTopologySpread, then the replicas on the node
    last_whole_node: bool = False  # a cold start on the last node whose devices are all clean (room.py)
    scarce_model: float = 0  # how much more other claims need this device model than the pod's other models
    replaced_setting: float = 0  # how often and how recently the setting that a cold start unloads was used
    reused_setting: float = 0  # the same as a score for a warm start, so that spare copies fall out of use
    failing_device: bool = False  # the node has a device on which no pod starts (avoidance.py)
    waste: float = 0  # devices that become harder to use (waste.py), with the surcharges of warmth.py
    spread: int = 0  # PodTopologySpread, with the scoring strategy LeastStranded
    total_score: int = 0  # all of kube-scheduler's score plugins; the only field with --packing=false
    free_devices: float = 0  # what the pod leaves free on the node

    @property
    def mixes(self) -> int:
        """The penalty for sharing devices with claims that have other values of preferred keys, or 0."""
        return max(self.preferred_keys, 0)


BEFORE_WASTE: Final = slice(Rank._fields.index("waste"))
"""The cheap fields of a `Rank`. Waste is estimated only for nodes that tie in all of them."""
SPREAD_FIRST: Final = (
    "pod_preferences", "device_use", "mixes", "needed_by_pending_pod", "cold_starts", "early_spread",
    "new_locks",
)  # fmt: skip
"""The fields that find the best node for spreading a replica, even if it needs an extra device there.

If the replica may take that device, nodes with a lower spreading score get `Rank.crowds_replicas`.
"""
