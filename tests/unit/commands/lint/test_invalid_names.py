"""Only `lint` refuses names. In tests/integration/cli, a real API server judges which ones."""

import pytest
from harness.builders.example_files import FOLDER, objects


@pytest.fixture
def file(cli):
    text = (FOLDER / "rdma-partition-key.yaml").read_text().replace("mlx5-0", "mlx5_0")
    (path := cli.folder / "rdma.yaml").write_text(text)
    return path


def test_lint_names_the_line_and_the_rule(cli, file):
    line = file.read_text().splitlines().index("    - name: mlx5_0") + 1
    assert cli.run("lint", "-f", str(file))[:2] == (
        1,
        f'{file}:{line}: ResourceSlice node-c-devices spec.devices[0].name: "mlx5_0" is no valid name: use '
        'at most 63 lower-case letters, digits and "-", with a letter or digit at each end [schema]\n',
    )


def test_simulate_accepts_the_name_without_a_warning(cli, file):
    raws = [raw for raw in objects(file) if raw["metadata"]["name"] != "d"]
    code, out, err = cli.run("simulate", "--fail-on-pending", "-f", cli.file(*raws))
    assert (code, err) == (0, "")
    assert "node-c/mlx5_0" in out


def test_a_dump_and_a_newer_kubernetes_may_have_other_names(cli, file):
    assert cli.run("lint", "--kubernetes-version=1.99", "-f", str(file))[:2] == (0, "")
    (devices,) = (raw for raw in objects(file) if raw["kind"] == "ResourceSlice")
    devices["metadata"]["uid"] = "1"
    assert "mlx5_0" not in cli.run("lint", "-f", cli.file(devices))[1]


@pytest.mark.parametrize("field", ["name", "namespace"])
def test_an_invalid_name_has_one_finding(cli, field):
    pod = objects(FOLDER / "second-subnet.yaml")[-1]
    pod["metadata"][field] = "Team_A"
    findings = cli.answer("lint", "-f", cli.file(pod), code=1)["findings"]
    assert [one["path"] for one in findings] == [f"metadata.{field}"]
