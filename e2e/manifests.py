"""Reads manifests with libyaml. PyYAML's own parser needs a second for our custom resource definitions."""

from collections.abc import Iterator
from typing import Any

import yaml


def load_all(text: str) -> Iterator[Any]:
    """Yield the same documents as `yaml.safe_load_all`."""
    return yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
