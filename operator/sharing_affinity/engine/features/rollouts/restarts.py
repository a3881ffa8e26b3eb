"""Reserves the devices that the pods of a workload have left for the next pods of that workload.

1. A share is reserved from when its pod begins to end, while the controller wants further pods. A controller
   that cannot be read is taken to want them, and so is a deleted one that its own controller may create
   again. The victims of preemption reserve nothing, and neither do stuck pods. A device of a node that is
   down is reserved only under a lock limit, of which it keeps a part.
2. A device on which nothing else runs is reserved whole, because the next pods may have another setting. So
   is the free room of a shared device, while the workload lacks a replica and its next pods request something
   else than the old pod did.
3. Only a pod of higher priority may take it. Of several workloads on a device, each keeps its shares, and
   none may lock it against one of higher priority. But a Deployment whose rollout takes no replica down
   reserves nothing against the replacement of a lost replica (rule 7) of equal priority.
4. The reservation ends soon after the last progress (:mod:`durations`). Progress is a pod of the workload
   that ends or starts, or an ending pod of another workload on the device. So is a starting pod of a workload
   whose old pods have yet to leave the device. It lasts longer while a next pod has had no attempt, or
   waits while only Jobs are left on the device.
5. A namespace reserves no more devices than its lock limit allows.
6. The pod of a Job reserves only for another project's controller of that Job, and not after a success. Until
   the Job has been read, its shares are reserved in the name of the Job, for no pod.
7. For each replica that a workload has lost, one of its waiting pods goes to the front of the queue. The pod
   stays there after the reservation has ended, so it gets the next room that comes free. If the workload has
   no replica left, one of these pods goes before those of workloads that still have one.

Every replica follows the pods, so a new leader has the same reservations. A new process has only those whose
pods are still ending (:mod:`backlog`).

After a failover, `minReadySeconds` no longer counts.
"""

import weakref
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from math import inf
from typing import NamedTuple, override

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, KeyMap, Pod
from sharing_affinity.api.apps.controllers import Controller, Ref
from sharing_affinity.api.dra.claim_templates import TEMPLATE
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.rollouts.course import waits
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.reservations.exemptions import KEPT
from sharing_affinity.engine.reservations.table import PodView, Reservation, Table
from sharing_affinity.engine.types import Changes, PodKey, Reason
from sharing_affinity.engine.workloads.job_owners import job_of
from sharing_affinity.engine.workloads.objects import Revision, revision_of, service_of


class Share(NamedTuple):
    """The part of a device that one claim of an old pod has held."""

    pod_uid: str
    holds: tuple[Hold, ...]
    asked: tuple[object, ...]
    """The requests of each claim of the pod, and the names of their ResourceClaimTemplates."""


@dataclass(slots=True)
class Progress:
    """The progress of one workload's restart. ``replicas`` is the number of its old pods."""

    replicas: int
    until: float = -inf
    min_ready: int = 0
    awaited: dict[str, float] = field(default_factory=dict)
    """The pods that are ending or starting, by UID, each with the time at which it is overdue."""
    unreplaced: list[str] = field(default_factory=list)
    """The UIDs of the pods that have left, less one for each pod that was bound since."""

    def note(self, uid: str, overdue: float, now: float) -> None:
        """Record that a pod is ending or starting until the time ``overdue``.

        If that time has already come, the pod counts as done.
        """
        self.awaited[uid] = overdue
        self.awaited = {one: time for one, time in self.awaited.items() if time > now}
        self.until = max(self.awaited.values(), default=now)


