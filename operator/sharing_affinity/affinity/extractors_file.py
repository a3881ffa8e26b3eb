"""Extractors in a file that an administrator writes.

    sharingAffinity:
      - name: subnet
        apiGroup: networking.example.com
        kind: NICConfig
        expression: parameters.subnetID

The rules are those of a SharingAffinityDriver. So an entry can also have ``field``, ``podLabel``, ``default``
and ``preferred``, and ``configPrecedence`` can stand beside the list. Every mistake is reported with its
line.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import yaml

from sharing_affinity.affinity.cost_advice import cost_advice, estimated_cost
from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.api import Extractor, names
from sharing_affinity.api.extractors import (
    ANY,
    DEFAULT,
    LAST,
    NO_EXPRESSION,
    POD_LABEL,
    PRECEDENCE,
    PREFERRED,
    FieldExtractor,
    LabelExtractor,
    check_label,
    expression_for,
    extractor_problems,
)

FIELD = "sharingAffinity"


class FileError(Exception):
    """The file cannot be used; one line per mistake, ``file:line: problem``."""


def parse(text: str, file: str = "-") -> tuple[Extractor, ...]:
    """The extractors in ``text``, sorted by name. ``file`` is its name in messages. Raises FileError."""
    try:
        root = yaml.compose(text, Loader=yaml.SafeLoader)
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise FileError(f"{file}:{line}: not YAML: {error.problem or error.context}") from error
    except yaml.YAMLError as error:
        raise FileError(f"{file}:1: not YAML: {error}") from error
    found: dict[int, Extractor] = {}
    problems = [*_entries(root, found), *_extractor_problems(found)]
    if problems:
        raise FileError("\n".join(f"{file}:{line}: {problem}" for line, problem in sorted(problems)))
    return tuple(sorted(found.values(), key=lambda extractor: extractor.name))


def _entries(root: Any, found: dict[int, Extractor]) -> Iterator[tuple[int, str]]:
    """Collect the entries by line, and yield what is not as in the example above."""
    fields = _fields(root)
    entries = fields.get(FIELD)
    precedence = fields.pop(PRECEDENCE, None)
    if precedence is not None and precedence.value != LAST:
        yield _line(precedence), f"{PRECEDENCE}: must be {LAST}"
    optional = ("apiGroup", "kind", DEFAULT, PREFERRED)
    if fields.keys() != {FIELD} or not isinstance(entries, yaml.SequenceNode) or not entries.value:
        yield _line(root), f"the file needs one field, {FIELD}: a list of name and expression"
        return
    for entry in entries.value:
        fields = _fields(entry)
        source = next((one for one in ("field", POD_LABEL) if one in fields), "expression")
        if fields.keys() - set(optional) != {"name", source}:
            needed = "a name, and one of field, expression and podLabel"
            yield _line(entry), f"an entry needs {needed}, and can have {', '.join(optional)}"
        elif (preferred := fields.pop(PREFERRED, None)) is not None and _flag(preferred) is None:
            yield _line(preferred), f"{PREFERRED}: must be true or false"
        elif wrong := [name for name, value in fields.items() if value.tag != "tag:yaml.org,2002:str"]:
            yield _line(fields[wrong[0]]), f"{wrong[0]}: must be a string; put it in quotes"
        else:
            texts = {field: value.value for field, value in fields.items()}
            group, kind = texts.get("apiGroup", ANY), texts.get("kind", ANY)
            rules = texts.get(DEFAULT, ""), precedence is not None, bool(_flag(preferred))
            name, text = texts["name"], texts[source]
            try:
                if source == POD_LABEL:
                    check_label(text, has_type="apiGroup" in texts or "kind" in texts)
                    found[_line(entry)] = LabelExtractor(name, NO_EXPRESSION, ANY, ANY, *rules, text)
                elif source == "field":
                    found[_line(entry)] = FieldExtractor(
                        name, expression_for(text), group, kind, *rules, text
                    )
                else:
                    found[_line(entry)] = Extractor(name, text, group, kind, *rules)
            except ValueError as error:
                yield _line(fields[source]), f"{source}: {error}"


def _extractor_problems(found: dict[int, Extractor]) -> Iterator[tuple[int, str]]:
    evaluator = CelEvaluator()
    first: dict[str, int] = {}
    total = 0
    for line, extractor in found.items():
        if first.setdefault(extractor.name, line) != line:
            yield line, f"{extractor.name}: already declared in line {first[extractor.name]}"
        if problems := extractor_problems([extractor]):
            yield line, problems[0]
        elif problem := evaluator.problem(extractor.expression):
            yield line, f"{extractor.name}: {problem.splitlines()[0]}"
        else:
            total += evaluator.estimate(extractor.expression) or 0
            if total > names.POOL_COST_BUDGET:
                yield (
                    line,
                    f"{extractor.name}: for the extractors up to here, {estimated_cost(total)}, over "
                    f"the budget of {names.POOL_COST_BUDGET}; {cost_advice(extractor.expression)}",
                )
                return


def _fields(node: Any) -> dict[str, yaml.Node]:
    """The fields of a mapping; empty for anything else, and for duplicate fields."""
    if not isinstance(node, yaml.MappingNode):
        return {}
    fields = {str(key.value): value for key, value in node.value}
    return fields if len(fields) == len(node.value) else {}


def _flag(node: Any) -> bool | None:
    """The value of a boolean; None for anything else."""
    if not isinstance(node, yaml.ScalarNode) or node.tag != "tag:yaml.org,2002:bool":
        return None
    return yaml.SafeLoader.bool_values.get(node.value.lower())


def _line(node: Any) -> int:
    return int(node.start_mark.line) + 1 if node is not None else 1
