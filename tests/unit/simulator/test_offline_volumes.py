"""``simulate`` on files with volumes, which lack what the API server and the controllers add."""

import json

import pytest
import yaml
from harness.builders import objects as o
from harness.builders import volumes as v

from sharing_affinity.cli import main

ON_B = v.volume("pv", {v.HOST: "node-b"})


@pytest.fixture
def simulate(tmp_path, capsys):
    def run(volumes, *objects, pods="p"):
        cluster = [o.device_class(), *o.equipped("node-a"), *o.equipped("node-b"), *objects]
        cluster += [raw for name in pods for raw in (o.claim(name, "A"), o.pod(name, volumes=volumes))]
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(cluster))
        code = main(["simulate", "-f", str(tmp_path / "all.yaml"), "-o", "json"])
        out, err = capsys.readouterr()
        return err if code else [pod["node"] or pod["message"] for pod in json.loads(out)["pods"]]

    return run


def manifest(raw):
    return {**raw, "metadata": {"name": raw["metadata"]["name"]}, "status": None}


@pytest.mark.parametrize(
    "objects",
    [
        [v.claim("data")],
        [v.claim("data", "pv")],
        [manifest(v.claim("data", storage_class=None))],
        [manifest(v.claim("data")), v.storage_class("local", v.CSI, "Immediate")],
    ],
)
def test_storage_that_files_do_not_describe_changes_nothing(simulate, objects):
    assert simulate(v.mounts("data"), *objects) == simulate([])


def test_a_claim_that_names_its_volume_is_bound(simulate):
    assert simulate(v.mounts("data"), manifest(v.claim("data", "pv")), manifest(ON_B)) == ["node-b"]


def test_a_missing_claim_is_named(simulate):
    assert "PersistentVolumeClaim data does not exist" in simulate(v.mounts("data"))[0]


def test_ephemeral_volumes_get_claims_of_the_default_class(simulate):
    default = v.storage_class()
    default["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    first, second = simulate([v.ephemeral("tmp", storage_class=None)], default, manifest(ON_B), pods="pq")
    assert first == "node-b"
    assert "2 node(s) didn't find available persistent volumes" in second


def test_a_claim_of_the_files_is_not_replaced(simulate):
    assert "p-tmp was not created for this pod" in simulate([v.ephemeral("tmp")], v.claim("p-tmp"))[0]


def test_bad_fields_are_named(simulate):
    assert "volumeClaimTemplate.spec.resources.requests.storage" in simulate([v.ephemeral("tmp", size="x")])
    assert "not Immediate or WaitForFirstConsumer" in simulate([], v.storage_class(mode="Wait"))