class KeptDevice(Reservation):
    """Reserves the shares that a workload's old pods have left on one device for its new pods.

    ``left`` has these shares by the UID of the claim.
    """

    def __init__(self, state: Handle, pod: Pod, owner: Ref, device: DeviceId, progress: Progress) -> None:
        self._state: Handle = weakref.proxy(state)
        self.owner, self.priority, self.devices, self._node = owner, pod.priority, (device,), pod.node_name
        self.progress, self.left_at, self.grown_at = progress, -inf, -inf
        """``left_at``: when a pod last began to end or was gone. ``grown_at``: when a share was added."""
        self.left: dict[str, Share] = {}
        self._may_return = bool(pod.top) and owner.kind == "StatefulSet"
        self.job_pod = pod if job_of(pod) else None
        """The first of the old pods, if they belong to Jobs."""

    @override
    def awaits_job_of(self, pod: Pod, now: float) -> bool:
        if self.job_pod is None or self.owner.kind == "Job":
            return False
        return self._state.workload_objects.job_owners.of(pod, now).ref == self.owner

    @override
    def until(self) -> float:
        idle = self.progress.until + durations.RESTART_RESERVATION + self.progress.min_ready
        return min(idle, self.left_at + durations.MAX_RESTART_RESERVATION)

    def is_over(self, now: float) -> bool:
        if not (until := self.until()) <= now < self.left_at + durations.MAX_RESTART_RESERVATION:
            return now >= until
        if not (waiting := self.waiting()):
            return True
        pending = self._state.pending
        untried = [pending.answer(key) for key in waiting if pending.lacks_answer(key)]
        if now >= until + durations.RESTART_UNTRIED_EXTENSION:  # a claim may never come, but a turn will
            untried = [answer for answer in untried if not answer or answer.reason is not Reason.WAITING]
        return not untried and not self._holders_will_end()

    def waiting(self) -> list[PodKey]:
        """List the pods of the workload that wait for devices."""
        return [p.key for p in self._state.workload_objects.pods_of(self.owner) if waits(self._state, p)]

    def awaits_holders(self) -> bool:
        """Check that the workload has pending pods, and that all pods on the device end by themselves."""
        return self._holders_will_end() and bool(self.waiting())

    def _holders_will_end(self) -> bool:
        will_end = all(pod.ends_by_itself for pod in self._state.pods_on(self.devices[0]))
        return bool(will_end and self._state.ledger.occupancy(self.devices[0]).holds)

    @override
    def finding(self) -> Finding:
        return Cause.KEPT_FOR_SUCCESSORS(values=f"{self.owner} is restarting")

    def _without_victims(self) -> dict[str, Share]:
        here = self._state.reservations.by_device[self.devices[0]]
        if any(one.has_places and one.owner == self.owner for one in here):
            return {}  # the workload is moved off the device, so shares of an earlier restart do not count
        plans = [one.victims for one in here if one.victims]
        return {uid: one for uid, one in self.left.items() if all(one.pod_uid not in v for v in plans)}

    @override
    def is_active(self, now: float, cache: dict[Hashable, bool]) -> bool:
        if self.is_over(now) or not self._without_victims():
            return False
        if (key := (self.owner, self._node if self.owner.kind == "DaemonSet" else "")) not in cache:
            cache[key] = self._wants_pods(now)
        return cache[key]

    def _wants_pods(self, now: float) -> bool:
        if self.job_pod is not None:
            return True
        objects, workload = self._state.workload_objects, self.owner
        controller, is_outdated = objects.controller(workload, self.grown_at)
        objects.controller(workload, now - durations.WORKLOAD_READ_FRESH)
        if is_outdated or controller is None:
            return is_outdated or self._may_return or not objects.is_deleted(workload)
        if controller.meta.deleting and self._may_return:
            return True
        live = [pod for pod in objects.pods_of(workload) if not pod.meta.deleting]
        served = [pod for pod in live if self._state.is_served(pod)]
        if not controller.replicas or workload.kind == "DaemonSet":
            return bool(controller.replicas) and all(pod.node_name != self._node for pod in served)
        return len(served) < max(controller.replicas, len(live)) or len(set(map(revision_of, live))) > 1

    def _controller(self) -> Controller | None:
        view = self._state.workload_objects.views.get(self.owner)
        return view if self.job_pod is None and isinstance(view, Controller) else None

    def lacking(self) -> int:
        """Count the replicas of the workload that have no devices, or return 0 if it was not read."""
        if (controller := self._controller()) is None:
            return 0
        live = [pod for pod in self._state.workload_objects.pods_of(self.owner) if not pod.meta.deleting]
        served = sum(map(self._state.is_served, live))
        if self.owner.kind == "DaemonSet":  # its replicas are not a number
            return max(len(live) - served, 1)
        return max(controller.replicas - served, 0)

    def may_lack_replica(self, view: PodView) -> bool:
        """Check whether the workload lacks a replica, or was not read."""
        if (key := ("lacks a replica", self.owner)) not in view.cache:
            view.cache[key] = self._controller() is None or self.lacking() > 0
        return view.cache[key]

    def _may_need_more(self, view: PodView) -> bool:
        """Check whether the replacement of a lost replica may need more than the old pod's shares.

        That is also assumed while a read of the workload, or of its ResourceClaimTemplates, is under way.
        """
        objects = self._state.workload_objects
        if self.job_pod is None and objects.controller(self.owner, self.grown_at)[1]:
            return True
        if (controller := self._controller()) is None or not self.may_lack_replica(view):
            return False
        for name in filter(None, (entry.template for entry in controller.template.claims)):
            ref = Ref(TEMPLATE, self.owner.namespace, name)
            if objects.on_demand and objects.ask(ref, self.grown_at):
                return True
            asks = made.requests if isinstance(made := objects.views.get(ref), Claim) else name
            if any(asks not in share.asked for share in self.left.values()):
                return True
        return False

    def _gives_way(self, view: PodView) -> bool:
        """Check whether the pod of ``view`` may use what is reserved for the workload."""
        if self.priority != view.pod.priority:
            return self.priority < view.pod.priority
        if self.owner == view.workload or not self._state.pending.is_in_front(view.pod.key):
            return False
        controller = self._controller()
        only_surges = controller is not None and controller.min_available == controller.replicas
        return only_surges and not self.may_lack_replica(view)

    def _outranks(self, view: PodView) -> bool:
        return self.owner != view.workload and not self._gives_way(view)

    @override
    def closes(self, view: PodView, device: DeviceId, keys: Collection[KeyMap]) -> bool:
        holders = {hold.uid for hold in view.table.ledger.occupancy(device).holds}
        leaving = (one.left for one in _kept_on(view.table, device))
        if not self._outranks(view):
            return False
        own, is_shared = view.own(device), bool(holders.difference(*leaving))
        if not (isinstance(own, KeptDevice) and own.may_lack_replica(view)) and self._may_need_more(view):
            return True
        if is_shared or own is None:
            return not is_shared
        has_other_keys = any(hold.keys not in keys for share in self.left.values() for hold in share.holds)
        return own.priority < self.priority and not holders and has_other_keys

    @override
    def shares(self, view: PodView, device: DeviceId) -> Sequence[Hold]:
        ledger = view.table.ledger
        if not (occupancy := ledger.occupancy(device)).holds or self._gives_way(view):
            return ()
        free = [share for uid, share in self._without_victims().items() if not ledger.devices_of(uid)]
        taken = sum(self._is_unbound_successor(hold, view.now) for hold in occupancy.holds)
        holds = (hold for share in free[taken:] for hold in share.holds if hold.share_id)
        # The next pods may have the setting that the device has got since.
        return [replace(hold, uid=KEPT, keys=occupancy.keys) for hold in holds]

    def _is_unbound_successor(self, hold: Hold, now: float) -> bool:
        pods = (pod for pod in self._state.users_of((hold.namespace, hold.claim)) if not pod.node_name)
        return any(service_of(pod) == self.owner or self.awaits_job_of(pod, now) for pod in pods)

    @override
    def counts_for(self, view: PodView) -> bool:
        """Check whether this reserved device counts against the lock limit for the pod of ``view``.

        If the device is also reserved for the pod's own workload, it counts only with a higher priority.
        """
        own = view.own(self.devices[0])
        return self._outranks(view) and (own is None or own.priority < self.priority)


