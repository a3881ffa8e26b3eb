"""The unit tests on the Python of the images, which is newer than the oldest supported one."""

import subprocess
from pathlib import Path

from harness.machines import image_python

ROOT = Path(__file__).parents[2]


def test_unit_tests_pass_on_the_python_of_the_images():
    version, python = image_python.version(), image_python.environment()
    assert subprocess.check_output([python, "--version"], text=True).startswith(f"Python {version}.")
    unit = "not (long or faults or e2e or differential or integration)"
    command = [python, "-m", "pytest", "-q", "--tb=short", "-n", "logical", "--dist=loadfile", "-m", unit]
    assert subprocess.run(command, cwd=ROOT, timeout=3600).returncode == 0
