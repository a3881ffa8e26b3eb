"""The merge of `kubectl apply`. tests/integration/cli/test_what_if.py plays it on a real API server."""

from __future__ import annotations

import json

import pytest

from sharing_affinity.manifests import applying

LAST = "kubectl.kubernetes.io/last-applied-configuration"


def thing(spec, kind="Deployment", **metadata):
    return {"kind": kind, "metadata": {"name": "x", **metadata}, "spec": spec}


def container(name="a", **fields):
    return {"containers": [{"name": name, **fields}]}


REQUEST = {"name": "r", "exactly": {"deviceClassName": "c"}}
DEFAULTED = {"name": "r", "exactly": {"deviceClassName": "c", "allocationMode": "ExactCount", "count": 1}}
TWO = {"name": "r", "exactly": {**DEFAULTED["exactly"], "count": 2}}


@pytest.mark.parametrize(
    ("stored", "previous", "given", "result"),
    [
        ({"replicas": 5, "a": 1}, {"a": 1}, {"a": 2}, {"replicas": 5, "a": 2}),
        ({"replicas": 5, "a": 1}, {"a": 1}, {}, {"replicas": 5}),
        ({"a": 1}, None, {"a": None, "b": [], "replicas": 0}, {"replicas": 0}),
        (
            container(image="1", pull="Always"),
            None,
            container(image="2"),
            container(image="2", pull="Always"),
        ),
        (container("a"), container("a"), container("b"), container("b")),
        (
            {"tolerations": [{"key": "a"}]},
            None,
            {"tolerations": [{"key": "b"}]},
            {"tolerations": [{"key": "b"}]},
        ),
        ({"requests": [DEFAULTED]}, None, {"requests": [REQUEST]}, {"requests": [DEFAULTED]}),
        ({"requests": [TWO]}, None, {"requests": [REQUEST]}, {"requests": [REQUEST]}),
        ({"requests": {"cpu": "500m"}}, None, {"requests": {"cpu": 0.5}}, {"requests": {"cpu": "500m"}}),
        ({"labels": {"v": "1000m"}}, None, {"labels": {"v": "1"}}, {"labels": {"v": "1"}}),
    ],
)
def test_the_spec(stored, previous, given, result):
    annotations = {LAST: json.dumps(thing(previous))} if previous else {}
    assert applying.applied(thing(stored, annotations=annotations), thing(given))["spec"] == result


@pytest.mark.parametrize("annotation", ["{", "1", '{"metadata": 1}'])
def test_identity_and_status_stay_whatever_the_annotation(annotation):
    stored = {**thing({}, uid="old", annotations={LAST: annotation}), "status": {"a": 1}}
    assert applying.applied(stored, {**thing({}, uid="new"), "status": {"a": 2}}) == stored


def test_a_new_claim_has_no_allocation():
    manifest = {**thing({}, "ResourceClaim", uid="copied"), "status": {"allocation": {}}}
    assert applying.created(manifest, "now") == thing({}, "ResourceClaim", creationTimestamp="now")