class Restarts:
    """Reserves the devices of ending pods for the next pods of the same workload.

    ``expired`` is called with the workload of each reservation that times out.
    """

    def __init__(self, state: Handle, expired: Callable[[Ref], None]) -> None:
        self._state, self._table, self._expired = state, state.reservations, expired
        self.by_workload: dict[Ref, dict[DeviceId, KeptDevice]] = {}
        self._progress: dict[Ref, Progress] = {}
        self._swept_at = self._sorted_at = -inf
        self._unread: dict[Ref, Pod] = {}
        """The unread Jobs in whose name shares are reserved, each with its last pod that has left."""
        self._arrived: dict[PodKey, None] = {}
        """The new pods that may replace an old pod, but whose Jobs are not read yet."""

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> None:
        """Update the reservations after a change of a pod, which may be ending or replacing an old pod."""
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self._leave(before, self._state.claims_of(before) if before.claims else (), now, now)
            before = None
        if pod is None or not (pod.claims and pod.node_name):
            return
        if before is not None and before.top != pod.top and _ends(before):
            self._forget(before, service_of(before))
            before = None
        if self.by_workload and pod.phase == "Succeeded" and not (before and _ends(before)):
            self._forget(pod, job_of(pod))
        if _ends(pod):
            if not (before and _ends(before)) and not self._is_given_up(pod, now):
                overdue = min(parse_time(pod.meta.deletion_time) or now, now + pod.grace)
                self._leave(pod, self._state.claims_of(pod), overdue, now)
        elif self.by_workload and (workload := self._successor_of(pod, before, now)) in self.by_workload:
            is_new = not (before and before.node_name)
            if is_new or (before and pod.ready and not before.ready):
                startup = 0 if pod.ready else durations.RESTART_POD_STARTUP
                self._progress[workload].note(pod.meta.uid, now + startup, now)
            if is_new:
                del self._progress[workload].unreplaced[:1]
                self._hand_on(pod, workload, now)

    def _successor_of(self, pod: Pod, before: Pod | None, now: float) -> Ref | None:
        """Return the workload whose reserved devices a bound pod may take over, or None.

        That is the pod's long-running workload. For the pod of a Job, it is the Job's controller, which is
        looked up only if the namespace has devices reserved for such a controller.
        """
        if not job_of(pod) or (before and before.node_name and before.ready == pod.ready):
            return service_of(pod)
        if not any(kept.job_pod and kept.owner.kind != "Job" for kept in self._of_namespace(pod)):
            return None
        owner = self._state.workload_objects.job_owners.of(pod, now)
        if owner.is_awaited and not (before and before.node_name):
            self._arrived[pod.key] = None
        return owner.ref

    def _of_namespace(self, pod: Pod) -> list[KeptDevice]:
        return [k for k in self._table.by_namespace.get(pod.meta.namespace, ()) if isinstance(k, KeptDevice)]

    def _forget(self, pod: Pod, workload: Ref | None) -> None:
        """Remove the device shares that were reserved for ``workload`` when ``pod`` began to end.

        This is needed if the pod turns out to have succeeded, or to belong to another topmost controller.
        """
        if not workload:
            return
        for kept in [*self.by_workload.get(workload, {}).values()]:
            kept.left = {uid: share for uid, share in kept.left.items() if share.pod_uid != pod.meta.uid}
            if not kept.left:
                self._remove([kept])

    def catch_up(self, now: float) -> None:
        """Reserve the devices of all ending pods again.

        After a start, the pods may have been listed before their claims and pools.
        """
        for pod in filter(_ends, self._state.pods.values()):
            self.follow(None, pod, now)

    def deallocating(self, claim: Claim, now: float) -> None:
        """Reserve the devices of a claim that is being deallocated for the workload of its pod.

        The watch may show the deallocation before the end of the pod.
        """
        pods = self._state.users_of(claim.key)
        is_awaited = self.by_workload and all(pod.ends_by_itself for pod in pods)
        if is_awaited:
            for device in self._state.ledger.devices_of(claim.meta.uid):
                for kept in filter(KeptDevice.awaits_holders, _kept_on(self._table, device)):
                    kept.progress.until = max(kept.progress.until, now)
                    self._state.pending.advance(kept.waiting())
        for pod in pods:
            self._leave(pod, [claim], now, now, is_deallocation=True)

    def _job_workload_of(
        self, pod: Pod, claims: Collection[Claim], now: float, is_deallocation: bool
    ) -> Ref | None:
        """Return the workload for which the ending pod of a Job reserves its devices, or None.

        That is the Job's controller, or the Job itself while its controller is not known.
        """
        if (pod.phase == "Succeeded" and not self.by_workload) or (job := job_of(pod)) is None:
            return None
        ours = self._of_namespace(pod)
        kept = next((k for k in ours if any(one.pod_uid == pod.meta.uid for one in k.left.values())), None)
        if kept is not None and kept.owner != job:
            return kept.owner
        if kept is None:
            held = (device for claim in claims for device in self._state.ledger.devices_of(claim.meta.uid))
            pools = filter(None, (self._state.pools.get(device[:2]) for device in held))
            if pod.phase == "Succeeded" or not any(pool.affinity for pool in pools):
                return None
        if is_deallocation and not _ends(pod):
            return job  # the pod has probably succeeded, so its Job is not read
        owner = self._state.workload_objects.job_owners.of(pod, now)
        if not owner.is_awaited and kept is None:
            return owner.ref
        self._unread[job] = pod
        return job

    def _settle(self, now: float) -> None:
        """Pass the shares reserved for Jobs to the Jobs' controllers, once the Jobs have been read.

        The reservations of a Job without such a controller are removed.
        """
        for job, pod in [*self._unread.items()]:
            if (owner := self._state.workload_objects.job_owners.of(pod, now)).is_awaited:
                continue
            awaited = self._progress[job].awaited if job in self._progress else {}
            old = [*self.by_workload.get(job, {}).values()]
            self._unread.pop(job)
            self._remove(old)
            for one in old:
                if owner.ref is not None and one.job_pod is not None:
                    kept = self._reserve(one.job_pod, owner.ref, one.devices[0], now)
                    kept.left |= one.left
                    kept.left_at = max(kept.left_at, one.left_at)
                    kept.progress.awaited |= awaited
                    kept.progress.until = max(kept.progress.until, one.progress.until)
                self._state.note(Changes(self._state.freed(one.devices)))
        arrived, self._arrived = self._arrived, {}
        for pod in filter(None, map(self._state.pods.get, arrived)):
            if not _ends(pod):
                self.follow(None, pod, now)

    def _leave(
        self,
        pod: Pod,
        claims: Collection[Claim],
        overdue: float,
        now: float,
        *,
        is_deallocation: bool = False,
    ) -> None:
        if not (pod.claims and pod.node_name):
            return
        if (workload := service_of(pod) or self._job_workload_of(pod, claims, now, is_deallocation)) is None:
            return
        self._expire(now)
        state, concerned = self._state, {workload}
        for claim in (c for c in claims if all(one.key == pod.key for one in state.live_pods(c))):
            held = state.ledger.holds_of(claim.meta.uid)
            for device in dict.fromkeys(device for device, _ in held):
                if (pool := state.pools.get(device[:2])) is not None and pool.affinity:
                    if self._is_lost(device, workload):
                        continue
                    kept = self._reserve(pod, workload, device, now)
                    if claim.meta.uid not in kept.left:
                        kept.grown_at, asked = now, _asked_by(pod, (claim, *state.claims_of(pod)))
                        if pod.meta.uid not in kept.progress.unreplaced:
                            kept.progress.unreplaced.append(pod.meta.uid)
                    else:
                        asked = kept.left[claim.meta.uid].asked
                    if kept.job_pod is None:
                        state.workload_objects.controller(workload, kept.grown_at)  # to be read in time
                    holds = tuple(hold for one, hold in held if one == device)
                    kept.left[claim.meta.uid] = Share(pod.meta.uid, holds, asked)
                    kept.left_at = now
                    concerned.update(one.owner for one in _kept_on(self._table, device))
        for owner in concerned & self._progress.keys():
            self._progress[owner].note(pod.meta.uid, overdue, now)
            if overdue <= now:
                pods = state.workload_objects.pods_of(owner)
                state.pending.advance(one.key for one in pods if waits(state, one))

    def _reserve(self, pod: Pod, workload: Ref, device: DeviceId, now: float) -> KeptDevice:
        state = self._state
        if workload not in self.by_workload:
            pods = state.workload_objects.pods_of(workload)
            old = {one.meta.uid for one in (pod, *pods) if revision_of(one) == revision_of(pod)}
            self.by_workload[workload], self._progress[workload] = {}, Progress(len(old))
            # Its waiting pods stop sharing a refusal with equal pods of other workloads.
            for one in pods:
                if one.key in state.pending and not state.is_served(one):
                    state.activate(one.key)
        if (kept := self.by_workload[workload].get(device)) is None:
            kept = KeptDevice(state, pod, workload, device, self._progress[workload])
            self.by_workload[workload][device] = kept
            # The device is not clean before the pods of other workloads have ended.
            for other in _kept_on(self._table, device):
                for uid in other.progress.awaited.keys() & {share.pod_uid for share in other.left.values()}:
                    kept.progress.note(uid, other.progress.awaited[uid], now)
            self._table.add(kept)
        return kept

    def _hand_on(self, pod: Pod, workload: Ref, now: float) -> None:
        """Remove one reserved share from each device that a newly bound pod of a restarting workload has got.

        If all replicas of the workload are bound again, its other reservations are removed too.
        """
        state, own = self._state, self.by_workload[workload]
        for device in state.devices_of(pod):
            if (kept := own.get(device)) is not None:
                del kept.left[min(kept.left, key=lambda uid: bool(state.ledger.devices_of(uid)))]
                if not kept.left:
                    self._remove([kept])
        if own and not state.workload_objects.has_revisions(workload):
            pods = state.workload_objects.pods_of(workload)
            are_back = all(one.node_name and not _ends(one) for one in pods)
            if are_back and len(pods) >= self._progress[workload].replicas:
                self._remove([*own.values()])

    def sweep(self, now: float) -> None:
        """Update the reservations of Jobs that have been read, and remove the expired reservations."""
        if self._unread or self._arrived:
            self._settle(now)
        self._expire(now)

    def _expire(self, now: float) -> None:
        """Remove the reservations that have timed out, and the reservations beyond a lock limit."""
        if not self.by_workload or now < self._swept_at + durations.RESERVATION_RECHECK:
            return
        self._swept_at, views = now, self._state.workload_objects.views
        for workload, progress in self._progress.items():
            progress.min_ready = getattr(views.get(workload), "min_ready", progress.min_ready)
        if self._state.faults.down_nodes:
            self._forget_down_nodes(now)
        self._follow_neighbours(now)
        self._remove(over := [kept for kept in self._all() if kept.is_over(now)])
        for workload in dict.fromkeys(kept.owner for kept in over):
            self._expired(workload)
        self._trim(now)

    def put_replacements_first(self, now: float) -> None:
        """Move one waiting pod to the front of the queue for each replica that a workload has lost."""
        if not self.by_workload or now < self._sorted_at + durations.RESERVATION_RECHECK:
            return
        self._sorted_at = now
        state, pods, pending = self._state, self._state.pods, self._state.pending
        for own in self.by_workload.values():
            kept = next(iter(own.values()))
            if not (waiting := kept.waiting()):
                continue
            unbound = (pod for pod in state.workload_objects.pods_of(kept.owner) if not pod.node_name)
            lost = len(kept.progress.unreplaced) - sum(map(state.is_served, unbound))
            waiting.sort(key=lambda key: (not pending.is_in_front(key), pods[key].meta.created, key))
            replacements = waiting[: min(max(lost, 0), kept.lacking())]
            for key in replacements:
                if not pending.is_in_front(key):
                    pending.to_front(pods[key])
            live = (pod for pod in state.workload_objects.pods_of(kept.owner) if not pod.meta.deleting)
            if replacements and not any(map(state.is_served, live)):
                pending.put_first(pods[replacements[0]])

    def _follow_neighbours(self, now: float) -> None:
        """Extend each reservation that is about to expire, if another workload is still to leave its device.

        That is so if the other workload has a pod there, while its pods of another revision are starting.
        """
        state, starting = self._state, dict[Ref, set[Revision]]()
        for kept in self._all():
            if not kept.until() - durations.RESTART_RESERVATION / 2 < now < kept.until():
                continue
            for pod in state.pods_on(kept.devices[0]):
                if (other := service_of(pod)) is not None and other != kept.owner:
                    if other not in starting:
                        starting[other] = self._starting(other, now)
                    if starting[other] - {revision_of(pod)}:
                        kept.progress.until = max(kept.progress.until, now)

    def _starting(self, workload: Ref, now: float) -> set[Revision]:
        """Return the revisions of a workload's pods that are bound, but still starting.

        The set is empty if the workload has only one revision.
        """
        objects, found = self._state.workload_objects, set[Revision]()
        min_ready = getattr(objects.views.get(workload), "min_ready", 0)
        if not objects.has_revisions(workload):
            return found
        for pod in objects.pods_of(workload):
            since = parse_time(pod.replica.ready_since if pod.ready else pod.started) or -inf
            available_at = since + (min_ready if pod.ready else durations.RESTART_POD_STARTUP)
            if pod.node_name and not _ends(pod) and now < available_at:
                found.add(revision_of(pod))
        return found

    def _forget_down_nodes(self, now: float) -> None:
        """Stop waiting for pods on nodes that are down, and remove the reservations of devices there."""
        state = self._state
        for workload, progress in self._progress.items():
            if not progress.awaited:
                continue
            for pod in state.workload_objects.pods_of(workload):
                if pod.meta.uid in progress.awaited and self._is_given_up(pod, now):
                    progress.note(pod.meta.uid, now, now)
        self._remove([k for k in self._all() if self._is_lost(k.devices[0], k.owner)])

    def _is_given_up(self, pod: Pod, now: float) -> bool:
        """Check whether a restart stops waiting for a pod, because the pod is stuck.

        Under a lock limit, a pod on a down node is still awaited: the end of its grace period frees a part of
        the limit, which is progress.
        """
        state, namespace = self._state, pod.meta.namespace
        if pod.node_name in state.faults.down_nodes and any(
            self._table.is_limited(d, namespace) for d in state.lock_limits
        ):
            return False
        return state.faults.is_stuck(pod, now)

    def _is_lost(self, device: DeviceId, owner: Ref) -> bool:
        is_cut_off = device[2] in self._state.faults.cut_off(device[:2])
        return is_cut_off and not self._table.is_limited(device[0], owner.namespace)

    def _trim(self, now: float) -> None:
        """Remove the reservations of clean devices that exceed a namespace's lock limit.

        Usable devices are kept first, then those of the highest priority, then the newest.
        """
        limited = (k for k in self._all() if self._table.is_limited(k.devices[0][0], k.owner.namespace))
        within: dict[tuple[str, str], list[DeviceId]] = {}
        cache: dict[Hashable, bool] = {}
        is_out = self._table.exemptions.is_out_of_service
        for kept in sorted(limited, key=lambda one: (is_out(one.devices[0]), -one.priority, -one.left_at)):
            (device,), namespace = kept.devices, kept.owner.namespace
            if not self._state.ledger.occupancy(device).holds and kept.is_active(now, cache):
                (others := within.setdefault((device[0], namespace), [])).append(device)
                if self._table.headroom(device[0], namespace, others, now=now) < 0:
                    others.pop()
                    self._remove([kept])

    def release_all(self) -> bool:
        """Remove all reservations for restarts. Returns whether there were any."""
        self._remove(every := self._all())
        return bool(every)

    def _all(self) -> list[KeptDevice]:
        return [kept for own in self.by_workload.values() for kept in own.values()]

    def _remove(self, reservations: Iterable[KeptDevice]) -> None:
        for kept in reservations:
            self._table.remove(kept)
            del self.by_workload[kept.owner][kept.devices[0]]
            if not self.by_workload[kept.owner]:
                del self.by_workload[kept.owner], self._progress[kept.owner]


def _kept_on(table: Table, device: DeviceId) -> list[KeptDevice]:
    return [one for one in table.by_device.get(device, ()) if isinstance(one, KeptDevice)]


def _asked_by(pod: Pod, claims: Iterable[Claim]) -> tuple[object, ...]:
    return *(claim.requests for claim in claims), *(entry.template for entry in pod.claims)


def _ends(pod: Pod) -> bool:
    return pod.meta.deleting or pod.finished
