"""Carries out the moves whose new pod starts first, in place of the leader's task and the ReplicaSet."""

from harness.closed_loop.predictions import require
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.stored import moves as stored
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.moves.steps import MoveStep, next_step
from sharing_affinity.engine.workloads.reader import Replicas


class NewPodFirst:
    """``released`` has the old pods of open moves, each with its workload. They count as bare pods."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.released = {}

    def turn(self):
        return any([super().turn(), self._begin_moves(), self._end_moves()])

    def retire(self, ask):
        super().retire(ask)
        for pod in self._released_of(ask):
            self.delete(pod)

    def delete(self, pod):
        self.released.pop(pod, None)
        super().delete(pod)

    def end_pod(self, pod):
        self.released.pop(pod, None)
        super().end_pod(pod)

    def allowed(self, ask):
        if ask.spare is None or ask not in self.replicas:
            return None
        ready = sum(map(self.is_ready, [*self.pods_of(ask), *self._released_of(ask)]))
        return max(0, ask.spare - self.replicas[ask] + ready)

    def _released_of(self, ask):
        return [pod for pod, own in self.released.items() if own == ask]

    def _begin_moves(self):
        take_back = self.engine.take_back
        moves = take_back.take_moves()
        for move, waiting in moves:
            ask = self.asks_of[pod := move.pod.meta.name]
            require(waiting.meta.name in self.waiting(), "nothing moves while no pod waits", move)
            require(ask.surges and not ask.stays, "only a Deployment that may surge starts a pod first", pod)
            self._release(pod, ask, move.destination)
            take_back.note_begun(move, waiting, self.now)
            take_back.unfinished.note_own(move.pod, self.now)
            self.log.append(("begin", pod))
            self.replace_pods()
        if moves:
            take_back.end_round()
        return moves

    def _release(self, pod, ask, destination):
        siblings = stored.siblings_of(self._raw(one)["metadata"]["uid"] for one in self.pods_of(ask))
        deadline, name = int(self.now + durations.MOVE_TIMEOUT), ask.revision_name
        move = stored.OpenMove(name, name, f"r{ask.revision}", siblings, destination, deadline)
        self.released[pod], self.asks_of[pod] = ask, ask._replace(controller="")
        self._patch(pod, stored.releasing(self._raw(pod), move, ask.app))

    def _end_moves(self):
        has_ended = False
        for due in self.engine.take_back.unfinished.review(self.now):
            ask = self.released[due.released[0].meta.name]
            workload = Ref("Deployment", ask.namespace, ask.app)
            pods = self.engine.workload_objects.owned_by(ask.revision_name)
            replicas = Replicas(workload, pods, self.replicas.get(ask, len(pods) + 1), ask.min_ready)
            found = next_step(due.released, replicas, due.deadline, self.now)
            step, is_lasting = found.step, found.is_lasting
            is_refused = Allowance(self.engine.handle).obstacle(due.released) is not None
            if step is MoveStep.EVICT and is_refused and self.now > due.deadline:
                step, is_lasting = MoveStep.UNDO, True
            if step is MoveStep.UNDO:
                self._undo(ask, due.released)
                self.engine.take_back.limits.note_failed(workload, self.now, is_overdue=is_lasting)
                has_ended = True
            elif step is MoveStep.EVICT and not is_refused:
                self._finish(ask, due.released)
                has_ended = True
        return has_ended

    def _finish(self, ask, released):
        # Kubernetes stores the time at which a pod became ready in whole seconds.
        new = [pod for pod in self.pods_of(ask) if self._is_new(pod, released)]
        ready = [int(self.ready_at[pod]) for pod in new if self.is_ready(pod)]
        available = sum(since + ask.min_ready <= self.now for since in ready)
        require(available >= len(released), "the old pod ends only when the new one works", ask)
        for old in released:
            self.delete(old.meta.name)
            self.log.append(("move", old.meta.name))

    def _is_new(self, pod, released):
        return any(old.move.is_new(self._raw(pod)["metadata"]["uid"]) for old in released)

    def _undo(self, ask, released):
        """The ReplicaSet then deletes its surplus: waiting pods, then unready ones, then the youngest."""
        for old in released:
            self.asks_of[old.meta.name] = self.released.pop(old.meta.name)
            self._patch(old.meta.name, stored.restoring(self._raw(old.meta.name), old.move))
            self.log.append(("undo", old.meta.name))
        pods = sorted(self.pods_of(ask), key=lambda pod: (not self.node_of(pod), not self.is_ready(pod)))
        for pod in pods[self.replicas.get(ask, len(pods)) :]:
            self.delete(pod)

    def _raw(self, pod):
        return self.objects["Pod", *self.key(pod)]

    def _patch(self, pod, patch):
        before, changes = self._raw(pod)["metadata"], patch["metadata"]
        merged = {part: before.get(part, {}) | changes[part] for part in ("labels", "annotations")}
        kept = {part: {key: value for key, value in own.items() if value} for part, own in merged.items()}
        self.change(self.key(pod), "metadata", ownerReferences=changes["ownerReferences"], **kept)
