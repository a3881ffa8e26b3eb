"""`lint --target native`: what works with the operator, and not with the native feature."""

from __future__ import annotations

import json
from typing import Any

import pytest
from harness.builders import objects as o
from harness.cli.commands import Cli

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


def test_native_lint_accepts_portable_extractors(cli: Cli) -> None:
    assert findings(cli, o.metadata_slice([PORTABLE]), o.claim("c", "A")) == []


def test_native_lint_reports_an_invalid_key_name_and_the_variable_object(cli: Cli) -> None:
    metadata = o.metadata_slice([o.SUBNET, {**PORTABLE, "name": "example.com/Subnet"}])
    (_, path, name), (kind, other, variable) = sorted(findings(cli, metadata), reverse=True)
    assert kind == "SharingAffinitySlice"
    assert (path, other) == ("spec.sharingAffinity[1].name", "spec.sharingAffinity[0].expression")
    assert "must be a lower-case DNS label" in name
    assert variable.startswith("subnet: rename the variable object to parameters")


@pytest.mark.parametrize("extractors", [o.metadata_slice([PORTABLE]), o.affinity_driver([PORTABLE])])
@pytest.mark.parametrize(("default", "conflicts"), [("A", False), ("B", True)])
def test_native_lint_reports_a_claim_that_overrides_a_key_of_its_class(
    cli: Cli, default: str, conflicts: bool, extractors: Json
) -> None:
    objects = [extractors, o.device_class(config=[o.nic(default)]), o.claim("c", "A")]
    found = findings(cli, *objects)
    assert bool(found) is conflicts
    for kind, _, message in found:
        assert kind == "ResourceClaim"
        assert "set different values for sharing affinity key subnet" in message


def test_native_lint_reports_default_and_precedence_and_the_claims_that_need_them(cli: Cli) -> None:
    extractor = {**PORTABLE, "expression": 'parameters.?subnetID.orValue("")', "default": "A"}
    driver = o.affinity_driver([extractor], configPrecedence="Last")
    twice = o.claim("twice", configs=[o.config(o.nic("A")), o.config(o.nic("B"))])
    silent = o.claim("silent", configs=[o.config(o.nic())])
    found = findings(cli, driver, twice, silent, o.claim("portable", "A"))
    assert [(path, message.partition(";")[0]) for _, path, message in found] == [
        ("spec.configPrecedence", "the native field has no configPrecedence"),
        ("spec.sharingAffinity[0].default", "subnet: the native field has no default"),
        ("spec", "request nic: its configs set different values for sharing affinity key subnet"),
        ("spec", "request nic: relies on the default of key subnet"),
    ]


def test_native_lint_reports_the_optional_key_of_a_slice(cli: Cli) -> None:
    extractor = {**PORTABLE, "expression": 'parameters.?subnetID.orValue("")', "default": "A"}
    found = findings(cli, o.metadata_slice([extractor]), o.claim("silent", configs=[o.config(o.nic())]))
    assert [message.partition(";")[0] for _, _, message in found] == [
        "subnet: the native field has no default",
        "request nic: relies on the default of key subnet",
    ]


def test_native_lint_reports_preferred_keys(cli: Cli) -> None:
    tier = {"name": "tier", "expression": "parameters.tier", "preferred": True}
    ((_, path, message),) = findings(cli, o.affinity_driver([PORTABLE, tier]), o.claim("c", "A"))
    assert path == "spec.sharingAffinity[1].preferred"
    assert "no preferred keys" in message


def test_native_lint_reports_never_set_lock_on_claims_and_templates(cli: Cli) -> None:
    labels = {"sharingaffinity.dev/strategy": "NeverSetLock"}
    claim = o.claim("c", "A", labels=labels)
    own = {**claim, "kind": "ResourceClaimTemplate", "spec": {"spec": claim["spec"]}}
    inner = {**own, "metadata": {"name": "d"}, "spec": {**own["spec"], "metadata": {"labels": labels}}}
    found = findings(cli, o.affinity_driver([PORTABLE]), claim, own, inner)
    assert [path for _, path, _ in found] == ["metadata.labels", "metadata.labels", "spec.metadata.labels"]
    assert all("no NeverSetLock" in message for _, _, message in found)
