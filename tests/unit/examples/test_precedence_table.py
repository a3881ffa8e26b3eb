"""The table of docs/tasks/cel.md on `default` and `configPrecedence` shows the keys of claims."""

import re
from pathlib import Path

import pytest
import yaml
from harness.builders import objects as o

PAGE = (Path(__file__).parents[3] / "docs/tasks/cel.md").read_text()
SECTION = PAGE.split("## Defaults and several configurations")[1].split("\n## ")[0]
ROWS = [row.strip("| ").split(" | ") for row in re.findall(r"^\|.*", SECTION, re.MULTILINE)[2:]]
#: For each row, the modes in the configs of the class and of the claim.
MODES = [([], []), (["vepa"], ["private"]), (["vepa"], [None]), ([], ["vepa", "private"])]


def configs(modes):
    settings = [{"kind": "NICConfig"} | ({"mode": mode} if mode else {}) for mode in modes]
    return [{"opaque": {"driver": o.DRIVER, "parameters": one}} for one in settings]


@pytest.mark.parametrize(("row", "modes"), list(zip(ROWS, MODES, strict=True)), ids=[row[0] for row in ROWS])
def test_row(cli, row, modes):
    both = yaml.safe_load(re.search(r"```yaml\n(.*?)```", SECTION, re.DOTALL)[1])["spec"]
    (extractor,) = both["sharingAffinity"]
    plain = {field: value for field, value in extractor.items() if field != "default"}
    device_class, claim, devices = o.device_class(), o.claim("c", "any"), o.device_slice()
    device_class["spec"]["config"], claim["spec"]["devices"]["config"] = map(configs, modes)
    head = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}

    found = []
    for spec in ({"sharingAffinity": [plain]}, {"sharingAffinity": [extractor]}, both):
        driver = {**head, "metadata": {"name": o.DRIVER}, "spec": spec}
        file = cli.file(driver, o.node(), device_class, devices, claim, o.pod("p", ["c"]))
        locks = [one["lock"] for one in cli.answer("simulate", "-f", file)["devices"] if one["lock"]]
        found.append(f"`{locks[0]['mode']}`" if locks else "the pod waits")

    assert found == row[1:]
