"""If a damaged SharingAffinityDriver lets different settings share a device, preflight and doctor warn.

The recipes are those of the examples and the manual. The undamaged recipe says which settings differ.
"""

import json
import random

import pytest
from harness.builders import objects as o
from harness.builders.key_recipes import damaged, recipes, settings_of
from harness.builders.snapshots import with_history
from harness.engine.preempting import Preempting
from harness.plugins.sizes import first

from sharing_affinity.affinity.extraction import CelEvaluator, Extracted, extract
from sharing_affinity.api import BadObject, DeviceConfig, parse_affinity_driver
from sharing_affinity.api.extractors import extractor_problems
from sharing_affinity.api.sharing.config_fields import fields_of
from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.keys import history
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options

EVALUATOR = CelEvaluator()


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
    return [one.found for one in found if one.check == "keys" and one.verdict != "ok"]


def doctor(w, read):
    return [one.found for one in mistakes(with_history(w, o.affinity_driver(), read)) if one.check == "keys"]


@pytest.mark.parametrize("seeds", first(1, [range(6), range(6, 150)]), ids=["some", "many"])
@pytest.mark.parametrize(("name", "spec"), recipes())
def test_damaged_driver_that_mixes_settings_gets_a_warning_and_a_correct_one_does_not(name, spec, seeds):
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


def test_removing_all_extractors_mixes_settings_in_the_recipes():
    """Otherwise the test above would pass without any check."""
    mixed = 0
    for name, spec in (recipe.values for recipe in recipes()):
        right, every = parse_affinity_driver(driver(spec)), settings_of(name, spec)
        wrong = {**spec, "sharingAffinity": []}
        mixed += is_mixed(started(wrong, every), right, every)
    assert mixed >= 12
