"""``sharing-affinity extractors expand``: print manifests with an expression in place of each field."""

import sys
from collections.abc import Mapping
from typing import Any

from sharing_affinity.api import names, parse_affinity_driver
from sharing_affinity.api.extractors import FIELD, POD_LABEL, label_keys
from sharing_affinity.api.manifest_text import manifest_text
from sharing_affinity.process.command_errors import GOOD, CommandError
from sharing_affinity.simulator.files import documents


def run(file: str) -> int:
    """Print all objects of the file, so that the output can replace it."""
    found = documents.read([file])
    if not any(document.raw["kind"] == names.DRIVER_KIND for document in found):
        raise CommandError(f"{file}: no {names.DRIVER_KIND} in it")
    objects = [documents.located(document, _expanded) for document in found]
    sys.stdout.write(manifest_text(objects))
    return GOOD


def _expanded(raw: Mapping[str, Any]) -> Mapping[str, Any]:
    if raw["kind"] != names.DRIVER_KIND:
        return raw
    extractors = parse_affinity_driver(raw).extractors
    spec = raw.get("spec") or {}
    documents.warn(
        [
            f"key {key} keeps its {POD_LABEL}, which no expression can replace"
            for key in label_keys(extractors)
        ]
    )
    entries = [
        entry if entry.get(POD_LABEL) else {**_without(entry, FIELD), "expression": extractor.expression}
        for entry, extractor in zip(spec.get("sharingAffinity") or (), extractors, strict=True)
    ]
    return {
        **_without(raw, "status"),
        # The operator writes the status meanwhile, so `kubectl replace` would fail with a resourceVersion.
        "metadata": _without(raw["metadata"], "resourceVersion"),
        "spec": {**spec, "sharingAffinity": entries},
    }


def _without(content: Mapping[str, Any], field: str) -> dict[str, Any]:
    return {name: value for name, value in content.items() if name != field}
