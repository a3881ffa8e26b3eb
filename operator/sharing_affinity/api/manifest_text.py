"""Writes objects as YAML that kubectl reads back unchanged."""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml


class _Dumper(yaml.SafeDumper):
    """Also quotes the strings that only kubectl reads as other types, such as ``y`` and ``1e3``."""


_Dumper.add_implicit_resolver("!ambiguous", re.compile(r"[yYnN]$|[-+.0-9]"), None)


def manifest_text(objects: Sequence[Mapping[str, Any]]) -> str:
    # Through JSON, as for the API server. So equal parts get no YAML aliases.
    content = json.loads(json.dumps(objects))
    return yaml.dump_all(content, Dumper=_Dumper, sort_keys=False, explicit_start=True, width=110)
