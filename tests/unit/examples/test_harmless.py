"""An example is harmless in a cluster, or has the line at which kubectl stops.

tests/integration/cli/test_examples_with_kubectl.py shows that kubectl stops there.
"""

import pytest
from harness.builders.example_files import FIRST_LINE, FOLDER, FOR_A_CLUSTER, FOR_SIMULATE, objects

WORKLOADS = ("Pod", "Deployment", "Job", "PodGroup", "PodDisruptionBudget", "ResourceClaimTemplate")
DRIVER = "nic.sharingaffinity.dev"


def is_harmless(raw):
    """Whether an object is a workload for the user's namespace, or concerns only the example driver."""
    metadata, spec = raw["metadata"], raw.get("spec", {})
    if "status" in raw or metadata.keys() & {"uid", "namespace", "ownerReferences"}:
        return False
    match raw["kind"]:
        case "SharingAffinityDriver":
            return metadata["name"] == DRIVER
        case "SharingAffinityNodeGroup":
            return spec["deviceClassNames"] == [f"shared-{DRIVER}"]
        case "DeviceClass":
            is_ours = spec["selectors"] == [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}]
            return is_ours and metadata["name"] != f"shared-{DRIVER}"
        case "PriorityClass":
            return not raw.get("globalDefault")
        case kind:
            return kind in WORKLOADS


@pytest.mark.parametrize("path", FOR_A_CLUSTER, ids=lambda path: path.name)
def test_an_example_that_kubectl_reads_is_harmless(path):
    harmful = [f"{raw['kind']} {raw['metadata']['name']}" for raw in objects(path) if not is_harmless(raw)]
    assert harmful == [], f"begin the file with: {FIRST_LINE}"


@pytest.mark.parametrize("path", FOR_SIMULATE, ids=lambda path: path.name)
def test_only_a_harmful_example_is_closed_to_kubectl(path):
    assert not all(map(is_harmless, objects(path)))


def test_the_index_has_the_files_for_simulate_in_their_own_section():
    section = (FOLDER / "README.md").read_text().partition("## Only for simulate")[2].partition("\n## ")[0]
    assert [path for path in sorted(FOLDER.glob("*.yaml")) if f"]({path.name})" in section] == FOR_SIMULATE


def test_the_manual_shows_the_line():
    assert f"```yaml\n{FIRST_LINE}```" in (FOLDER.parent / "docs/tasks/files.md").read_text()


@pytest.mark.parametrize("command", ["simulate", "lint", "locks", "capacity"])
def test_the_line_changes_no_answer(cli, command):
    text = (FOLDER / "nic-subnet.yaml").read_text()
    answers = []
    for first in (FIRST_LINE, "\n"):
        (file := cli.folder / "example.yaml").write_text(text.replace(FIRST_LINE, first))
        answers.append(cli.run(command, "-f", str(file)))
    assert answers[0] == answers[1]
    assert answers[0][0] == 0
