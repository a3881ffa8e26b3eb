"""The health check of docs/tasks/gitops.md, in a Lua interpreter without libraries, as in Argo CD."""

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from sharing_affinity.engine import DriverStatus
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

PAGE = Path(__file__).parents[3] / "docs/tasks/gitops.md"
READY = DriverStatus("nic.example.com", "uid", 2, True, "Compiles", "", (), True, False, 1, 2, (), ())


def lua(value):
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {lua(item)}" for key, item in value.items()) + "}"
    return "{" + ", ".join(map(lua, value)) + "}" if isinstance(value, list) else json.dumps(value)


def reported(**change):
    return {"status": driver_view(replace(READY, **change), rules_served=True)}


@pytest.mark.parametrize(
    ("stored", "health"),
    [
        ({}, "Progressing"),
        ({"status": {"observedGeneration": 0}}, "Progressing"),
        (reported(generation=1), "Progressing"),
        (reported(fenced=False), "Progressing"),
        (reported(has_rule=False), "Progressing"),
        (reported(settling=True), "Progressing"),
        (reported(accepted=False, accepted_reason="DoesNotCompile"), "Degraded"),
        (reported(), "Healthy"),
        (reported(failures=(("subnet", "runtime"),)), "Healthy"),
        (reported(pools=0, devices=0), "Healthy"),
    ],
)
def test_health(stored, health):
    (block,) = re.findall(r'title="health.yaml"\n(.*?)```', PAGE.read_text(), re.DOTALL)
    (script,) = yaml.safe_load(block)["data"].values()
    obj = lua({"metadata": {"generation": 2}, **stored})
    program = f"io.write(setfenv(function() {script} end, {{obj = {obj}, ipairs = ipairs}})().status)"
    assert subprocess.check_output(["lua5.1", "-e", program], text=True, timeout=60) == health
