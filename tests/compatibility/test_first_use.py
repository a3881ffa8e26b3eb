"""Only old programs pay for the patches of `deprecated`. Each program needs a process of its own."""

import subprocess
import sys
from pathlib import Path

import pytest
from harness.plugins import unpatched

from sharing_affinity.engine import Changes, Engine

EXAMPLE = Path(__file__).parents[2] / "examples/nic-subnet.yaml"
PATCHED = """
import sys
packages = "allocator", "api", "engine", "nodes"
print([name for name in packages if f"sharing_affinity.deprecated.{name}" in sys.modules])
"""
OPERATOR = "import sharing_affinity.runtime.app.webhook.app, sharing_affinity.runtime.replica"
WHOLE_DRIVER = """
import importlib, pkgutil, affinity_driver
for module in pkgutil.walk_packages(affinity_driver.__path__, "affinity_driver."):
    importlib.import_module(module.name)
"""
FORKING = """
import os, sys
for program in sys.argv[1:]:
    if not os.fork():
        exec(program)
        sys.stdout.flush()
        os._exit(0)
    assert os.wait()[1] == 0
"""
IMPORTS = [
    "from sharing_affinity.engine import Engine, Gone",
    "from sharing_affinity.engine import *",
    "import sharing_affinity.engine as e; Engine, Gone = e.Engine, e.Gone",
    "from sharing_affinity.engine.core import Engine; from sharing_affinity.engine.types import Gone",
]


def lines(*programs, before=""):
    """The output of the programs. They share the time for ``before``, and nothing else."""
    command = [sys.executable, "-c", before + FORKING, *programs]
    done = subprocess.run(command, cwd=EXAMPLE.parents[1], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


@pytest.mark.parametrize(
    "program",
    [
        OPERATOR,
        "import affinity_driver.cli",
        WHOLE_DRIVER,
        f"from sharing_affinity.cli import main; main(['capacity', '-f', {str(EXAMPLE)!r}])",
        "import bench.engine",
    ],
    ids=["operator", "driver", "whole driver", "command", "benchmark"],
)
def test_the_product_runs_without_patches(program):
    assert lines(program + PATCHED)[-1] == "[]"


@pytest.mark.parametrize("before", ["import kubernetes_cel", OPERATOR], ids=["alone", "after the operator"])
def test_a_program_gets_them_by_any_import(before):
    use = "print(Engine().observe(Gone('Pod', 'default', 'web', '')).pods)"
    found = lines(*(f"{imports}\n{use}" for imports in IMPORTS), before=before)
    assert dict(zip(IMPORTS, found, strict=True)) == dict.fromkeys(IMPORTS, "frozenset()")


@pytest.mark.parametrize("module", ["affinity_driver.mine", "affinity_driver.profiles.mine"])
def test_a_program_in_the_package_of_the_driver_gets_them_too(module):
    """Users add their own modules to a copy of the driver."""
    observe = "print(Engine().observe(Gone('Pod', 'default', 'web', '')).pods == set())"
    programs = [
        *(f"{imports}\n{observe}" for imports in IMPORTS),
        "from sharing_affinity.api import ResourceSlice as S; print(hasattr(S, 'node_selector_json'))",
        "from sharing_affinity.api import parse_slice\nfrom harness.builders.objects import device_slice\n"
        "print(parse_slice(device_slice()).node_selector_json is None)",
    ]
    before = "import sys, affinity_driver.cli; sys.path.append('tests')"
    found = lines(*(f"exec({one!r}, {{'__name__': {module!r}}})" for one in programs), before=before)
    assert found == ["True"] * len(programs)


def test_an_old_module_brings_them_also_for_packages_that_come_later():
    old = "api.objects import ResourceSlice", "api.core_objects import Pod"
    found = lines(*(f"from sharing_affinity.{one}\n{OPERATOR}{PATCHED}" for one in old), before="import kopf")
    assert found == ["['allocator', 'api', 'engine', 'nodes']"] * 2


def test_tests_get_them_only_for_a_block():
    observe = Engine.observe
    assert not hasattr(observe, "__wrapped__")
    for _ in range(2):
        with unpatched.patched():
            assert Engine.observe.__wrapped__ is observe
            assert hasattr(Changes, "pods")
        assert Engine.observe is observe
        assert not hasattr(Changes, "pods")
