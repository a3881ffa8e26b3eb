"""The files of the stories, their page and their tests fit together. tests/e2e/test_stories.py plays them."""

import re

import pytest
import yaml
from harness.builders.example_files import FOLDER, objects
from harness.manual.transcripts import sections

ROOT = FOLDER.parent
PAGE = sections((ROOT / "docs/stories.md").read_text())
STORIES = {"rdma": "An RDMA partition key", "fpga": "An FPGA bitstream", "subnet": "A subnet"}


@pytest.mark.parametrize("story", STORIES)
def test_the_commands_in_a_file_are_those_of_the_page(story):
    commands = re.findall(r"^#   (.*)$", (FOLDER / f"stories/{story}.yaml").read_text(), re.MULTILINE)
    shown = [line.removeprefix("$ ") for line in PAGE[STORIES[story]].splitlines()]
    assert f"kubectl apply -f examples/stories/{story}.yaml" in commands
    assert [command for command in commands if command not in shown] == []


def test_the_config_on_the_page_is_that_of_the_file():
    (shown,) = re.findall(r"```yaml\n(.*?)```", PAGE[STORIES["rdma"]], re.DOTALL)
    (config,) = objects(FOLDER / "stories/rdma.yaml")[0]["spec"]["spec"]["devices"]["config"]
    assert yaml.safe_load(shown)["parameters"] == config["opaque"]["parameters"]


@pytest.mark.parametrize("heading", list(PAGE)[1:-1])
def test_a_section_names_its_code_and_its_test(heading):
    code, test = re.findall(r"^\* (?:Code|Test): (.*)$", PAGE[heading], re.MULTILINE)
    paths = re.findall(r"`(\S+\.py)`", code)
    assert paths
    assert [path for path in paths if not (ROOT / path).exists()] == []
    file, name = test.strip("`").split("::")
    body = (ROOT / file).read_text().partition(f"def {name}(")[2].partition("\ndef ")[0]
    assert f'play("{heading}")' in body
