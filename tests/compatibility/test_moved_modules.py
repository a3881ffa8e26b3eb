"""Modules are importable under the paths that they had in a release."""

import importlib
import subprocess
import sys
import warnings

import pytest

from e2e import revisions
from sharing_affinity.deprecated.paths import MOVED

pytestmark = pytest.mark.usefixtures("old_program")


def load(name):
    return importlib.import_module(f"sharing_affinity.{name}")


@pytest.mark.parametrize("old", MOVED)
def test_old_path_warns_the_importer_and_has_all_that_its_successors_define(old):
    with warnings.catch_warnings(action="ignore"):  # an old package has a warning of its own
        load(old)
    del sys.modules[f"sharing_affinity.{old}"]
    with pytest.warns(DeprecationWarning, match=f"{old} is deprecated") as warned:
        module = __import__(f"sharing_affinity.{old}", fromlist=["*"])
    assert warned[0].filename == __file__
    for successor in map(load, MOVED[old].split()):
        assert successor.__name__ in str(warned[0].message)
        for name, value in vars(successor).items():
            if not name.startswith("_") and getattr(value, "__module__", "") == successor.__name__:
                assert getattr(module, name) is value


def test_path_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        load("engine.never_there")


IMPORTS = """
import collections, importlib, sys, warnings
warnings.simplefilter("ignore")
for name in sys.argv[1:]:
    importlib.import_module(name)
ours = {module for name, module in sys.modules.items() if name.startswith("sharing_affinity")}
files = collections.Counter(module.__file__ for module in ours if module.__spec__.has_location)
print([file for file, times in files.items() if times > 1])
"""


def test_each_path_of_the_last_release_is_imported_and_no_file_is_loaded_twice(tmp_path):
    root = revisions.extract("2948ed99", tmp_path) / "operator"
    files = (path.relative_to(root).with_suffix("") for path in root.glob("sharing_affinity/**/*.py"))
    names = sorted(".".join(path.parts).removesuffix(".__init__") for path in files)
    assert len(names) > 500
    assert subprocess.check_output([sys.executable, "-c", IMPORTS, *names], text=True) == "[]\n"
