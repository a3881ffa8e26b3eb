"""`lint --target native`: what works with the operator, and not with the native feature."""

from __future__ import annotations

import json
from typing import Any

import pytest
from harness import objects as o
from harness.commands import Cli

Json = dict[str, Any]
PORTABLE = {"name": "subnet", "kind": "NICConfig", "expression": "parameters.subnetID"}


def findings(cli: Cli, *raws: Json) -> list[tuple[str, str, str]]:
    file = cli.file(*raws)
    assert cli.run("lint", "-f", file)[0] == 0
    code, out, _ = cli.run("lint", "--target", "native", "-f", file, "-o", "json")
    found = json.loads(out)["findings"]
    assert code == (1 if found else 0)
    assert {finding["rule"] for finding in found} <= {"native"}
    return [(finding["kind"], finding["path"], finding["message"]) for finding in found]


def test_portable_extractors(cli: Cli) -> None:
    assert findings(cli, o.metadata_slice([PORTABLE]), o.claim("c", "A")) == []


def test_differences_to_the_native_field_are_reported(cli: Cli) -> None:
    metadata = o.metadata_slice([o.SUBNET, {**PORTABLE, "name": "example.com/Subnet"}])
    (_, path, name), (kind, other, variable) = sorted(findings(cli, metadata), reverse=True)
    assert kind == "SharingAffinitySlice"
    assert (path, other) == ("spec.sharingAffinity[1].name", "spec.sharingAffinity[0].expression")
    assert "must be a lower-case DNS label" in name
    assert variable == "subnet: rename the variable object to parameters"


@pytest.mark.parametrize("extractors", [o.metadata_slice([PORTABLE]), o.affinity_driver([PORTABLE])])
@pytest.mark.parametrize(("default", "conflicts"), [("A", False), ("B", True)])
def test_a_claim_that_overrides_its_class_is_reported(
    cli: Cli, default: str, conflicts: bool, extractors: Json
) -> None:
    objects = [extractors, o.device_class(config=[o.nic(default)]), o.claim("c", "A")]
    found = findings(cli, *objects)
    assert bool(found) is conflicts
    for kind, _, message in found:
        assert kind == "ResourceClaim"
        assert "set different values for sharing affinity key subnet" in message
