"""The SharingAffinityDrivers of examples and manual, settings for their keys, and ways to damage them."""

import json
import re
from itertools import product
from pathlib import Path

import pytest
import yaml

from sharing_affinity.api.sharing.config_fields import fields_of
from sharing_affinity.commands.explain.missing_keys import configs_of

ROOT = Path(__file__).parents[3]


def objects_in(text):
    return [raw for raw in yaml.safe_load_all(text) if isinstance(raw, dict) and "kind" in raw]


EXAMPLES = [raw for path in sorted(ROOT.glob("examples/*.yaml")) for raw in objects_in(path.read_text())]


def recipes():
    """The different specs with a required key, by driver and first key."""
    pages = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
    blocks = (
        block for page in pages for block in re.findall(r"```yaml.*?\n(.*?)```", page.read_text(), re.S)
    )
    written = [raw for block in blocks if "kind: SharingAffinityDriver" in block for raw in objects_in(block)]
    found = {}
    for raw in (raw for raw in (*EXAMPLES, *written) if raw["kind"] == "SharingAffinityDriver"):
        spec = {
            name: raw["spec"][name] for name in ("sharingAffinity", "configPrecedence") if name in raw["spec"]
        }
        if any(not entry.get("preferred") for entry in spec["sharingAffinity"]):
            found[json.dumps(spec)] = raw.get("metadata", {}).get("name", ""), spec
    return [pytest.param(name, spec, id=f"{name}-{n}") for n, (name, spec) in enumerate(found.values())]


def settings_of(name, spec):
    """Configs and labels: those of the examples for their recipes with CEL, else two values of each key."""
    entries = spec["sharingAffinity"]
    is_example = any(raw.get("spec", {}).get("sharingAffinity") == entries for raw in EXAMPLES)
    if is_example and any("expression" in entry for entry in entries):
        return [(config, {}) for config in configs_of(EXAMPLES).get(name, ())]
    found = []
    for values in product(("one", "two"), repeat=len(entries)):
        config, labels = {}, {"app": "-".join(values)}
        for entry, value in zip(entries, values, strict=True):
            if "podLabel" in entry:
                labels[entry["podLabel"]] = value
                continue
            config |= {"apiVersion": f"{entry.get('apiGroup', name)}/v1", "kind": entry.get("kind", "Config")}
            *outer, last = (
                entry["field"].split(".") if "field" in entry else fields_of(entry["expression"])[-1].path
            )
            inner = config
            for part in outer:
                inner = inner.setdefault(part, {})
            inner[last] = value
        found.append((config, labels))
    return found


def damaged(spec, draw):
    """Damage one key in one way."""
    entries = [dict(entry) for entry in spec["sharingAffinity"]]
    entry = entries[index := draw.randrange(len(entries))]
    way = draw.choice(["remove", "kind", "apiGroup", "rename", "rename", "add level", "drop level"])
    if way == "remove":
        del entries[index]
    elif "podLabel" in entry:
        prefix, _, label = entry["podLabel"].rpartition("/")
        entry["podLabel"] = draw.choice(
            [label, f"other.{prefix}/{label}", f"{prefix}/level", f"{prefix}/{label}s"]
        )
    elif way in ("kind", "apiGroup"):
        entry[way] = draw.choice(["Settings", "Config"]) if way == "kind" else "other.example.com"
    else:
        attribute = "field" if "field" in entry else "expression"
        text = f".{entry[attribute]}"
        name = draw.choice(re.findall(r"\.\??(\w+)\b(?!\(|/)", text))
        new = {
            "rename": draw.choice([r"\1mode", rf"\1{name}ID"]),
            "add level": rf"\1spec\1{name}",
            "drop level": "",
        }[way]
        entry[attribute] = re.sub(rf"(\.\??){name}\b", new, text, count=draw.choice([0, 1]))[1:]
    return {**spec, "sharingAffinity": entries}
