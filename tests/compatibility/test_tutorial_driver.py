"""The tutorial's driver, as authors have copied it from the last release, works with today's library."""

import os
import sys
from pathlib import Path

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
