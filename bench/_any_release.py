"""Runs a player with the checkout in PYTHONPATH: `python -P bench/_any_release.py PLAYER ARGUMENTS`.

Players import today's paths. In an older checkout, such a path leads to the module that moved there.
"""

from __future__ import annotations

import runpy
import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import ModuleType

import sharing_affinity

PACKAGE = "sharing_affinity."
FILES = Path(sharing_affinity.__path__[0])
MOVED = runpy.run_path(str(Path(__file__).parents[1] / "operator/sharing_affinity/deprecated/paths.py"))[
    "MOVED"
]
EARLIER = {
    PACKAGE + new: PACKAGE + old
    for old, new in MOVED.items()
    if (FILES / f"{old.replace('.', '/')}.py").exists()
}


class Earlier:
    """Comes last in ``sys.meta_path``, so it is asked only for what the checkout lacks."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        is_package = any(new.startswith(f"{name}.") for new in EARLIER)
        return ModuleSpec(name, self, is_package=is_package) if is_package or name in EARLIER else None

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        if module.__name__ in EARLIER:
            sys.modules[module.__name__] = import_module(EARLIER[module.__name__])


if __name__ == "__main__":
    sys.meta_path.append(Earlier())
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")
