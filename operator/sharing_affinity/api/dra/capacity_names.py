"""The two names of a capacity: a driver may leave out its own domain, so ``slots`` is ``DRIVER/slots``.

A driver can change the spelling while claims hold the device. So what is consumed counts under both names, on
every version of Kubernetes.
"""

from collections.abc import Mapping
from functools import lru_cache


@lru_cache(maxsize=1024)
def other_spelling(name: str, driver: str) -> str:
    """Add the domain of the driver, or remove it. A name of another domain has one spelling."""
    domain, slash, bare = name.partition("/")
    if not slash:
        return f"{driver}/{name}"
    return bare if domain == driver else name


def find[T](amounts: Mapping[str, T], name: str, driver: str) -> T | None:
    """The entry of a capacity, in this spelling or else in the other."""
    return amounts[name] if name in amounts else amounts.get(other_spelling(name, driver))
