"""The judge of histories with labels finds each broken promise in a record that is written by hand."""

import json

import pytest
from harness.control_plane import labelled
from harness.real_controllers.labels import judge
from harness.real_controllers.moves import PLAN
from harness.real_controllers.record import MADE_WITH
from harness.real_controllers.stories import Story

MIXED, WRONG_LABEL = "keys_never_mix", "allocations_have_the_label_of_their_pod"
WAITS = "no_pod_waits_beside_a_device_with_its_value_and_room"


class Labelled(Story):
    """The subnet of a pod is its label. ``subnets`` has the label that the next allocation stores."""

    def __init__(self):
        super().__init__()
        self.record.slots = 2

    def create(self, name, subnet, **options):
        self.subnets[name] = subnet
        super().create(name, subnet, **options)

    def show(self, kind, body, there=True):
        name = body["metadata"]["name"]
        if kind == "Pod":
            body["metadata"]["labels"].setdefault(labelled.LABEL, self.subnets[name])
            body["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "100m"
        elif kind == "ResourceClaim":
            body["metadata"]["annotations"], body["spec"] = {MADE_WITH: labelled.ALONE}, {"devices": {}}
            parameters = {"labels": {labelled.LABEL: self.subnets[name]}}
            entry = {"opaque": {"driver": "sharingaffinity.dev", "parameters": parameters}}
            if body["status"]:
                body["status"]["allocation"]["devices"]["config"] = [entry]
        super().show(kind, body, there)

    def relabel(self, name, label):
        self.pods[name]["metadata"]["labels"][labelled.LABEL] = label
        self.show("Pod", self.pods[name])

    def broken(self):
        return {promise for promise, _ in judge.breaches(self.record)}


@pytest.mark.parametrize(
    ("label", "stored", "broken"), [("b", "b", set()), ("c", "c", {MIXED}), ("c", "b", {WRONG_LABEL})]
)
def test_a_pod_joins_only_with_the_label_of_the_lock(label, stored, broken):
    story = Labelled()
    story.relabel("db-1", "c")
    story.create("new-1", "b")
    story.relabel("new-1", label)
    story.wait()
    story.subnets["new-1"] = stored
    story.run("new-1", "n3")
    assert story.broken() == broken


def test_a_pod_waits_only_beside_a_device_that_has_another_value_or_is_full_or_closed():
    story = Labelled()
    story.relabel("db-1", "c")
    story.create("new-1", "c")
    assert story.broken() == set()
    story.relabel("new-1", "b")
    assert story.broken() == {WAITS}
    story.create("urgent-1", "d")
    story.condition("urgent-1", PLAN, message=json.dumps({"node": "n3", "devices": [["nic", "n3", "eth1"]]}))
    assert story.broken() == set()
    story.remove("urgent-1")
    assert story.broken() == {WAITS}
    story.create("db-2", "b")
    story.run("db-2", "n3")
    assert story.broken() == set()


@pytest.mark.parametrize(("beats", "broken"), [(judge.JOINS - 1, set()), (judge.JOINS + 99, {WAITS})])
def test_a_long_wait_counts_although_it_has_ended(beats, broken):
    story = Labelled()
    story.create("new-1", "b")
    story.wait(beats)
    story.run("new-1", "n3")
    assert story.broken() == broken
