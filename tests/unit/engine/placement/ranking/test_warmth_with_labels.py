"""Beside a key from a config, a key from a pod label makes no device cold."""

import pytest
from harness.builders import objects as o
from harness.engine.warm import Warm

APP = {"name": "app", "podLabel": "app"}


class Adopted(Warm):
    def publish(self, node):
        self.show(o.affinity_driver([o.SUBNET, APP], keepsSetting=True), self.device_slice(node))


@pytest.mark.parametrize("nodes", [1, 3, 150])
def test_pod_with_another_label_value_reuses_the_device_with_its_setting_loaded(nodes):
    w, node = Adopted(nodes, each=3), f"n{nodes - 1:03}"
    devices = {subnet: w.use(subnet, app="online", on=node) for subnet in "AB"}
    for subnet in "BA":
        assert w.use(subnet, app="offline") == devices[subnet]
        assert (w.placed.warm, w.placed.cold) == (1, 0)


def test_pods_with_different_labels_count_towards_the_retention_of_the_same_setting():
    worlds = Adopted(1), Adopted(1)
    for w, apps in zip(worlds, ("xxxxxx", "xyzxyz"), strict=True):
        for app in apps:
            w.use("A", app=app)
        w.use("B")
        w.use("A")
    assert worlds[0].views() == worlds[1].views()


@pytest.mark.parametrize("field", ["lock", "lastSetting"])
def test_a_setting_is_stored_with_its_label_and_restored_for_all_labels(field):
    w = Adopted(3)
    device = w.start("A", app="online", on="n002")
    locked = w.views()
    w.end(device)
    views = locked if field == "lock" else w.views()
    assert views[2]["status"]["devices"][0][field] == {"app": "online", "subnet": "A"}
    w.restart(views)
    assert w.last() == {device: "online,A"}
    assert (w.use("A", app="offline"), w.placed.warm) == (device, 1)
