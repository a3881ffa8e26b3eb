"""A cluster in which workloads and the operator restart. A `Comeback` follows each restart of a workload."""

from harness.closed_loop import workloads
from harness.closed_loop.comebacks import Comeback, Share, all_replicas_fit
from harness.closed_loop.troubles import Troubled
from harness.closed_loop.watched import Watched
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import Applied, Engine, Gone
from sharing_affinity.engine.workloads.objects import KINDS


class _Journal(Troubled):
    """``journal`` has each event of the watches with its time, for a standby."""

    def __init__(self, *args, **options):
        self.journal = []
        super().__init__(*args, **options)

    def show(self, *raws):
        changes = super().show(*raws)
        keys = ((raw["kind"], raw["metadata"].get("namespace", ""), raw["metadata"]["name"]) for raw in raws)
        self.journal += [(Applied(self.objects[key]), self.now) for key in keys]
        return changes

    def gone(self, kind, name, namespace=""):
        if kind in KINDS:
            del self.objects[kind, namespace, name]  # no watch tells the operator
            return None
        uid = self.objects[kind, namespace, name]["metadata"]["uid"]
        self.journal.append((Gone(kind, namespace, name, uid), self.now))
        return super().gone(kind, name, namespace)


class Restarting(Watched, _Journal):
    """``comebacks`` are by workload, until its replicas are back. ``left`` has the shares of ended pods."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.comebacks, self.left, self.deployed, self.is_down = {}, [], {}, False

    def fork(self, **attributes):
        return super().fork(comebacks={}, **attributes)

    # Workloads.

    def restart(self, changes, seconds_to_end):
        """Delete all pods of some workloads at once. ``changes`` has the next `Ask` of each."""
        running = {
            new: [pod for pod in self.pods_of(old) if self.node_of(pod)] for old, new in changes.items()
        }
        for old, new in changes.items():
            self.log.append(("restart", old.app, *(want.subnet for want in new.wants)))
            self._revise(old, new)
            for pod in self.pods_of(old):
                self.delete(pod)
                if pod in self.ends_at:
                    self.ends_at[pod] = self.now + seconds_to_end(old)
        scene = self.scene()
        short = {ask.app for ask, replicas in self.replicas.items() if len(self.nodes_of(ask)) < replicas}
        left = [share for share in self.left if share.ask.app in short]
        for new, pods in running.items():
            self.comebacks[new.app] = Comeback.begun(new, pods, scene, left)
        self._follow()

    def _revise(self, old, new):
        self.hits.append(old)
        self.moving.pop(old, None)
        if old.controller == "Deployment":
            self.show(workloads.replica_set(old, 0))
        self.show(*workloads.templates(new))
        self._want(new, self.replicas.pop(old))

    def _want(self, ask, replicas):
        """A new process reads the age and the generation of a workload."""
        super()._want(ask, replicas)
        if raw := self.objects.get((ask.controller, ask.namespace, ask.app)):
            created = self.deployed.setdefault(ask.app, format_time(self.now))
            metadata = {**raw["metadata"], "creationTimestamp": created, "generation": ask.revision + 1}
            self.show({**raw, "metadata": metadata})

    def retire(self, ask):
        self.comebacks.pop(ask.app, None)
        super().retire(ask)

    def delete(self, pod):
        """A successor is deleted by a user, or for a pod of higher priority. `Watched` rules out moves."""
        if (app := self.asks_of[pod].app) in self.comebacks and pod not in self.ends_at:
            self._excuse(app, "a successor was deleted")
        super().delete(pod)

    def end_pod(self, pod):
        if self.node_of(pod):
            self.left += Share.of(pod, self.scene())
        super().end_pod(pod)

    # The promise.

    def allocate(self, decision):
        super().allocate(decision)
        if self.comebacks and all_replicas_fit(self.comebacks.values(), scene := self.scene()):
            for comeback in self.comebacks.values():
                comeback.staying.update((write.name, scene.held[write.name]) for write in decision.writes)
        self._follow()

    def put(self, pod, node):
        super().put(pod, node)
        self._follow()

    def remove_node(self, name):
        super().remove_node(name)
        self._follow()

    def _follow(self):
        scene = self.scene() if self.comebacks else None
        for app, comeback in list(self.comebacks.items()):
            if not comeback.places:
                self._excuse(app, "its pods ended before the operator started")
            elif not comeback.missing(scene):
                self.log.append(("back", self.comebacks.pop(app).ask.app))
            elif obstacle := comeback.obstacle(scene):
                self._excuse(app, obstacle)

    def _excuse(self, app, reason):
        del self.comebacks[app]
        self.log.append(("excuse", app, reason))

    # The operator.

    def fail_over_to_standby(self):
        """A process takes over that has watched all the time, and has decided nothing."""
        self.log.append(("standby", ""))
        standby = Engine(self.options)
        standby.state.workload_objects.on_demand = True
        for event, now in self.journal:
            standby.observe(event, now)
            while standby.extract(100):
                pass
            standby.settle()
        self.fail_over()
        self.engine = standby
        standby.state.pending.renew()
        standby.resume_plans(self.now)

    def start_new_process(self, downtime=0):
        """The only operator ends. After some seconds, a process starts that knows only the objects."""
        self.is_down = True
        self.wait(downtime)
        self.is_down = False
        self.log.append(("process", downtime))
        self.fail_over()
        scene = self.scene()
        self.comebacks = {app: one.known_to_new_process(scene) for app, one in self.comebacks.items()}
        self._follow()

    def turn(self):
        return self.schedule() if self.is_down else super().turn()

    def release_claims(self):
        if not self.is_down:
            super().release_claims()

    def autoscale(self):
        if not self.is_down:
            super().autoscale()
