"""The pods of other projects' controllers are workloads too, although the operator reads no such kind."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.engine.rollouts import Rolling

from sharing_affinity.api import parse_pod
from sharing_affinity.api.apps.controllers import Ref, top_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.reports.reservations import reserved_devices
from sharing_affinity.engine.workloads.objects import Answers, service_of
from sharing_affinity.engine.workloads.reader import Stay

ROLLOUT = "argoproj.io/v1alpha1", "Rollout", "web"
GROUPS = "leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "web"


def owned_by(version, kind, name):
    return [{"apiVersion": version, "kind": kind, "name": name, "controller": True}]


class Foreign(Rolling):
    """Controllers are read on demand, as in the operator. ``status`` makes these reads fail."""

    def __init__(self, *raws, **options):
        self.stored, self.asked, self.status, self.is_reading = {}, [], None, True
        super().__init__(*raws, **options)
        self.known.on_demand = True

    @property
    def known(self):
        return self.engine.state.workload_objects

    def store(self, kind, name, owner, **metadata):
        metadata = {**o.meta(name, "default"), "ownerReferences": owned_by(*owner), **metadata}
        self.stored[Ref(kind, "default", name)] = {**workload(kind, name, "nic"), "metadata": metadata}

    def turn(self, obey=True):
        more = super().turn(obey)
        refs = self.known.most_wanted(100) if self.is_reading else []
        self.asked += refs
        found = {ref: self.stored[ref] for ref in refs if ref in self.stored and not self.status}
        if refs:
            failed = {ref: self.status or 404 for ref in refs if ref not in found}
            self.known.note(Answers(found, failed), self.now)
        return more or refs

    def show(self, *raws):
        for raw in raws:
            if raw["kind"] == "Pod" and (owner := self.__dict__.pop("_owner", None)):
                raw["metadata"]["ownerReferences"] = owned_by(*owner)
        return super().show(*raws)

    def pod_of(self, owner, name, subnet, priority=0, **spec):
        self._owner = owner
        return self.start(name, subnet, priority, **spec)

    def member(self, shape, name, subnet, revision, **spec):
        """Start a pod of the workload "web"."""
        owner, labels = SHAPES.get(shape), {"controller-revision-hash": revision}
        if shape == "Rollout":
            owner, labels = ("apps/v1", "ReplicaSet", f"web-{revision}"), {}
            self.store(*owner[1:], ROLLOUT)
        return self.pod_of(owner, name, subnet, labels=labels, **spec)

    def view(self, name):
        return self.known.current(parse_pod(self.objects["Pod", "default", name]))

    def fail_over(self):
        self.engine = self.restarted().engine
        self.known.on_demand = True
        self.engine.resume_plans(self.now)


SHAPES = {
    "CloneSet": ("apps.kruise.io/v1alpha1", "CloneSet", "web"),
    "NodeSet": ("slinky.slurm.net/v1beta1", "NodeSet", "web"),
    "StatefulSet.apps.kruise.io": ("apps.kruise.io/v1beta1", "StatefulSet", "web"),
}
every_shape = pytest.mark.parametrize("shape", ["Rollout", *SHAPES])


@every_shape
def test_pods_of_all_revisions_belong_to_the_topmost_controller(shape):
    world, web = Foreign(), Ref(shape, "default", "web")
    world.member(shape, "old", "a", "1")
    assert not world.known.has_revisions(web)
    world.member(shape, "new", "b", "2")
    assert [service_of(pod) for pod in world.known.pods_of(web)] == [web, web]
    assert world.known.has_revisions(web)
    assert {ref.kind for ref in world.asked} <= {"ReplicaSet"}


@every_shape
def test_a_new_revision_joins_its_siblings_on_a_closed_device(shape):
    world = Foreign(mode="close")
    world.member(shape, "old", "a", "1")
    world.start("waiter", "w", 10)
    assert world.closed() == {"eth1": "waiter"}
    assert world.member(shape, "new", "a", "2") == ["eth1"]
    assert not world.pod_of((*SHAPES["CloneSet"][:2], "other"), "stranger", "a")


@pytest.mark.parametrize(
    ("owner", "spec", "is_worker"),
    [
        (("argoproj.io/v1alpha1", "Workflow", "web"), {"restartPolicy": "Never"}, True),
        (("batch.volcano.sh/v1alpha1", "Job", "web"), {"restartPolicy": "OnFailure"}, True),
        (("v1", "Pod", "driver"), {}, False),
    ],
)
def test_run_to_completion_pods_join_only_their_own_workers_and_reserve_nothing(owner, spec, is_worker):
    world = Foreign(mode="close")
    world.pod_of(owner, "first", "a", **spec)
    world.start("waiter", "w")
    world.wait(120)
    assert world.closed() == {"eth1": "waiter"}
    assert not world.pod_of((*owner[:2], "other"), "stranger", "a", **spec)
    assert bool(world.pod_of(owner, "second", "a", **spec)) == is_worker
    world.end("second")
    world.end("first")
    assert world.devices("waiter")


@every_shape
@pytest.mark.parametrize("mode", ["off", "close", "evict"])
@pytest.mark.parametrize("subnet", ["a", "b"])
def test_third_party_workload_keeps_its_device_across_a_restart_while_another_pod_waits(shape, mode, subnet):
    world = Foreign(mode=mode)
    world.member(shape, "old", "a", "1")
    world.start("waiter", "w")
    world.terminate("old")
    world.end("old")
    world.wait(12)
    assert world.member(shape, "new", subnet, "2") == ["eth1"]


@every_shape
def test_pending_pod_gets_the_reserved_device_when_no_replacement_pod_comes(shape):
    world = Foreign()
    world.member(shape, "old", "a", "1")
    world.start("waiter", "w")
    world.end("old")
    world.wait(34)
    assert world.devices("waiter")


def test_a_new_operator_keeps_the_device_of_an_ending_pod_for_the_next_replica_set():
    world = Foreign()
    world.member("Rollout", "old", "a", "1")
    world.start("waiter", "w")
    world.terminate("old")
    world.fail_over()
    world.run()
    world.end("old")
    world.wait(12)
    assert [one.owner.kind for one in reserved_devices(world.engine.state, world.now)] == ["Rollout"]
    assert world.member("Rollout", "new", "b", "2") == ["eth1"]


@every_shape
@pytest.mark.parametrize("mode", ["close", "evict"])
def test_no_device_is_closed_for_a_canary_that_waits_for_its_own_stable_pod(shape, mode):
    world = Foreign(mode=mode)
    world.member(shape, "stable", "a", "1")
    assert not world.member(shape, "canary", "b", "2")
    world.wait(12)
    assert world.closed() == {}
    world.fail_over()
    world.wait(12)
    assert world.closed() == {}


@pytest.mark.parametrize("status", [403, 404, 500])
def test_unreadable_replica_set_counts_as_the_workload_of_its_pods(status):
    world = Foreign(mode="close")
    world.start("holder", "a")
    world.is_reading, world.status = False, status
    world.member("Rollout", "new", "b", "1")
    world.wait(12)
    assert world.closed() == {}
    world.is_reading = True
    world.wait(12)
    assert world.closed() == {"eth1": "new"}
    assert service_of(world.view("new")) == Ref("ReplicaSet", "default", "web-1")


@pytest.mark.parametrize(("status", "kind"), [(500, "Rollout"), (0, "Rollout"), (403, "ReplicaSet")])
def test_failed_read_of_a_controller_is_retried_only_after_a_transient_error(status, kind):
    world = Foreign()
    world.is_reading = False
    world.member("Rollout", "first", "a", "1")
    world.known.note(Answers({}, dict.fromkeys(world.known.most_wanted(9), status)), world.now)
    world.is_reading = True
    world.wait(durations.WORKLOAD_READ_RETRY)
    world.member("Rollout", "second", "a", "1")
    assert service_of(world.view("first")).kind == kind


def test_a_controller_is_read_once_and_forgotten_with_its_pods():
    world = Foreign()
    for name in "abc":
        world.member("Rollout", name, "a", "1")
        world.wait(200)
    assert world.asked == [Ref("ReplicaSet", "default", "web-1")]
    world.is_reading = False
    world.member("Rollout", "d", "a", "2")
    for name in "abcd":
        world.end(name)
    assert not world.known.owners.wanted
    assert not world.known.pods_of(Ref("Rollout", "default", "web"))


def group(world, number, subnet):
    """Start a leader, which has no claim, and its worker. Returns the worker's devices."""
    leader = o.pod(name := f"web-{number}", resourceClaims=[])
    leader["metadata"]["ownerReferences"] = owned_by("apps/v1", "StatefulSet", "web")
    world.show(leader)
    world.store("StatefulSet", "web", GROUPS)
    world.store("StatefulSet", name, ("v1", "Pod", name))
    return world.pod_of(("apps/v1", "StatefulSet", name), f"{name}-{subnet}", subnet)


