"""`affinity-driver slices` prints what `lint` and `simulate` need, or names the profile's mistake."""

from pathlib import Path

import pytest

from affinity_driver.cli import main
from sharing_affinity.simulator.files.documents import read

EXAMPLES = Path(__file__).parents[4] / "examples"
PROFILE = """\
from affinity_driver.profiles.base import Device
from affinity_driver.profiles.nic import NicProfile

print("loading")

class Own(NicProfile):
    def devices(self):
        print("searching")
        return {}
"""


@pytest.fixture
def slices(tmp_path, capsys, monkeypatch):
    """Runs the command. Returns its exit code, a file with its output, and its errors."""
    monkeypatch.setattr("affinity_driver.cli.configure", lambda *_: None)  # logging is global

    def slices(*flags, devices=None):
        if devices:
            (tmp_path / "own.py").write_text(PROFILE.format(devices))
            flags += (f"--profile={tmp_path}/own.py",)
        code = main(["slices", *flags])
        out, err = capsys.readouterr()
        (tmp_path / "pool.yaml").write_text(out)
        return code, str(tmp_path / "pool.yaml"), err

    return slices


def test_a_workload_is_placed_on_the_printed_pool(slices, cli):
    _, pool, _ = slices(
        "--profile=fpga", "--devices=3", "--slots=2", "--device-class=shared-fpga.sharingaffinity.dev"
    )
    result = cli.answer("simulate", "-f", pool, "-f", str(EXAMPLES / "fpga-deployment.yaml"))
    assert [pod["node"] for pod in result["pods"]].count("example-node") == 3 * 2
    assert [device["lock"] for device in result["devices"]] == [{"bitstream": "ml-v1"}] * 3


@pytest.mark.parametrize(("profile", "keeps"), [("fpga", True), ("nic", None)])
def test_only_the_fpga_keeps_its_setting(slices, profile, keeps):
    _, pool, _ = slices(f"--profile={profile}")
    metadata, *_ = read([pool])
    assert metadata.raw["spec"].get("keepsSetting") is keeps


def test_a_large_pool_for_a_node_of_other_files(slices, cli):
    _, pool, _ = slices("--devices=65", "--pkey", "--node-name=n1", "--driver-name=own.example.com")
    *members, device_class = (document.raw for document in read([pool]))
    assert [one["kind"] for one in members] == ["SharingAffinitySlice", "ResourceSlice", "ResourceSlice"]
    assert {(one["spec"]["driver"], one["spec"]["nodeName"]) for one in members} == {
        ("own.example.com", "n1")
    }
    assert [key["name"] for key in members[0]["spec"]["sharingAffinity"]] == ["pkey", "subnet"]
    assert device_class["metadata"]["name"] == "own.example.com"
    assert cli.answer("lint", "-f", pool)["findings"] == []


def test_strings_stay_strings_and_the_profile_prints_elsewhere(slices):
    names = ["08", "0o7", "1e3", "n", "on", "y"]
    code, pool, err = slices(devices=f"[Device(name, {{}}, {{}}) for name in {names}]")
    assert (code, set(err.split())) == (0, {"loading", "searching"})
    assert sorted(device["name"] for device in read([pool])[1].raw["spec"]["devices"]) == names


def test_a_machine_without_devices_gets_a_warning(slices):
    code, _, err = slices(devices="[]")
    assert code == 0
    assert "finds no devices on this machine" in err


@pytest.mark.parametrize(
    ("devices", "problem"),
    [
        ("1 / 0", "Own.devices() raised ZeroDivisionError"),
        ("['eth1']", "not a Device"),
        ("[Device('Eth_1', {}, {})]", "'Eth_1' is not a DNS label"),
        ("[Device('eth1', {'model': {'string': b'x'}}, {})]", "JSON"),
    ],
)
def test_a_mistake_prints_no_pool(slices, devices, problem):
    code, pool, err = slices(devices=devices)
    assert (code, Path(pool).read_text()) == (2, "")
    assert problem in err.splitlines()[-1]


@pytest.mark.parametrize("command", [["slices"], ["status"], ["doctor", "--node-name=n"]])
@pytest.mark.usefixtures("slices")
def test_a_missing_driver_name_is_bad_input(command, tmp_path, capsys):
    (tmp_path / "own.py").write_text(PROFILE.format("[]") + "    driver = None\n")
    assert main([*command, f"--profile={tmp_path}/own.py"]) == 2
    assert "Own must set driver" in capsys.readouterr().err
