"""Advises on words that YAML reads as a number or a boolean where a string is needed.

Quotes alone are right for a label, because a pod has to quote its value too. They are wrong for a value that
is compared with a config: there, ``0x7fff`` without quotes is 32767, and ``off`` is false.
"""

import json
import math
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

from kubernetes_cel import Environment, from_json, types
from kubernetes_cel.libraries import ADMISSION
from sharing_affinity.api import BadObject, Extractor, names, parse_affinity_driver
from sharing_affinity.api.extractors import POD_LABEL, LabelExtractor
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.parsing.raw_objects import values_at
from sharing_affinity.api.sharing.bounds import ACCEPTED_VALUES
from sharing_affinity.api.sharing.config_fields import fields_of
from sharing_affinity.checks.claims import CONFIGS
from sharing_affinity.simulator.api_server import rules
from sharing_affinity.simulator.files import scalars
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.files.request_keys import has_extractors, parse_extractors

_NOT_A_STRING: Final = re.compile(r"is a (number|boolean), not a string|must be of type string")
_KEY_VALUE: Final = re.compile(r"spec\.(?:sharingAffinity\[(\d+)\]\.default|acceptedValues\.(.*)\[\d+\])")


def advised(document: Document, path: str, problem: str) -> str:
    """Add the string to write, if the problem is a number or a boolean in its place."""
    word = document.spelling(path) if _NOT_A_STRING.fullmatch(problem) else ""
    if not word:
        return problem
    if not _is_compared_with_configs(document, path) or (text := _as_key(word)) == word:
        return f'{problem}; write "{word}"'
    return (
        f'{problem}; write "{text}", which a claim means by {word}, or "{word}" if claims have it in quotes'
    )


def _is_compared_with_configs(document: Document, path: str) -> bool:
    if document.raw["kind"] != names.DRIVER_KIND or not (found := _KEY_VALUE.fullmatch(path)):
        return False
    entries = list(values_at(document.raw, "spec.sharingAffinity", dict))
    own = (one for i, one in enumerate(entries) if found[1] == str(i) or found[2] == one.get("name", ""))
    return not any(entry.get(POD_LABEL) for entry in own)


def _as_key(word: str) -> str:
    """Return the value of a key for a word without quotes in a config."""
    value = scalars.plain(word)
    if not isinstance(value, int | float) or not math.isfinite(value):
        return word
    if isinstance(number := scalars.as_value(value), float):
        program = Environment({"value": types.dyn}, ADMISSION).compile("string(value)")
        return str(program.run({"value": from_json(number)}).value)
    return json.dumps(number)


def unmatched_values(documents: Collection[Document]) -> Iterator[tuple[Document, str, str]]:
    """Find defaults and accepted values that look like those of claims or pods, but never equal them."""
    for document in (one for one in documents if one.origin and one.raw["kind"] == names.DRIVER_KIND):
        with suppress(BadObject):  # the caller reports it
            yield from ((document, *found) for found in _unmatched(document, documents))


def _unmatched(document: Document, documents: Collection[Document]) -> Iterator[tuple[str, str]]:
    declared = parse_affinity_driver(document.raw)
    driver = declared.meta.name
    for index, key in enumerate(declared.extractors):
        for _, problem in _unlike_claims([key.default], _values(key, driver, documents)):
            yield f"spec.sharingAffinity[{index}].default", problem
    if declared.accepted_values is None:
        return
    owners = (parse_extractors(one.raw) for one in documents if has_extractors(one.raw))
    keys = {key.name: key for owner in owners if owner.driver == driver for key in owner.extractors}
    for key in (keys[name] for name in declared.accepted_values.by_key if name in keys):
        words = document.raw["spec"][ACCEPTED_VALUES][key.name]
        if isinstance(key, LabelExtractor):
            found = _unlike_labels(words, key.default)
        else:
            found = _unlike_claims(words, _values(key, driver, documents))
        yield from ((f"spec.{ACCEPTED_VALUES}.{key.name}[{index}]", problem) for index, problem in found)


def _unlike_labels(words: Sequence[str], default: str) -> Iterator[tuple[int, str]]:
    for index, word in enumerate(words):
        if word != default and not rules.LABEL_VALUE.fits(word):
            yield index, f'no pod can have "{shorten(word)}": it is no valid {rules.LABEL_VALUE.noun}'


def _unlike_claims(words: Sequence[str], values: Iterable[Any]) -> Iterator[tuple[int, str]]:
    """Find the words that claims write without quotes, and that then become another text."""
    texts = {word: _as_key(word) for word in words}
    if not (odd := [(index, word) for index, word in enumerate(words) if texts[word] not in texts]):
        return
    given = list(values)
    unquoted = {isinstance(value, bool) for value in given if not isinstance(value, str)}
    for index, word in odd:
        if word not in given and (texts[word] in ("true", "false")) in unquoted:
            problem = f'"{word}" never equals the unquoted {word} of a claim, which is {texts[word]}'
            yield index, f'{problem}; write "{texts[word]}"'


def _values(key: Extractor, driver: str, documents: Collection[Document]) -> Iterator[Any]:
    """Yield the scalars in the fields of configs that a key reads."""
    paths = [".".join(field.path) for field in fields_of(key.expression)]
    for raw in (one.raw for one in documents if one.raw["kind"] in CONFIGS):
        for opaque in values_at(raw, f"{CONFIGS[raw['kind']]}.opaque", dict):
            parameters = opaque.get("parameters")
            if opaque.get("driver") == driver and isinstance(parameters, dict) and key.reads(parameters):
                values = (value for path in paths for value in values_at(parameters, path, object))
                yield from (value for value in values if isinstance(value, str | int | float))
