"""The driver's commands, flags and profiles of earlier releases."""

import json
import shutil
from contextlib import closing
from pathlib import Path

import jsonschema
import pytest
import yaml
from compatibility import schemas
from harness.control_plane.operator import SUBNET, eventually
from harness.driver.kubelet import KubeletClient
from harness.driver.nic import allocate, complete, pool_objects

from affinity_driver.cli import main
from sharing_affinity import __version__


@pytest.mark.parametrize("words", [["--help"], ["run", "--help"], ["misspelt"]])
def test_nothing_deprecated_is_offered(words, capsys):
    with pytest.raises(SystemExit):
        main(words)
    text = "".join(capsys.readouterr())
    assert "run" in text
    assert [word for word in ("probe", "sidecar", "--fence ", "'extractors'") if word in text] == []


def test_version(capsys):
    with pytest.raises(SystemExit, match="0"):
        main(["--version"])
    assert capsys.readouterr().out == f"affinity-driver {__version__}\n"


@pytest.mark.parametrize(
    ("command", "code", "successor"),
    [
        ("probe --kubelet-root-dir=absent", 1, "/healthz"),
        ("extractors status --driver=d --kubeconfig=absent", 3, "`sharing-affinity extractors`"),
        ("metadata-sidecar --driver=d --withdraw --kubeconfig=absent", 3, "a SharingAffinityDriver"),
        ("run --fence=taint --node-name=n --kubeconfig=absent", 3, "the taint"),
    ],
)
def test_warning_and_exit_code(command, code, successor, capsys):
    assert main(command.split()) == code
    out, err = capsys.readouterr()
    assert out == ""
    assert f"is deprecated; use {successor}" in err


@pytest.mark.parametrize("release", ["c90b21c", "5305fb6"])
def test_the_profile_of_the_tutorial(release, site, root, run_driver, monkeypatch):
    profile = shutil.copy(Path(__file__).parent / f"programs/crypto_{release}.py.txt", root / "crypto.py")
    node = run_driver(f"--profile={profile}", "--fence=taint")
    probe = ["probe", f"--driver-name={site.driver}", f"--kubelet-root-dir={root}", "--timeout=60"]
    monkeypatch.setenv("POD_UID", "one")
    eventually("the driver to answer", lambda: main(probe) == 0)
    assert main([*probe, "--registered"]) == 1

    with closing(KubeletClient(root / "plugins_registry")) as kubelet:
        kubelet.register()
        eventually("the pool", complete(site.cluster, node, site.driver))
        assert main([*probe, "--registered"]) == 0
        monkeypatch.setenv("POD_UID", "another")
        assert main(probe) == 1

        def prepare(name, **settings):
            config = {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", **settings}
            claim = allocate(
                site.cluster, site.claim(name, config=config), node, "crypto0", driver=site.driver
            )
            (answer,) = kubelet.prepare(claim).values()
            return answer.error

        assert prepare("red", keyRing="red", queues=4) == ""
        assert "in use with another keyRing" in prepare("blue", keyRing="blue")
        assert "parameters.queues" in prepare("many", keyRing="red", queues=17)
    (devices,), (metadata,) = pool_objects(site.cluster, node, site.driver)
    assert [(d["name"], len(d["taints"])) for d in devices["spec"]["devices"]] == [
        ("crypto0", 1),
        ("crypto1", 1),
    ]
    assert [key["name"] for key in metadata["spec"]["sharingAffinity"]] == ["keyRing"]
    (file,) = (root / "cdi").glob("*.json")
    variables = json.loads(file.read_text())["devices"][0]["containerEdits"]["env"]
    assert variables == ["CRYPTO_DEVICE=crypto0", "CRYPTO_KEY_RING=red", "CRYPTO_QUEUES=4"]


@pytest.mark.parametrize(("fence", "count"), [("count", 2), ("none", 1)])
def test_fences_without_a_taint(fence, count, site, run_driver):
    node = run_driver(f"--fence={fence}", "--publish-unregistered")
    eventually("the slices", lambda: all(pool_objects(site.cluster, node, site.driver)))
    (devices,), (metadata,) = pool_objects(site.cluster, node, site.driver)
    assert [device.get("taints") for device in devices["spec"]["devices"]] == [None, None]
    assert [item["spec"]["pool"]["resourceSliceCount"] for item in (devices, metadata)] == [count, 2]


def test_extractors(site, root, run_driver, capsys):
    node = run_driver("--publish-unregistered")
    eventually("the pool", complete(site.cluster, node, site.driver))
    allocate(site.cluster, site.claim("holder"), node, driver=site.driver)
    file = root / "keys.yaml"
    file.write_text(yaml.dump({"sharingAffinity": [SUBNET, {"name": "vlan", "expression": '""'}]}))

    def extractors(*words):
        capsys.readouterr()
        return main(
            ["extractors", *words, "--driver", site.driver, f"--kubeconfig={site.cluster.kubeconfig}"]
        )

    def pool():
        output = json.loads(capsys.readouterr().out)
        jsonschema.validate(output, schemas.closed("extractors"))
        return output["pools"][0]

    assert extractors("plan", f"-f{file}", "-o", "json") == 1
    assert pool()["breaks"]
    assert extractors("plan", f"--extractors={root}/absent") == 2
    assert extractors("status", "--pool=absent") == 2
    assert extractors("apply", f"-f{file}", "--idle-only") == 1
    assert extractors("apply", f"-f{file}", "--force", "--wait", "120.5") == 0
    eventually("the hold", lambda: extractors("hold", "--pool", node) == 0)
    assert extractors("status", "--output=json") == 0
    held = pool()
    assert (held["before"], held["rolledOut"]) == (["subnet", "vlan"], "held")
    assert extractors("plan", "--retire=vlan", "--output=table") == 0
