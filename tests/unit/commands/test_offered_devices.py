"""A device that ordinary claims cannot get is no clean device, in any report or limit."""

import pytest
from harness.builders import apps
from harness.builders import objects as o
from harness.builders.running import LABEL, TIER, dump, find, with_admin_devices

from sharing_affinity.checks.snapshot import load
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.lock_table import driver_statuses

BARE = {"name": "vf", "attributes": {"type": {"string": "vf"}}}
OF_VFS = o.device_class("vf", selectors=[o.cel(f"device.attributes['{o.DRIVER}'].type == 'vf'")])


def cluster():
    return dump("AA", "B", policy="Spread", keys=[TIER])


def clean(cli, objects):
    (driver,) = cli.answer("capacity", "-f", cli.file(*objects))["drivers"]
    return driver["devices"]["clean"]


@pytest.mark.parametrize("with_class", [True, False])
def test_reports_leave_out_a_device_for_admin_access(cli, with_class):
    plain = cli.file(*cluster(), name="plain.yaml")
    file = cli.file(*with_admin_devices(cluster(), with_class=with_class))
    assert cli.answer("capacity", "-f", file) == cli.answer("capacity", "-f", plain)
    for command in ("locks", "simulate"):
        cli.answer(command, "-f", file)
        (row,) = (line for line in cli.run(command, "-f", file)[1].splitlines() if " admin " in line)
        assert "NotOffered" in row
    assert cli.run("locks", "-f", file)[1].endswith("\n2 devices: 0 clean, 1 shared.\n")


def test_device_with_capacity_counts_only_if_a_class_selects_it(cli):
    objects = with_admin_devices(dump("A", "", ""))
    assert clean(cli, objects) == 2
    find(objects, "ResourceSlice", "n0-dev")["spec"]["devices"][2]["attributes"]["type"]["string"] = "other"
    assert clean(cli, objects) == 1


@pytest.mark.parametrize("names", [["vf0", "vf1"], ["vf0"]], ids=["several", "in a class with others"])
def test_devices_without_capacity_count_beside_shareable_ones(cli, names):
    objects = with_admin_devices(cluster()) if names[1:] else cluster()
    find(objects, "ResourceSlice", "n0-dev")["spec"]["devices"] += (BARE | {"name": name} for name in names)
    assert clean(cli, [*objects, OF_VFS]) == len(names)


def test_only_device_of_a_pool_counts_without_capacity(cli):
    objects = [*cluster(), o.node(), o.device_slice([BARE]), OF_VFS]
    find(objects, "DeviceClass", o.CLASS)["spec"]["selectors"] = [o.cel("device.allowMultipleAllocations")]
    assert clean(cli, objects) == 1


def test_all_devices_count_if_no_class_is_known(cli):
    objects = [raw for raw in with_admin_devices(dump("", "")) if raw["kind"] != "DeviceClass"]
    assert clean(cli, objects) == 3


@pytest.mark.parametrize("limit", ["25%", "100%"], ids=["maxExtraDevices", "the last tenth"])
def test_devices_for_admin_access_do_not_let_pods_spread_further(cli, limit):
    def locked(objects):
        find(objects, "SharingAffinityDriver", o.DRIVER)["spec"]["maxExtraDevices"] = limit
        chat = apps.workload("Deployment", "chat", "gpu", replicas=8)
        chat["spec"]["template"]["metadata"]["labels"][LABEL] = "online"
        devices = cli.answer("simulate", "-f", cli.file(*objects, chat))["devices"]
        return sum(device["state"] == "Locked" for device in devices)

    def idle():
        return dump(*[""] * 8, per_node=1, policy="Spread", keys=[TIER])

    assert locked(with_admin_devices(idle())) == locked(idle()) < 8


def test_status_of_the_driver_leaves_out_a_device_for_admin_access():
    engine, _ = load(with_admin_devices(cluster()), Options(fence_settle=0.0))
    assert [status.devices for status in driver_statuses(engine.state, 0.0)] == [2]
