"""A closed device takes the pods that its holders may need in order to end."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.engine.preempting import Preempting

from sharing_affinity.engine.workloads.objects import Answers

every_mode = pytest.mark.parametrize("mode", ["jobs", "close"])


class Training(Preempting):
    """Jobs are read on demand, as in the operator. A pod's controller is the first word of its name."""

    def __init__(self, mode="jobs", *devices, kind="Job", slots="4", may_read=True, **job):
        shares = o.device_slice([o.device(name, slots) for name in devices or ["gpu0"]])
        super().__init__(mode, *o.equipped("node-a", "gpu0"), shares)
        self.show({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": o.meta("high")})
        self.engine.state.workload_objects.on_demand = True
        self.kind, self.job, self.may_read = kind, {"completions": 2, "parallelism": 2} | job, may_read

    def turn(self, obey=True):
        if found := super().turn(obey):
            return found
        known = self.engine.state.workload_objects
        refs = known.most_wanted(100)
        jobs = {
            ref: workload("Job", "", "nic", **self.job) | {"metadata": o.meta(ref.name, "default")}
            for ref in refs
        }
        if refs:
            known.note(
                Answers(jobs, {}) if self.may_read else Answers({}, dict.fromkeys(refs, 403)), self.now
            )
        return refs

    def work(self, name, **spec):
        self.start(name, "a", owner=f"{self.kind}/{name.partition('-')[0]}", restartPolicy="Never", **spec)
        self.wait(2)
        return self.devices(name)

    def close(self, **spec):
        assert not self.start("important", "b", 10, **spec)
        self.wait(120)
        assert set(self.closed().values()) == {"important"}


def after_a_failure(*arguments, **options):
    world = Training(*arguments, **options)
    assert world.work("train-0") == world.work("train-1") == ["gpu0"]
    world.close()
    world.end("train-1")
    return world


@every_mode
@pytest.mark.parametrize("kind", ["Job", "PyTorchJob"])
def test_each_replacement_joins_the_other_worker_and_the_important_pod_follows(mode, kind):
    world = after_a_failure(mode, kind=kind)
    assert not world.work("other-0")
    assert world.work("train-2") == ["gpu0"]
    world.end("train-0")
    assert world.work("train-3") == ["gpu0"]
    world.end("train-2")
    world.end("train-3")
    world.wait(12)
    assert (world.devices("important"), world.devices("other-0")) == (["gpu0"], [])


def test_job_that_runs_its_pods_one_after_another_leaves_the_device():
    world = after_a_failure(completions=100)
    assert not world.work("train-2")
    world.end("train-0")
    world.wait(12)
    assert world.devices("important") == ["gpu0"]


def test_replacement_joins_if_its_job_cannot_be_read():
    world = after_a_failure(completions=100, may_read=False)
    assert world.work("train-2") == ["gpu0"]


def test_job_does_not_return_once_all_its_workers_have_left():
    world = Training()
    assert world.work("train-0") == world.work("other-0") == ["gpu0"]
    world.close()
    world.end("train-0")
    assert not world.work("train-1")


def with_a_worker_on_another_device():
    world = Training("jobs", "gpu0", "gpu1", slots="2")
    assert world.work("other-0") == world.work("train-0") == ["gpu0"]
    assert world.work("train-1") == ["gpu1"]
    assert world.start("server", "a") == ["gpu1"]
    world.close()
    world.end("train-0")
    return world


def test_replacement_returns_to_a_closed_device_while_the_other_worker_runs_elsewhere():
    assert with_a_worker_on_another_device().work("train-2") == ["gpu0"]


def test_job_that_begins_after_the_closing_gets_no_worker_on_the_closed_device():
    world = with_a_worker_on_another_device()
    world.end("train-1")
    assert world.work("late-0") + world.work("late-1") == ["gpu1"]


def test_worker_that_waited_before_the_closing_gets_the_next_free_share():
    world = Training(slots="2")
    assert world.work("short-0") == ["gpu0"]
    world.show(o.node(unschedulable=True))
    assert not world.work("train-0") + world.work("other-0") + world.work("train-1")
    world.show(o.node())
    world.wait(12)
    assert world.devices("train-0") == ["gpu0"]
    world.close()
    world.end("short-0")
    world.wait(12)
    assert (world.devices("train-1"), world.devices("other-0")) == (["gpu0"], [])


def test_replacement_returns_to_an_empty_device_while_the_other_closed_one_has_its_worker():
    world = Training("jobs", "gpu0", "gpu1", slots="1")
    assert world.work("train-0") + world.work("train-1") == ["gpu0", "gpu1"]
    world.close(claim={"requests": [o.request(count=2)]})
    world.end("train-1")
    assert world.work("train-2") == ["gpu1"]
