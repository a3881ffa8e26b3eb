"""kubectl changes nothing with an example that is only for `simulate`, and says why."""

import json
import subprocess

import pytest
from harness.builders.example_files import ALL, FIRST_LINE, FOLDER, FOR_A_CLUSTER, FOR_SIMULATE, objects

pytestmark = pytest.mark.integration

ERRORS = [
    f"error parsing {path}: invalid Yaml document separator: {FIRST_LINE.removeprefix('--- ').strip()}"
    for path in FOR_SIMULATE
]
#: By default, the API server has neither PodGroups nor the KEP's field.
NEED_A_FEATURE = ("gang.yaml", "native-field.yaml")


def kubectl(cluster, *arguments):
    options = (f"--kubeconfig={cluster.kubeconfig}", f"--cache-dir={cluster.folder / 'kubectl'}")
    command = [cluster.kubectl_program, *options, *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.mark.parametrize(
    "verb", ["apply", "apply --server-side", "apply --validate=false", "create", "delete", "replace --force"]
)
def test_kubectl_stops_at_the_first_line(control_plane, namespace, verb):
    # An object that `delete` would find.
    (device_class,) = (one for one in objects(FOLDER / "fpga-bitstream.yaml") if one["kind"] == "DeviceClass")
    control_plane.apply(device_class)
    get = ("get", "deviceclass", device_class["metadata"]["name"], "-o", "json")
    before = control_plane.kubectl(*get)
    try:
        run = kubectl(control_plane, *verb.split(), *(f"--filename={path}" for path in FOR_SIMULATE))
        assert control_plane.kubectl(*get) == before
    finally:
        control_plane.kubectl("delete", "--ignore-not-found", *get[1:3])
    assert (run.returncode, run.stdout) == (1, "")
    assert [line.removeprefix("error: ") for line in run.stderr.splitlines()] == ERRORS


def test_the_whole_folder_gives_only_the_examples_for_a_cluster(control_plane, namespace):
    run = kubectl(control_plane, "apply", "--dry-run=server", "-n", namespace, "-o", "name", "-f", FOLDER)

    applied = {
        (name.partition("/")[0].partition(".")[0], name.partition("/")[2]) for name in run.stdout.split()
    }
    raws = [raw for path in FOR_A_CLUSTER if path.parent == FOLDER for raw in objects(path)]
    assert applied == {(r["kind"].lower(), r["metadata"]["name"]) for r in raws if r["kind"] != "PodGroup"}
    assert [error for error in ERRORS if error not in run.stderr] == []


def test_the_api_server_accepts_the_objects_of_all_examples(control_plane, namespace, tmp_path):
    """People copy from the files for `simulate` too."""
    raws = [raw for path in ALL if path.name not in NEED_A_FEATURE for raw in objects(path)]
    for raw in raws:
        raw["metadata"].pop("namespace", None)
    (file := tmp_path / "all.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": raws})
    )

    run = kubectl(control_plane, "create", "--dry-run=server", "-n", namespace, "-o", "name", "-f", file)

    # Other tests may have installed an object. The API server notices that only after its validation.
    errors = run.stderr.splitlines()
    existing = [line for line in errors if line.startswith("Error from server (AlreadyExists)")]
    assert (errors, len(run.stdout.split())) == (existing, len(raws) - len(existing))
