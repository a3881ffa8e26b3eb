"""What a run of ``rebalance`` may move, and what it has learned so far."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.features.moves.baseline import Redundancy


@dataclass(slots=True)
class Scope:
    """The options of one ``rebalance`` run, and its findings so far.

    An empty ``driver`` or ``namespace`` means all.
    """

    driver: str = ""
    namespace: str = ""
    allow_downtime: bool = False
    deletes_empty_dirs: bool = False
    must_leave: bool = False
    """Whether the pods are drained, so that they are evicted if they do not move."""
    idle_workloads: Sequence[tuple[str, Pod]] = ()
    """The kind and the next pod of each workload that has none now, such as a CronJob."""
    failed: dict[Ref, str] = field(default_factory=dict)
    """The workloads of which a move has failed, with the reason. They are left alone."""
    replacements: set[str] = field(default_factory=set)
    """The UIDs of the pods that have replaced a moved pod. They are not moved again."""
    over_quota: dict[Ref, str] = field(default_factory=dict)
    """The Deployments that cannot start a further pod, with the reason."""
    redundancy: dict[tuple[str, int], Redundancy] = field(default_factory=dict)
    """Whether each controller spanned several nodes and zones before any move, by UID and replica count."""
