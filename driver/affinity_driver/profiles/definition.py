"""Mistakes in the class of a profile: missing names, and missing or misspelt methods."""

import inspect
import re
from difflib import get_close_matches

from affinity_driver.hardware import MockDevices

from .base import Profile, ProfileOptions, ShareProfile

_CDI_CLASS = re.compile(r"[A-Za-z]([A-Za-z0-9_.-]*[A-Za-z0-9])?")


class ProfileError(ValueError):
    """There is no such profile, or it cannot be used; the text says what to do."""


def check_class(kind: type[Profile]) -> None:
    """Raise ProfileError if the class lacks a method or its name, or has a wrong attribute."""
    missing = [
        f"{method}() (is {found}() misspelt?)" if (found := _similar(kind, method, 0.7)) else f"{method}()"
        for method in sorted(kind.__abstractmethods__)
    ]
    if missing:
        raise ProfileError(f"{kind.__name__} must define {', '.join(missing)}")
    name = getattr(kind, "name", None)
    if not isinstance(name, str) or not _CDI_CLASS.fullmatch(name):
        raise ProfileError(
            f'{kind.__name__} must set name to one word, such as name = "crypto"; CDI needs an ASCII letter '
            'first, a letter or digit last, and allows also "-", "_" and "." between them'
        )
    if not isinstance(kind.keeps_setting, bool):
        raise ProfileError(f"{kind.__name__} must set keeps_setting to True or False")


def driver_name(kind: type[Profile], chosen: str | None = None) -> str:
    """The name of the DRA driver: ``chosen``, or the profile's default. Raises ProfileError."""
    name = chosen or getattr(kind, "driver", None)
    if not name or not isinstance(name, str):
        raise ProfileError(f'{kind.__name__} must set driver, such as driver = "{kind.name}.example.com"')
    return name


def create(kind: type[Profile], options: ProfileOptions, hardware: MockDevices) -> Profile:
    """Create the profile. Raises ProfileError, or OSError and RuntimeError, which blame the node."""
    check_class(kind)
    try:
        return kind(options, hardware)
    except OSError, RuntimeError:
        raise
    except Exception as error:
        raise ProfileError(f"{kind.__name__}.__init__() raised {type(error).__name__}: {error}") from error


def sets_up_shares(kind: type[Profile]) -> bool:
    """Whether the author has asked for the methods of ``ShareProfile``.

    Deriving from a mock does not count: its simulated device files would hide the real ones.
    """
    inherited = (base for base in kind.__mro__ if not _is_ours(base))
    return any(ShareProfile in each.__bases__ for each in (kind, *inherited))


def unused_methods(kind: type[Profile]) -> list[str]:
    """Warnings about methods that seem meant for the driver. They may be helpers, so none is an error."""
    own = _own_methods(kind)
    warnings = [
        f"the driver never calls {kind.__name__}.{found}(); did you mean {method}()?"
        for method in ("fault", "report", *sorted(ShareProfile.__abstractmethods__))
        if hasattr(kind, method) and method not in own and (found := _similar(kind, method, 0.8))
    ]
    if "prepare_share" in own and not sets_up_shares(kind):
        warnings.append(f"the driver never calls {kind.__name__}.prepare_share(); derive from ShareProfile")
    return warnings


def _similar(kind: type[Profile], method: str, likeness: float) -> str:
    others = sorted(name for name in _own_methods(kind) if not hasattr(ShareProfile, name))
    return next(iter(get_close_matches(method, others, 1, likeness)), "")


def _own_methods(kind: type[Profile]) -> set[str]:
    members = (member for base in kind.__mro__ if not _is_ours(base) for member in vars(base).items())
    return {name for name, value in members if inspect.isroutine(value) and not name.startswith("_")}


def _is_ours(kind: type) -> bool:
    return kind.__module__.startswith(f"{__package__}.")
