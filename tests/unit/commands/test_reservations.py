"""Reservations in `locks` and `explain`."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.rollout_dumps import Dump

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.commands.explain.workload_pods import Subject
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline

WEB = {"for": {"kind": "Deployment", "namespace": "default", "name": "w"}}
WEB["reason"] = "Deployment default/w is restarting"


def restarting(cli, replicas=1):
    """The only pod of a Deployment is ending, and a pod with another subnet waits."""
    dump = Dump(cli, "Deployment", "n1/eth0").run("n1/eth0")
    (pod,) = (raw for raw in dump.objects if raw["kind"] == "Pod")
    pod["metadata"]["deletionTimestamp"] = o.EPOCH
    stored = workload("Deployment", "w", "a", replicas=replicas) | {"metadata": o.meta("w", "default")}
    return dump.file(stored, o.claim("waiter", "B"), o.pod("waiter"))


@pytest.mark.parametrize("replicas", [0, 1])
def test_locks_shows_a_device_as_reserved_for_a_restarting_workload(cli, replicas):
    file = restarting(cli, replicas)
    (device,) = cli.answer("locks", "-f", file)["pools"][0]["devices"]
    assert device.get("reservations") == ([WEB] if replicas else None)
    assert (f"n1/eth0: reserved: {WEB['reason']}" in cli.run("locks", "-f", file)[1]) == bool(replicas)
    assert ("Locked,Reserved" in cli.run("locks", "-f", file)[1]) == bool(replicas)


def test_explain_of_the_workload_says_that_its_old_pods_are_ending(cli):
    dump = Dump(cli, "Deployment", "n1/eth0").run("n1/eth0")
    (pod,) = (raw for raw in dump.objects if raw["kind"] == "Pod")
    pod["metadata"]["deletionTimestamp"] = o.EPOCH
    simulation = offline.load([dump.file()], Options())
    web = Ref("Deployment", "default", "w")
    lack = Subject(web, {web: workload("Deployment", "w", "a")}).lack(simulation, 0)
    assert lack.message == "it has no new pods yet, and 1 old pod(s) are still ending"
