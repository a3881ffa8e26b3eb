"""The API server refuses the attributes that `affinity_driver.testing` refuses."""

from harness.builders.device_attributes import SCALARS

from affinity_driver.profiles.base import Device
from affinity_driver.publish.admission import refusals
from affinity_driver.publish.slices import RESOURCE_SLICES, Pool, members
from e2e.errors import ApiError


def test_the_api_server_agrees(control_plane):
    for attributes, _ in SCALARS:
        pool = Pool("5g.example.com", "node", "uid", (Device("radio", attributes, {}),))
        (member,) = members(pool)
        status = 201
        try:
            control_plane.request("POST", f"{RESOURCE_SLICES}?dryRun=All", member.with_generation(1))
        except ApiError as error:
            status = error.status
        assert status in ((400, 422) if refusals(pool) else (201,)), attributes
