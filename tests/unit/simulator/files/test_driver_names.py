"""Commands name a SharingAffinityDriver whose name is that of no driver."""

import pytest
from harness.builders import objects as o
from harness.cli.commands import Cli


def adopting(name):
    extractors = [{"name": "subnet", "expression": 'parameters.?subnet.orValue("")'}]
    head = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    return {**head, "metadata": {"name": name}, "spec": {"sharingAffinity": extractors}}


def resource(kind, **spec):
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": "one"}, "spec": spec}


DRIVER = "nic.example.com"
POOL = {"name": "all", "generation": 1, "resourceSliceCount": 1}
NIC = {"name": "eth1", "allowMultipleAllocations": True}
SLICE = resource("ResourceSlice", driver=DRIVER, allNodes=True, pool=POOL, devices=[NIC])
CLASS = resource("DeviceClass", selectors=[{"cel": {"expression": f"device.driver == '{DRIVER}'"}}])
CONFIG = {"opaque": {"driver": DRIVER, "parameters": {}}}
TEMPLATE = resource("ResourceClaimTemplate", spec={"devices": {"config": [CONFIG]}})


@pytest.mark.parametrize("command", ["lint", "simulate"])
@pytest.mark.parametrize("other", [SLICE, CLASS, TEMPLATE], ids=lambda raw: raw["kind"])
@pytest.mark.parametrize(
    ("name", "hint"), [("nic.exmaple.com", f'did you mean "{DRIVER}"?'), ("mine", f"(found: {DRIVER})")]
)
def test_a_wrong_name(cli: Cli, command, other, name, hint):
    code, _, err = cli.run(command, "-f", cli.file(adopting(name), other, o.node()))
    assert code == 0
    assert name in err
    assert hint in err


@pytest.mark.parametrize(
    "others", [[], [SLICE], [CLASS], [resource("DeviceClass", selectors=[7], config="")]]
)
def test_no_warning_without_a_sign_of_a_mistake(cli: Cli, others):
    assert "warning" not in cli.run("lint", "-f", cli.file(adopting(DRIVER), *others))[2]
