"""The conditions of a SharingAffinityDriver."""

from dataclasses import replace

import pytest

from sharing_affinity.engine import DriverStatus
from sharing_affinity.runtime.reporting.driver_conditions import driver_view

READY = DriverStatus(
    name="nic.example.com",
    uid="uid",
    generation=3,
    accepted=True,
    accepted_reason="Compiles",
    accepted_message="",
    failures=(),
    fenced=True,
    settling=False,
    pools=2,
    devices=16,
    withheld=(),
    overridden=(),
)


def shown(status: DriverStatus, *, rules_served: bool = True) -> dict[str, str]:
    """``condition: status reason``."""
    view = driver_view(status, rules_served=rules_served)
    assert {condition["observedGeneration"] for condition in view["conditions"]} == {3}
    return {
        condition["type"]: f"{condition['status']} {condition['reason']}" for condition in view["conditions"]
    }


@pytest.mark.parametrize(
    ("change", "fenced", "ready"),
    [
        ({}, "True DevicesTainted", "True PoolsReady"),
        ({"pools": 0, "devices": 0}, "True DevicesTainted", "True NoPools"),
        ({"pools": 0, "devices": 0, "settling": True}, "True DevicesTainted", "False Settling"),
        ({"pools": 0, "devices": 0, "fenced": False}, "False RuleMissing", "False Unfenced"),
        ({"has_rule": False}, "True DevicesTainted", "False RuleMissing"),
        ({"fenced": False}, "False RuleMissing", "False Unfenced"),
        ({"settling": True}, "True DevicesTainted", "False Settling"),
        ({"withheld": (("a", "Incomplete", "1 of 2"),)}, "True DevicesTainted", "True Incomplete"),
        ({"withheld": (("a", "Invalid", ""),), "settling": True}, "True DevicesTainted", "False Settling"),
        (
            {"withheld": (("a", "Invalid", ""), ("b", "FenceBreached", ""))},
            "True DevicesTainted",
            "False FenceBreached",
        ),
    ],
)
def test_fenced_and_ready_conditions_reflect_each_state_of_a_driver_adoption(
    change: dict[str, object], fenced: str, ready: str
) -> None:
    found = shown(replace(READY, **change))  # type: ignore[arg-type]
    assert found == {
        "Accepted": "True Compiles",
        "Fenced": fenced,
        "Ready": ready,
        "ExtractorsHealthy": "True Healthy",
        "KeysConsistent": "True EqualKeys",
        "PodsSeparated": "True NoMixedDevice",
    }


def test_fenced_condition_advises_an_upgrade_when_the_server_has_no_device_taint_rules() -> None:
    status = replace(READY, fenced=False)
    assert shown(status, rules_served=False)["Fenced"] == "False RulesNotServed"
    fenced = driver_view(status, rules_served=False)["conditions"][1]
    assert "Upgrade to Kubernetes 1.37" in fenced["message"]


def test_self_tainting_driver_is_ready_on_a_server_without_device_taint_rules() -> None:
    assert shown(replace(READY, has_rule=False), rules_served=False)["Ready"] == "True PoolsReady"


def test_overridden_condition_names_the_pools_that_publish_their_own_extractors() -> None:
    view = driver_view(replace(READY, overridden=("n1", "n2")), rules_served=True)
    overridden = view["conditions"][-1]
    assert (overridden["type"], overridden["status"]) == ("Overridden", "True")
    assert (
        "2 of 2 pools publish extractors of their own, which have priority: n1, n2" in overridden["message"]
    )
