"""The Jobs of another project's controller, such as a JobSet. The operator reads only the Jobs."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.engine.rollouts import Rolling, nodes

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.reports.reservations import reserved_devices
from sharing_affinity.engine.workloads.objects import Answers

TRAIN = {"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "name": "train", "controller": True}
OTHER = {**TRAIN, "name": "other"}
CRON = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "train", "controller": True}

plain = pytest.mark.parametrize("owner", [None, CRON], ids=["Job", "CronJob"])
every_mode = pytest.mark.parametrize("mode", ["off", "close", "evict"])


class Batch(Rolling):
    """Jobs are read on demand, as in the operator. ``status`` makes these reads fail."""

    def __init__(self, *raws, **options):
        self.jobs, self.asked, self.status, self.is_reading = {}, [], None, True
        super().__init__(*raws, **options)
        self.known.on_demand = True

    @property
    def known(self):
        return self.engine.state.workload_objects

    def turn(self, obey=True):
        return super().turn(obey) or self.read()

    def read(self):
        refs = self.known.most_wanted(100) if self.is_reading else []
        self.asked += [ref.name for ref in refs]
        found = {ref: self.jobs[ref.name] for ref in refs if ref.name in self.jobs and not self.status}
        if refs:
            failed = {ref: self.status or 404 for ref in refs if ref not in found}
            self.known.note(Answers(found, failed), self.now)
        return refs

    def run_job(self, name, subnet, owner=TRAIN, priority=0):
        """Start a pod of the Job that its name begins with. Returns its devices."""
        job = name.partition("-")[0]
        metadata = {**o.meta(job, "default"), "uid": name, "ownerReferences": [owner] if owner else []}
        raw = self.jobs.setdefault(job, {**workload("Job", job, "nic", completions=9), "metadata": metadata})
        labels = {"batch.kubernetes.io/controller-uid": raw["metadata"]["uid"]}
        self.start(name, subnet, priority, owner=f"Job/{job}", labels=labels, restartPolicy="Never")
        self.wait(2)
        return self.devices(name)

    def finish(self, name, phase, claim_first=False):
        if claim_first:
            self.gone("ResourceClaim", name, "default")
            self.run()
        self.change(("default", name), "status", phase=phase)
        if not claim_first:
            self.gone("ResourceClaim", name, "default")
        self.run()

    def delete(self, name):
        """Delete a pod with its Job, in the foreground."""
        self.terminate(name)
        self.end(name)
        del self.jobs[name.partition("-")[0]]

    def close_for_pending_pod(self, priority=0):
        self.start("waiter", "w", priority)
        self.wait(62)
        assert self.closed() == {"eth1": "waiter"}

    def kept_for(self):
        return [one.owner for one in reserved_devices(self.engine.state, self.now) if one.owner.kind != "Pod"]

    def fail_over(self):
        super().fail_over()
        self.known.on_demand = True


@pytest.mark.parametrize("priority", [0, 10])
@pytest.mark.parametrize("fails_over", [False, True])
def test_only_pods_of_the_holders_jobset_may_join_a_closed_device(priority, fails_over):
    world = Batch(mode="close")
    world.run_job("leader-0", "a")
    world.close_for_pending_pod(priority)
    if fails_over:
        world.fail_over()
    # These pods are equal to the siblings, except for their Jobs.
    world.start("bare", "a", restartPolicy="Never")
    assert not world.run_job("plain-0", "a", None)
    assert not world.run_job("stranger-0", "a", OTHER)
    assert world.run_job("leader-1", "a") == ["eth1"]
    assert world.run_job("workers-0", "a") == ["eth1"]
    assert not any(map(world.devices, ("bare", "plain-0", "stranger-0")))


def test_refused_jobset_pod_joins_its_closed_device_once_the_jobs_are_read():
    world = Batch(mode="close")
    world.run_job("leader-0", "a")
    world.close_for_pending_pod()
    world.is_reading = False
    assert not world.run_job("plain-0", "a", None)
    assert not world.run_job("workers-0", "a")
    world.is_reading = True
    world.wait(4)
    assert (world.devices("plain-0"), world.devices("workers-0")) == ([], ["eth1"])


def test_jobset_cannot_keep_a_closed_device_by_creating_ever_new_jobs():
    world = Batch(mode="close")
    world.run_job("first-0", "a")
    world.close_for_pending_pod()
    assert "long-running pods" not in world.answers["waiter"].message.lower()
    assert world.run_job("second-0", "a")
    world.finish("first-0", "Succeeded")
    assert not world.run_job("third-0", "a")
    world.finish("second-0", "Succeeded")
    assert world.devices("waiter")


@plain
def test_the_further_completions_of_a_plain_job_join_no_closed_device(owner):
    world = Batch(mode="close")
    world.run_job("first-0", "a", owner)
    world.close_for_pending_pod()
    assert not world.run_job("first-1", "a", owner)
    assert not world.run_job("second-0", "a", owner)
    assert world.asked == ["first"]


@every_mode
@pytest.mark.parametrize("subnet", ["a", "b"])
def test_recreated_jobs_of_a_jobset_get_their_device_back(mode, subnet):
    world = Batch(mode=mode)
    world.run_job("leader-0", "a")
    world.run_job("workers-0", "a")
    world.start("waiter", "w")
    world.wait(62)
    world.delete("leader-0")
    world.delete("workers-0")
    assert not world.run_job("stranger-0", subnet, OTHER)
    world.wait(12)
    assert world.kept_for() == [Ref("JobSet", "default", "train")]
    assert world.run_job("leader-1", subnet) == world.run_job("workers-1", subnet) == ["eth1"]
    assert not world.kept_for()


def test_share_of_a_deleted_jobset_pod_stays_reserved_on_a_device_with_other_holders():
    world = Batch(*nodes("n1", slots="2"))
    world.start("neighbour", "a")
    world.run_job("workers-0", "a")
    assert not world.run_job("plain-0", "a", None)
    world.delete("workers-0")
    world.wait(12)
    assert world.run_job("workers-1", "a") == ["eth1"]


@pytest.mark.parametrize("claim_first", [False, True])
def test_the_device_of_a_failed_pod_is_kept_while_its_job_is_being_read(claim_first):
    world = Batch()
    world.run_job("workers-0", "a")
    world.start("waiter", "w")
    world.is_reading = False
    world.finish("workers-0", "Failed", claim_first)
    world.wait(4)
    world.is_reading = True
    world.wait(12)
    assert world.run_job("leader-0", "b") == ["eth1"]


def test_a_deleted_pod_that_exits_with_0_keeps_its_device_although_the_job_is_gone():
    world = Batch()
    world.run_job("workers-0", "a")
    world.start("waiter", "w")
    world.terminate("workers-0")
    del world.jobs["workers"]
    world.known.note(Answers({}, {}), world.now + 200)  # the Job is forgotten
    world.finish("workers-0", "Succeeded")
    world.end("workers-0")
    world.wait(26)
    assert not world.devices("waiter")
    world.wait(8)
    assert world.devices("waiter")


@pytest.mark.parametrize("owner", [None, TRAIN], ids=["Job", "JobSet"])
@pytest.mark.parametrize("claim_first", [False, True])
def test_succeeded_pod_reserves_no_device_and_its_job_is_not_read(owner, claim_first):
    world = Batch()
    world.run_job("workers-0", "a", owner)
    world.start("waiter", "w")
    world.finish("workers-0", "Succeeded", claim_first)
    world.wait(2)
    assert world.devices("waiter")
    world.terminate("workers-0")
    world.end("workers-0")
    assert not world.asked


@plain
@pytest.mark.parametrize("fails", [False, True])
def test_no_device_is_reserved_for_a_plain_job_after_its_pod_fails_or_is_deleted(owner, fails):
    world = Batch()
    world.run_job("workers-0", "a", owner)
    world.start("waiter", "w")
    world.finish("workers-0", "Failed") if fails else world.delete("workers-0")
    world.wait(2)
    assert world.devices("waiter")
    assert world.asked == ["workers"]


def test_plain_job_does_not_inherit_the_reservation_of_a_jobset_job_of_the_same_name():
    world = Batch()
    world.run_job("workers-0", "a")
    world.delete("workers-0")
    assert not world.run_job("workers-1", "b", None)


@pytest.mark.parametrize("status", [403, 404, 500])
def test_unreadable_job_neither_joins_a_closed_device_nor_reserves_one(status):
    world = Batch(mode="close")
    world.status = status
    world.run_job("workers-0", "a")
    world.close_for_pending_pod()
    assert not world.run_job("driver-0", "a")
    world.delete("workers-0")
    world.wait(2)
    assert world.devices("waiter")
    assert world.asked == ["workers"]


def test_evicted_jobset_pod_reserves_nothing_and_its_siblings_cannot_join_the_device():
    world = Batch(mode="evict")
    world.run_job("workers-0", "a")
    world.start("waiter", "w", 10)
    assert world.evicted == ["workers-0"]
    assert not world.run_job("workers-1", "a")
    world.end("workers-0")
    world.wait(2)
    assert world.devices("waiter")


def test_restarted_operator_reserves_the_device_of_a_terminating_jobset_pod():
    world = Batch()
    world.run_job("workers-0", "a")
    world.start("waiter", "w")
    world.terminate("workers-0")
    world.fail_over()
    world.run()
    world.delete("workers-0")
    world.wait(12)
    assert world.run_job("workers-1", "b") == ["eth1"]


def test_standby_replica_reads_the_job_of_a_failed_pod_while_the_job_exists():
    world = Batch()
    world.run_job("workers-0", "a")
    world.change(("default", "workers-0"), "status", phase="Failed")
    world.known.wanted.clear()  # as the control loop of a standby does
    assert world.read() == [Ref("Job", "default", "workers")]


def test_pending_jobset_pods_are_not_reported_as_a_stalled_rollout():
    world = Batch(mode="close")
    world.run_job("leader-0", "a")
    world.run_job("workers-0", "a")
    world.delete("workers-0")
    assert not world.run_job("workers-1", "b")
    world.wait(40)
    assert world.answers["workers-1"].stall is None
    assert not world.known.rolling
