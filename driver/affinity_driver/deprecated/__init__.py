"""What earlier releases offered: see docs/tasks/upgrade.md. A new driver needs none of it."""

import importlib
import sys

from .names import NAMES

sys.meta_path.append(NAMES)


def restore(module: str) -> None:
    """Give a module its old names, and its classes their old members. Call it in the module's last line."""
    NAMES.serve(module)
    importlib.import_module(f"{__name__}.{module.split('.')[1]}").extend(sys.modules[module])
