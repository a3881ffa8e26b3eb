"""The tutorial's driver, as authors have copied it from the last release, works with today's library."""

import importlib
import os
import re
import sys
from pathlib import Path

from compatibility import manual
from harness.manual import tutorial


def test_the_copied_project_passes_its_tests_and_is_simulated(last_release, tmp_path):
    project = tutorial.copy(tmp_path, last_release)
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
        "PYTHONPATH": str(project / "src"),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }
    commands = list(tutorial.commands("Test the driver", "Build the image", last_release))
    assert commands[0][0] == "pytest -q"
    for command in commands:
        tutorial.run(project, environment, *command)


def test_each_python_name_that_the_manual_calls_public_exists():
    table = manual.PAGE.read_text().split("### Python modules")[1].split("\n#")[0]
    public = [
        (module, name)
        for modules, names in re.findall(r"(?m)^\| (`.*`) \| (`.*`) \|$", table)
        for module in re.findall(r"`(\S+)`", modules)
        for name in re.findall(r"`(\w+)`", names)
    ]
    assert ("sharing_affinity.api", "expression_for") in public
    assert [
        (module, name) for module, name in public if not hasattr(importlib.import_module(module), name)
    ] == []
