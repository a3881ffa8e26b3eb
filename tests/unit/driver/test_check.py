"""`affinity-driver check` finds the configs in manifests that a prepare would refuse."""

import pytest
import yaml
from harness.builders import objects as o

from affinity_driver.cli import main
from e2e.product import ROOT

NIC = "nic.sharingaffinity.dev"
CRYPTO = f"--profile={ROOT}/examples/crypto-driver/src/crypto_driver/profile.py"


def config(*requests, **fields):
    return o.config({"apiVersion": f"{NIC}/v1", "kind": "NICConfig", **fields}, requests, NIC)


def claim(*configs, requests=None):
    return o.claim("web", configs=configs, requests=requests)


def device_class(*configs):
    selectors = [o.cel(f"device.driver == '{NIC}'")]
    return {**o.device_class(), "spec": {"selectors": selectors, "config": list(configs)}}


def template(of_claim):
    return {**of_claim, "kind": "ResourceClaimTemplate", "spec": {"spec": of_claim["spec"]}}


@pytest.fixture
def check(tmp_path, capsys, monkeypatch):
    """Runs the command on objects or on a text. Returns its exit code and all that it prints."""
    monkeypatch.setattr("affinity_driver.cli.configure", lambda *_: None)  # logging is global
    monkeypatch.chdir(tmp_path)

    def check(content, *flags):
        (tmp_path / "f.yaml").write_text(content if isinstance(content, str) else yaml.safe_dump_all(content))
        return main(["check", "-f", "f.yaml", *flags]), "".join(capsys.readouterr())

    return check


@pytest.mark.parametrize(
    ("objects", "count"),
    [
        ([claim(config(subnet="a")), o.pod("web")], 1),
        ([device_class(config(subnet="a")), template(claim(config(mtu=9000)))], 2),
        ([device_class(config(mtu=9000))], 1),
        ([device_class(), claim(requests=[o.request(adminAccess=True)])], 2),
        (
            [
                device_class(config(subnet="a")),
                claim(config(), requests=[o.request(), o.request("g", "gpu")]),
            ],
            2,
        ),
    ],
)
def test_valid_configs_pass(check, objects, count):
    assert check(objects) == (0, f"{count} object(s) checked, no problem(s) found\n")


@pytest.mark.parametrize(
    ("objects", "problem"),
    [
        ([claim(config(subnet="a", mtu=7))], "claim for request nic: parameters.mtu: must be 576 to 9216"),
        ([template(claim(config(subnet="a", mut=1500)))], "parameters.mut: unknown field"),
        ([{"kind": "List", "items": [claim(config(subnet=5))]}], "parameters.subnet: must be a string"),
        ([device_class(config(vlan=0))], "DeviceClass shared-nic: parameters.vlan: must be 1 to 4094"),
        ([device_class(config(vlan=0)), claim(config(subnet="a"))], "config of the DeviceClass for request"),
        ([device_class(), claim()], "no config for request nic sets subnet\n"),
        ([claim(config(mtu=9000))], "sets subnet; if DeviceClass shared-nic sets it, add its file"),
        ([claim(config(subnet="a"), config(subnet="b"))], "key subnet two values"),
        (
            [
                claim(
                    config("one", subnet="a"),
                    config("two", mtu=7),
                    requests=[*map(o.request, ["one", "two"])],
                )
            ],
            "for request two: parameters.mtu",
        ),
    ],
)
def test_a_config_that_the_driver_would_refuse_is_named(check, objects, problem):
    code, text = check(objects)
    assert (code, text.startswith("f.yaml:")) == (1, True)
    assert problem in text
    assert text.endswith("1 problem(s) found\n")


def test_a_class_may_lack_a_required_field_but_have_no_wrong_one(check):
    def of_class(**fields):
        parameters = {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", **fields}
        return [device_class(o.config(parameters, driver="crypto.example.com"))]

    assert check(of_class(queues=4), CRYPTO)[0] == 0
    assert "parameters.queues: must be 1 to 16" in check(of_class(queues=99), CRYPTO)[1]


@pytest.mark.parametrize(
    ("content", "error"),
    [
        ("[", "f.yaml:1: not YAML"),
        (
            "{apiVersion: kustomize.config.k8s.io/v1beta1, kind: Kustomization}",
            "pipe `kubectl kustomize DIR`",
        ),
        ("subnet: a", "f.yaml:1: kind is missing"),
        ([{**claim(config()), "spec": {"devices": 5}}], "spec.devices"),
        ([{**claim(config()), "apiVersion": "resource.k8s.io/v1beta1"}], "use resource.k8s.io/v1"),
        ([o.claim("web", "a")], f"no DeviceClass, claim or template for driver {NIC}"),
    ],
)
def test_bad_input_is_no_success(check, content, error):
    code, text = check(content)
    assert code == 2
    assert error in text
