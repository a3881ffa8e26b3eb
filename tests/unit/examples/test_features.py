"""The examples of features do what their comments say. The index and the pages follow them."""

import re
import subprocess
from pathlib import Path

import pytest
from harness.manual.transcripts import Command, File, Script, difference, steps

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples"
COMMAND = re.compile(r"^#\s+sharing-affinity (simulate .*)$", re.MULTILINE)

A1, A2, B1 = "node-a/eth1", "node-a/eth2", "node-b/eth1"
#: For each command of an example: the devices of each workload's pods, or a part of the reason why they wait.
RESULTS = {
    "cluster": [{}],
    "second-node": [{"web": [A1, A1, B1]}],
    "deployment": [{"web": [A1] * 3}],
    "second-deployment": [{"db": [A1] * 2, "web": [A2] * 3}],
    "larger-share": [{"video": [A1] * 2, "web": [A2] * 3}],
    "never-set-lock": [{"backup": "claim has NeverSetLock"}, {"backup": [A1], "web": [A1] * 3}],
    "rollout": [{"proxy": [A1] * 4 + [A2] * 4}],
    "router": [{"router": [A1]}],
    "nic-tiers": [{"billing": [A1], "shop": [A1] * 2}],
    "spread": [{"api": [A1, B1]}],
    "gang": [{"training": "needs 3 pods, and only 2"}, {"training": [A1, A2, B1]}],
    "preemption": [{"alarm": f"evicts pods from device {A1}", "cache": [A1, A2]}],
    "repacking": [{"cache": [A1, A2], "db": "locked to other values"}, {"cache": [A2] * 2, "db": [A1] * 2}],
    "lock-limits": [{"db": [A1] * 2, "web": "lock limit"}, {"alarm": "is not accepted"}],
    "share-within": [{"web": [A1] * 3, "shop": [A2]}],
    "preferred-key": [{"green": [A1], "red": [A2]}, {"green": [A1], "red": [A1]}],
    "preferred-node": [{"web": [A1, A1, B1]}],
    "class-default": [{"db": [A1] * 2, "mail": [A1] * 2}],
    "extended-resource": [{"legacy": [A1] * 2, "web": [A1] * 3}],
}


def devices_by_workload(answer):
    found = {}
    for claim in answer["claims"]:
        results = claim["allocation"]["devices"]["results"] if claim["allocation"] else []
        found.setdefault(claim["name"].split("-")[0], []).extend(
            f"{r['pool']}/{r['device']}" for r in results
        )
    return {name: sorted(devices) for name, devices in found.items()}


@pytest.mark.parametrize("name", RESULTS)
def test_an_example_has_the_result_that_it_claims(cli, monkeypatch, name):
    monkeypatch.chdir(ROOT)
    commands = COMMAND.findall((EXAMPLES / f"{name}.yaml").read_text())
    for command, expected in zip(commands, RESULTS[name], strict=True):
        answer = cli.answer(*command.split())
        waiting = {workload: [] for workload, result in expected.items() if isinstance(result, str)}
        assert devices_by_workload(answer) == expected | waiting
        for pod in answer["pods"]:
            assert pod["node"] or expected[pod["name"].split("-")[0]] in pod["message"]


def test_each_example_for_the_cluster_has_a_result():
    others = (path for path in EXAMPLES.glob("*.yaml") if path.stem not in RESULTS)
    assert [path.name for path in others if "examples/cluster.yaml" in path.read_text()] == []


def test_the_index_lists_every_example():
    listed = re.findall(r"\]\(([^#.][^)]*)\)", (EXAMPLES / "README.md").read_text())
    paths = (*EXAMPLES.glob("[!.]*"), *EXAMPLES.glob("stories/*"))
    assert sorted([*listed, "README.md"]) == sorted(str(path.relative_to(EXAMPLES)) for path in paths)


def test_pages_show_examples_as_they_are():
    """A page may leave out the comment above the first `---`."""
    shown = [
        step
        for page in ROOT.glob("docs/tasks/*.md")
        for step in steps(page.read_text())
        if isinstance(step, File) and step.name.startswith("examples/")
    ]
    assert shown
    for file in shown:
        text = (ROOT / file.name).read_text()
        assert file.text in (text, re.sub(r"\A(#.*\n)+---\n", "", text)), file.name


def test_the_page_about_placement_shows_what_the_commands_print(cli, monkeypatch, tmp_path):
    (tmp_path / "examples").symlink_to(EXAMPLES)
    monkeypatch.chdir(tmp_path)
    for step in steps((ROOT / "docs/tasks/placement.md").read_text()):
        match step:
            case Script(text):
                subprocess.run(["sh", "-ec", text], check=True)
            case Command(argv, expected):
                code, printed, warnings = cli.run(*argv[1:])
                assert (code, difference(expected, printed), warnings) == (0, "", "")
