"""The types of decoded JSON objects that no parser has checked."""

from collections.abc import Mapping
from typing import Any

type JSON = dict[str, Any]
type ReadOnlyJSON = Mapping[str, Any]