def test_new_leaderworkerset_group_joins_the_other_groups_on_a_closed_device():
    world = Foreign(mode="close")
    group(world, 0, "a")
    world.start("waiter", "w", 10)
    assert world.closed() == {"eth1": "waiter"}
    assert group(world, 1, "a") == ["eth1"]
    worker = world.view("web-1-a")
    assert top_of(worker) == Ref("LeaderWorkerSet", "default", "web")
    assert service_of(worker) == Ref("StatefulSet", "default", "web-1")


@pytest.mark.parametrize("is_gone", [True, False], ids=["background", "foreground"])
def test_leaderworkerset_group_gets_its_device_back_after_its_statefulset_is_deleted(is_gone):
    world = Foreign()
    group(world, 0, "a")
    world.start("waiter", "w")
    world.store("StatefulSet", "web-0", ("v1", "Pod", "web-0"), deletionTimestamp="2026-01-01T00:00:00Z")
    if is_gone:
        del world.stored[Ref("StatefulSet", "default", "web-0")]
    world.end("web-0-a")
    world.wait(12)
    assert group(world, 0, "b") == ["eth1"]


def test_pod_gets_its_device_although_its_owner_references_form_a_cycle():
    world = Foreign()
    world.store("ReplicaSet", "a", ("apps/v1", "ReplicaSet", "b"))
    world.store("ReplicaSet", "b", ("apps/v1", "ReplicaSet", "a"))
    assert world.pod_of(("apps/v1", "ReplicaSet", "a"), "pod", "a") == ["eth1"]
    assert len(world.asked) == 2


@pytest.mark.parametrize("has_rollout", [False, True])
def test_pods_of_a_replica_set_are_not_movable_when_an_argo_rollout_owns_it(has_rollout):
    world = Foreign()
    world.store("ReplicaSet", "web-1", ROLLOUT, **({} if has_rollout else {"ownerReferences": []}))
    world.pod_of(("apps/v1", "ReplicaSet", "web-1"), "pod", "a")
    stays = world.engine.state.workloads().unrest(world.view("pod"), world.now)
    assert stays is (Stay.UNKNOWN if has_rollout else None)
