"""Only old programs pay for the patches of `deprecated`. Each test needs an interpreter of its own."""

import subprocess
import sys
from pathlib import Path

import pytest

EXAMPLE = Path(__file__).parents[2] / "examples/nic-subnet.yaml"
PATCHED = """
import sys
packages = "allocator", "api", "engine", "nodes"
print([name for name in packages if f"sharing_affinity.deprecated.{name}" in sys.modules])
"""
OPERATOR = "import sharing_affinity.kopf_app, sharing_affinity.runtime.replica, sharing_affinity.webhook.app"


def last_line(program):
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()[-1]


@pytest.mark.parametrize(
    "program",
    [
        OPERATOR,
        "import affinity_driver.cli",
        f"from sharing_affinity.cli import main; main(['capacity', '-f', {str(EXAMPLE)!r}])",
    ],
    ids=["operator", "driver", "command"],
)
def test_the_product_runs_without_patches(program):
    assert last_line(program + PATCHED) == "[]"


@pytest.mark.parametrize("before", ["", OPERATOR], ids=["alone", "after the operator"])
@pytest.mark.parametrize(
    "imports",
    [
        "from sharing_affinity.engine import Engine, Gone",
        "from sharing_affinity.engine import *",
        "import sharing_affinity.engine as e; Engine, Gone = e.Engine, e.Gone",
        "from sharing_affinity.engine.core import Engine; from sharing_affinity.engine.types import Gone",
    ],
)
def test_a_program_gets_them_by_any_import(before, imports):
    program = f"{before}\n{imports}\nprint(Engine().observe(Gone('Pod', 'default', 'web', '')).pods)"
    assert last_line(program) == "frozenset()"


@pytest.mark.parametrize("module", ["api.objects", "api.core_objects"])
def test_an_old_module_brings_them_also_for_packages_that_come_later(module):
    name = "ResourceSlice" if module == "api.objects" else "Pod"
    program = f"from sharing_affinity.{module} import {name}\n{OPERATOR}{PATCHED}"
    assert last_line(program) == "['allocator', 'api', 'engine', 'nodes']"
