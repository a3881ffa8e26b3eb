"""Lets tests and benchmarks use the classes that the operator runs.

`deprecated.first_use` patches them for any program outside the product. After an import of this module, only
an old name does that.
"""

import sys
from contextlib import contextmanager
from importlib import import_module

from sharing_affinity.deprecated import first_use

_PATCHES = {package: f"sharing_affinity.deprecated.{package}" for package in first_use._HOMES}


class _Everybody:
    def __contains__(self, _asker):
        return True


first_use._NO_PROGRAMS = _Everybody()


def is_patched():
    return first_use._waiting is None or any(module in sys.modules for module in _PATCHES.values())


@contextmanager
def patched():
    """Give the classes their patches for old programs, until the end of the block."""
    for package in _PATCHES:
        import_module(f"sharing_affinity.{package}")
    modules = [module for name, module in sys.modules.items() if name.startswith("sharing_affinity.")]
    classes = {one for module in modules for one in vars(module).values() if isinstance(one, type)}
    before = {one: dict(vars(one)) for one in classes if one.__module__.startswith("sharing_affinity.")}
    first_use.patch()
    try:
        yield
    finally:
        for one, members in before.items():
            for name, member in tuple(vars(one).items()):
                if name not in members:
                    delattr(one, name)
                elif member is not members[name]:
                    setattr(one, name, members[name])
        first_use._waiting = []
        for package, module in _PATCHES.items():
            del sys.modules[module]
            first_use.watch(package)
