"""Commands that read files warn of each unknown or misplaced field that `lint` finds."""

import json

import pytest
from harness.builders import objects as o

SUBNET = {"name": "subnet", "expression": "parameters.subnetID"}
LIMITS = {"default": 1}


def with_spec(raw, **fields):
    return {**raw, "spec": {**raw["spec"], **fields}}


def cluster(driver=None, metadata=None):
    declared = driver or o.affinity_driver([], lockLimits=LIMITS)
    return [o.node(), o.device_class(), o.device_slice(), metadata or o.metadata_slice([SUBNET]), declared]


DRIVER, METADATA = o.affinity_driver([]), o.metadata_slice([SUBNET])
MISTAKES = {
    "lockLimits": cluster({**DRIVER, "lockLimits": LIMITS}),
    "spec.lockLimit": cluster(with_spec(DRIVER, lockLimit=LIMITS)),
    "spec.lockLimits.defualt": cluster(with_spec(DRIVER, lockLimits={**LIMITS, "defualt": 2})),
    "spec.acceptedValues.subent": cluster(with_spec(DRIVER, acceptedValues={"subent": ["A"]})),
    "sharingAffinity": cluster(metadata={**METADATA, "sharingAffinity": []}),
    "spec.shareWithin": cluster(metadata=with_spec(METADATA, shareWithin="Namespace")),
    "spec.sharingAffinity[0].knd": cluster(metadata=o.metadata_slice([{**SUBNET, "knd": "A"}])),
}


@pytest.mark.parametrize("command", [["simulate"], ["explain", "pods"], ["capacity"], ["locks"]], ids=str)
@pytest.mark.parametrize("path", MISTAKES)
def test_a_finding_of_lint_is_one_warning(cli, command, path):
    file = cli.file(*MISTAKES[path])
    findings = json.loads(cli.run("lint", "-f", file, "-o", "json")[1])["findings"]
    (finding,) = (one for one in findings if one["path"] == path)
    _, _, err = cli.run(*command, "-f", file)
    (line,) = (line for line in err.splitlines() if f" {path}: " in line)
    assert line.startswith(f"warning: {finding['where']}")
    assert line.removesuffix(f" [{finding['code']}]").endswith(finding["message"])


def test_eval_warns_too(cli):
    _, _, err = cli.run("eval", "-f", cli.file(*MISTAKES["spec.sharingAffinity[0].knd"]))
    assert 'knd: unknown field; did you mean "kind"?' in err


def test_right_objects_get_no_warning(cli):
    driver = with_spec(DRIVER, lockLimits=LIMITS, acceptedValues={"subnet": ["A"]})
    assert cli.answer("simulate", "-f", cli.file(*cluster(driver)))["pods"] == []
