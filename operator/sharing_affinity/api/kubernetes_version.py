"""The minor version of Kubernetes. Where releases allocate differently, the engine follows this version."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

_VERSION: Final = re.compile(r"v?([0-9]{1,4})\.([0-9]{1,4})(?:\.[0-9]+)?(?:\+|[-+][0-9A-Za-z._+-]+)?")


class KubernetesVersion(NamedTuple):
    """A release without its patch number. Later releases are greater."""

    major: int
    minor: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}"


OLDEST_VERSION: Final = KubernetesVersion(1, 36)
"""The first release with consumable capacity on by default."""
DEFAULT_VERSION: Final = KubernetesVersion(1, 37)
"""The version to follow if there is no server to ask."""
V1_38: Final = KubernetesVersion(1, 38)


def parse_kubernetes_version(text: str) -> KubernetesVersion:
    """Parse a version as people and servers write it. Raises ValueError, also for an unsupported release."""
    match = _VERSION.fullmatch(text.strip())
    if match is None:
        raise ValueError(f"{text!r} is not a Kubernetes version such as 1.38 or v1.37.2")
    version = KubernetesVersion(int(match[1]), int(match[2]))
    if version < OLDEST_VERSION:
        raise ValueError(f"Kubernetes {version} is not supported; {OLDEST_VERSION} or newer is needed")
    return version


def version_of_server(answer: Mapping[str, Any]) -> KubernetesVersion:
    """The version in an answer of ``/version``, or the default if it has no supported one.

    An emulated version does not count. It sets feature gates, and the allocator differs without any gate.
    """
    for text in (str(answer.get("gitVersion")), f"{answer.get('major')}.{answer.get('minor')}"):
        with suppress(ValueError):
            return parse_kubernetes_version(text)
    return DEFAULT_VERSION
