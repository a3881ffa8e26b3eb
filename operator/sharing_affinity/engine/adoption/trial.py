"""An engine in which drivers are fenced already, for trying pods whose real counterparts stay untouched."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from itertools import count
from typing import Final, NamedTuple

from sharing_affinity.api import Claim, Pod, RequestSpec, fence_of, parse_pod, parse_taint_rule
from sharing_affinity.api.pods import PodClaim
from sharing_affinity.engine.core import Engine
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.state.device_index import NotReady, Signature, signature
from sharing_affinity.engine.types import Changes, Decision, Gone, LockPreemption, Placed, Reason

_NOW: Final = 0.0
ANY_POD: Final = parse_pod(
    {"kind": "Pod", "metadata": {"name": "any"}, "spec": {"tolerations": [{"operator": "Exists"}]}}
)
"""A pod that fits on every node."""

Entry = tuple[PodClaim, Claim]
"""An entry of a pod's resourceClaims, with its claim."""


class OutOfTime(Exception):  # noqa: N818 - an answer, not an error
    """The caller's ``more`` is false."""


class Reach(NamedTuple):
    """The devices that a request matches: those of the adopted drivers, of any affinity pool, and of
    kube-scheduler."""

    adopted: bool = False
    managed: bool = False
    ordinary: bool = False


class Trial(Engine):
    """Starts with the nodes, classes and pools of a cluster, and without claims and pods."""

    def __init__(self, inventory: Inventory, drivers: Collection[str], more: Callable[[], bool]) -> None:
        super().__init__(
            replace(
                inventory.options,
                fence_settle=0.0,
                bind_wait=0.0,
                ranked=False,
                lock_preemption=LockPreemption.OFF,
            )
        )
        self.state, self._drivers, self._more = self._state, drivers, more
        self._reach: dict[Signature, Reach] = {}
        self._serial = count()
        for kind, views in inventory.setting:
            for view in views:
                self.take(kind, view)
            if kind == "DeviceTaintRule":
                for driver in drivers:
                    self.take(kind, parse_taint_rule(fence_of(driver, "")))
        self.finish()

    def take(self, kind: str, view: object, now: float = _NOW) -> Changes:
        self.check_time()
        return self.state.take(kind, view, now)

    def drop(self, kind: str, view: Claim | Pod) -> None:
        self.state.observe(Gone(kind, *view.key, view.meta.uid), _NOW)

    def check_time(self) -> None:
        if not self._more():
            raise OutOfTime

    def finish(self) -> None:
        """Do the work that decisions and locks wait for."""
        while self.extract():
            self.check_time()

    def reach(self, spec: RequestSpec) -> Reach:
        device_class = self.state.classes.get(spec.device_class)
        if device_class is None:
            return Reach()
        key = signature(device_class, spec)
        while key not in self._reach:
            try:
                matches = self.state.device_index.matches(device_class, spec)
            except NotReady:
                self.finish()
                continue
            adopted = any(driver in self._drivers for driver, _ in matches.affinity)
            self._reach[key] = Reach(adopted, bool(matches.affinity), bool(matches.stock))
        return self._reach[key]

    def decide_copy(self, pod: Pod, entries: Sequence[Entry], *, keep: bool = False) -> Decision:
        """Decide on a new pod like ``pod``, with new claims for those that this engine does not know.

        The copy has the node constraints of the pod. It needs no resources, volumes or other pods, because an
        adoption changes nothing about these. With ``keep``, a placement takes its devices.
        """
        namespace, tag = pod.meta.namespace, f"copy-{next(self._serial)}"
        new: list[Claim] = []
        named: list[PodClaim] = []
        for index, (entry, claim) in enumerate(entries):
            name = claim.meta.name
            if entry.generated or (namespace, name) not in self.state.claims:
                name = f"{name}-{tag}-{index}" if keep and entry.generated else name
                meta = replace(
                    claim.meta, namespace=namespace, name=name, uid=f"{tag}-{index}", deleting=False
                )
                bare = replace(claim, owner_pod="", allocation=None, reserved_for=(), record=None)
                new.append(replace(bare, meta=meta, annotated=False))
                self.take("ResourceClaim", new[-1])
            named.append(replace(entry, claim=name))
        copy = replace(
            ANY_POD,
            meta=replace(pod.meta, name=tag, uid=tag),
            scheduler=min(self.options.scheduler_names, default=""),
            claims=tuple(named),
            node_selector=pod.node_selector,
            node_affinity=pod.node_affinity,
            tolerations=pod.tolerations,
            group=pod.group if self.state.groups.of(pod) else "",
            unsupported=pod.unsupported,
        )
        self.take("Pod", copy)
        decision = self._decide_alone(copy)
        if keep and isinstance(decision, Placed):
            self.assume(decision)
        else:
            self.drop("Pod", copy)
            for claim in new:
                self.drop("ResourceClaim", claim)
        return decision

    def _decide_alone(self, pod: Pod) -> Decision:
        """Decide without regard to the pod's gang."""
        while True:
            self.check_time()
            decision = self._decider.decide(pod.key, _NOW, lambda: f"share-{next(self._serial)}")
            if isinstance(decision, Placed) or decision.reason is not Reason.EXTRACTION_PENDING:
                return decision
            self.finish()
