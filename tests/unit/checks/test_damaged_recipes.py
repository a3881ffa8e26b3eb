"""If a damaged SharingAffinityDriver lets different settings share a device, preflight and doctor warn.

The recipes are those of the examples and the manual. The undamaged recipe says which settings differ.
"""

import json
import random
import re
from itertools import product
from pathlib import Path

import pytest
import yaml
from harness import objects as o
from harness.preempting import Preempting
from harness.sizes import first

from sharing_affinity.api import BadObject, DeviceConfig, parse_affinity_driver
from sharing_affinity.api.config_fields import fields_of
from sharing_affinity.api.extractors import extractor_problems
from sharing_affinity.checks import keys
from sharing_affinity.checks.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.extraction import CelEvaluator, Extracted, extract
from sharing_affinity.key_use import history
from sharing_affinity.manifests.first_mistakes import configs_of

ROOT = Path(__file__).parents[3]
EVALUATOR = CelEvaluator()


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
        return [(config.parameters, {}) for config in configs_of(EXAMPLES).get(name, ())]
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


def driver(spec):
    return {**o.affinity_driver(), "spec": spec}


def started(spec, settings):
    """A cluster with one large device, on which a pod of each setting has tried to start."""
    w = Preempting("off", o.node(), driver(spec), o.device_slice([o.device(slots="64")]))
    for number, (config, labels) in enumerate(settings):
        w.start(f"pod-{number}", None, labels=labels, claim={"configs": [o.config(config)] if config else []})
    return w


def is_mixed(w, right, settings):
    def keys_of(config, labels):
        configs = [DeviceConfig("FromClaim", (), o.DRIVER, json.dumps(config))] if config else []
        return extract(right.extractors, configs, EVALUATOR, labels)

    running = (keys_of(*setting) for number, setting in enumerate(settings) if w.devices(f"pod-{number}"))
    return len({found for found in running if isinstance(found, Extracted)}) > 1


def outline(extractors):
    return [(one.as_json() | {"expression": fields_of(one.expression)}) for one in extractors]


def preflight(w, spec):
    found = findings(w.objects.values(), Proposal((o.DRIVER,), (driver(spec),)), Options(), "default")
    return [one.found for one in found if one.check == keys.CHECK and one.verdict == "warning"]


def doctor(w, read):
    (status,) = w.engine.driver_statuses(w.now)
    return [
        one.found for one in keys.findings(status, w.engine.inventory(), [], read) if one.verdict == "warning"
    ]


@pytest.mark.parametrize("seeds", first(1, [range(6), range(6, 150)]), ids=["some", "many"])
@pytest.mark.parametrize(("name", "spec"), recipes())
def test_mixed_settings_come_with_a_warning_and_right_recipes_without(name, spec, seeds):
    right, every = parse_affinity_driver(driver(spec)), settings_of(name, spec)
    read = history.extended((), right.extractors)
    before = started(spec, every)
    assert not is_mixed(before, right, every)
    assert preflight(before, spec) == doctor(before, read) == []
    for seed in seeds:
        draw = random.Random(seed)
        wrong, settings = (
            damaged(spec, draw),
            draw.sample(every, draw.randint(min(2, len(every)), len(every))),
        )
        try:
            extractors = parse_affinity_driver(driver(wrong)).extractors
        except BadObject:
            continue  # the API server refuses it
        if extractor_problems(extractors) or not is_mixed(after := started(wrong, settings), right, settings):
            continue
        assert preflight(started(spec, settings), wrong), (seed, wrong, settings)
        assert doctor(after, history.extended(read, extractors)), (seed, wrong, settings)
        # A first adoption has no history. It shows no removed key, and no wrong name inside a list.
        if len(extractors) == len(right.extractors) and outline(extractors) != outline(right.extractors):
            assert doctor(after, ()), (seed, wrong, settings)


def test_the_damage_does_mix_settings():
    """Otherwise the test above would pass without any check."""
    mixed = 0
    for name, spec in (recipe.values for recipe in recipes()):
        right, every = parse_affinity_driver(driver(spec)), settings_of(name, spec)
        wrong = {**spec, "sharingAffinity": []}
        mixed += is_mixed(started(wrong, every), right, every)
    assert mixed >= 12
