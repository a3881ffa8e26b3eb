"""The outcome for errors of the API server, and the comparison of sent and stored allocations."""

import copy
from typing import Any

import pytest

from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.runtime.writes.writer import classify, missing_fields, same_devices

ALLOCATION: dict[str, Any] = {
    "devices": {
        "results": [
            {
                "request": "nic",
                "driver": "nic.example.com",
                "pool": "node-a",
                "device": "eth1",
                "shareID": "6f3ad9d5-9d5e-4d9a-9a3e-6d6b5a2f1c00",
                "consumedCapacity": {"slots": "1", "nic.example.com/bandwidth": "1000M"},
            }
        ],
        "config": [
            {
                "requests": ["nic"],
                "source": "FromClaim",
                "opaque": {"driver": "nic.example.com", "parameters": {"subnet": "a", "none": None}},
            }
        ],
    },
    "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name"}]}]},
    "allocationTimestamp": "2026-11-30T08:00:00Z",
}


def stored() -> Any:
    return copy.deepcopy(ALLOCATION)


def test_equal_allocations_have_no_missing_fields() -> None:
    assert same_devices(ALLOCATION, stored())
    assert missing_fields(ALLOCATION, stored()) == []


def test_quantities_compare_by_value() -> None:
    answer = stored()
    answer["devices"]["results"][0]["consumedCapacity"] = {"slots": "1", "nic.example.com/bandwidth": "1G"}

    assert missing_fields(ALLOCATION, answer) == []


def test_allocation_fields_added_by_the_api_server_are_ignored() -> None:
    answer = stored()
    answer["devices"]["results"][0]["adminAccess"] = False

    assert missing_fields(ALLOCATION, answer) == []


@pytest.mark.parametrize("field", ["shareID", "consumedCapacity"])
def test_allocation_field_dropped_by_the_api_server_is_reported(field: str) -> None:
    answer = stored()
    del answer["devices"]["results"][0][field]

    assert any(field in path for path in missing_fields(ALLOCATION, answer))


def test_consumed_capacity_changed_by_the_api_server_is_reported() -> None:
    answer = stored()
    answer["devices"]["results"][0]["consumedCapacity"]["slots"] = "2"

    assert missing_fields(ALLOCATION, answer) == ["allocation.devices.results[0].consumedCapacity.slots"]


def test_a_null_lost_inside_opaque_parameters_is_noticed() -> None:
    answer = stored()
    del answer["devices"]["config"][0]["opaque"]["parameters"]["none"]

    assert missing_fields(ALLOCATION, answer) == ["allocation.devices.config[0].opaque.parameters"]


def test_dropped_allocation_timestamp_is_accepted_but_a_changed_timestamp_is_reported() -> None:
    answer = stored()
    del answer["allocationTimestamp"]
    changed = {**stored(), "allocationTimestamp": "2026-11-30T08:00:01Z"}

    assert missing_fields(ALLOCATION, answer) == []
    assert missing_fields(ALLOCATION, changed) == ["allocation.allocationTimestamp"]


@pytest.mark.parametrize("field", ["device", "pool", "shareID", "request"])
def test_allocations_differ_when_device_pool_share_or_request_differs(field: str) -> None:
    answer = stored()
    answer["devices"]["results"][0][field] = "other"

    assert not same_devices(ALLOCATION, answer)


def test_missing_allocation_does_not_match_the_allocation_that_was_sent() -> None:
    assert not same_devices(ALLOCATION, None)


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (ApiError(409, "Conflict", "the object has been modified"), WriteOutcome.CONFLICT),
        (ApiError(404, "NotFound", "not found"), WriteOutcome.GONE),
        (ApiError(403, "Forbidden", "namespace ns is being terminated"), WriteOutcome.GONE),
        (ApiError(403, "Forbidden", "cannot patch"), WriteOutcome.FORBIDDEN),
        (ApiError(401, "Unauthorized", "Unauthorized"), WriteOutcome.FORBIDDEN),
        (ApiError(429, "TooManyRequests", "later"), WriteOutcome.RETRY),
        (
            ApiError(422, "Invalid", "status.allocation.devices.results[0].shareID: Invalid value"),
            WriteOutcome.REJECTED,
        ),
        (ApiError(400, "BadRequest", "bad"), WriteOutcome.REJECTED),
    ],
)
def test_api_server_errors_are_mapped_to_write_outcomes(error: ApiError, outcome: WriteOutcome) -> None:
    assert classify(error)[0] is outcome


def test_a_422_about_binding_is_a_missing_permission() -> None:
    text = (
        'changing status.allocation or status.reservedFor requires resource="resourceclaims/binding", '
        'verb="update" permission'
    )
    error = ApiError(422, "Invalid", "claim is invalid", (f"Forbidden: {text}",))

    outcome, message = classify(error)

    assert outcome is WriteOutcome.FORBIDDEN
    assert "resourceclaims/binding" in message
