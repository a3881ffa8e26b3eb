"""What to write instead of extractors whose estimated cost is over the budget.

CEL knows the largest size of a field of the config, but loses it in ``orValue()``. A function that reads the
result, such as ``string()``, then has no bound. A condition with ``hasValue()`` gives the same value and
keeps the size. The advice is that rewrite, made on the text.
"""

from __future__ import annotations

import json
import re
from typing import Final

from sharing_affinity.api.sharing.config_fields import plain_field

_MAX_SHOWN: Final = 300
"""Characters of a rewritten expression that a message repeats."""
_NO_BOUND: Final = 2**60
"""An unknown size counts as 2**64, and reading a text costs a tenth of its size."""
_MANUAL: Final = "docs/tasks/cel.md says what to write instead"
_EXAMPLE: Final = 'parameters.?vlan.hasValue() ? string(parameters.vlan) : ""'
_OWN_DEFAULT: Final = 'a value for a missing field overrides the DeviceClass, so prefer "" and a `default`; '
_OR_VALUE: Final = re.compile(
    r"""(?P<before>\bstring\(\s*|\+\s*)?
    (?<![\w.?])(?P<field>[A-Za-z_]\w*(?:\.\??\w+|\[\d+\])+)
    \s*\.orValue\(\s*(?P<otherwise>[-\w.]+|"[^"\\]*"|'[^'\\]*')\s*\)
    (?=\s*(?P<after>[.+)]?))""",
    re.VERBOSE,
)
_OPTIONAL: Final = re.compile(r"\.(orValue|value|optMap)\(")


def estimated_cost(estimate: int) -> str:
    """State an estimate, as a clause of a message."""
    return "the estimated cost " + ("has no bound" if estimate >= _NO_BOUND else f"is {estimate}")


def quoted(expression: str) -> str:
    """Quote an expression for YAML, which reads the colon of a bare condition as a mapping."""
    one_line = re.sub(r"\s*\n\s*", " ", expression.strip())
    return json.dumps(one_line, ensure_ascii=False) if "'" in one_line else f"'{one_line}'"


def field_advice(field: str) -> str:
    """Advise a ``field`` in place of an expression. YAML would read some bare names as booleans or null."""
    is_word = field.lower() in ("y", "n", "yes", "no", "on", "off", "true", "false", "null")
    return f"replace the expression with `field: {json.dumps(field) if is_word else field}`"


def cost_advice(*expressions: str, declared: bool = False) -> str:
    """Say how to lower the cost of these expressions, as the last clause of a message.

    ``declared``: they are those of a SharingAffinityDriver, which can name a ``field``.
    """
    for expression in expressions:
        rewritten = _OR_VALUE.sub(_as_condition, expression)
        if rewritten != expression and declared and (field := plain_field(expression)):
            return f"the result of orValue() has no known size, so {field_advice(field)}"
        if rewritten != expression and len(rewritten) <= _MAX_SHOWN:
            has_default = any(one["otherwise"].strip("'\"") for one in _OR_VALUE.finditer(expression))
            caution = _OWN_DEFAULT if has_default else ""
            return f"{caution}the result of orValue() has no known size, so write: {quoted(rewritten)}"
    if any(map(_OPTIONAL.search, expressions)):
        return f"{_MANUAL}; read an optional field as in {quoted(_EXAMPLE)}"
    return _MANUAL


def _as_condition(found: re.Match[str]) -> str:
    """Rewrite one ``orValue()`` if a function or an operator reads its result."""
    before, after, field = found["before"] or "", found["after"], found["field"]
    if "?" not in field or not (before or after in (".", "+")):
        return found[0]
    condition = f"{field}.hasValue() ? {field.replace('?', '')} : {found['otherwise']}"
    is_whole_argument = before.startswith("string") and after == ")"
    return before + (condition if is_whole_argument else f"({condition})")
