"""The merge of `kubectl apply`. tests/integration/cli/test_what_if.py plays it on a real API server."""

import json

import pytest
from harness.builders.apps import workload

from sharing_affinity.simulator.api_server import applying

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


def web(**pod):
    return workload("Deployment", "web", "nic", pod)


def fields_of(value, name=""):
    if name in ("containers", "resourceClaims"):
        return {f"k:{json.dumps({'name': one['name']})}": {".": {}, **fields_of(one)} for one in value}
    is_whole = not isinstance(value, dict) or name in ("selector", "nodeSelector")
    return {} if is_whole else {f"f:{key}": fields_of(one, key) for key, one in value.items()}


def managed(raw, *managers):
    """Each manager is a name, an operation, and the object that it has written."""
    entries = [
        {"manager": n, "operation": op, "fieldsV1": fields_of({"spec": of["spec"]})} for n, op, of in managers
    ]
    return {**raw, "metadata": {**raw["metadata"], "uid": "web", "managedFields": entries}}


def with_tier():
    raw = web()
    raw["spec"]["template"]["metadata"]["labels"]["tier"] = "online"
    return raw


REMOVALS = [
    (with_tier(), web(), "labels.tier"),
    (web(nodeSelector={"a": "1", "b": "2"}), web(nodeSelector={"a": "1"}), "nodeSelector.b"),
    (web(tolerations=[{"key": "a"}]), web(), "tolerations"),
    (web(containers=[{"name": "a"}, {"name": "b"}]), web(containers=[{"name": "a"}]), "containers.b"),
    (workload("Deployment", "web", "nic", strategy={"type": "Recreate"}), web(), "strategy.type"),
]


@pytest.mark.parametrize(("before", "after", "field"), REMOVALS)
@pytest.mark.parametrize("manager", [("kustomize-controller", "Apply"), ("helm", "Update")])
def test_a_field_goes_that_its_manager_gives_up(manager, before, after, field):
    changed = applying.applied(managed(before, (*manager, before)), after)
    assert (changed["spec"], applying.doubtful_fields(changed, after)) == (after["spec"], [])


@pytest.mark.parametrize(("before", "after", "field"), REMOVALS)
def test_without_managed_fields_a_warning_names_what_stays(cli, before, after, field):
    assert f"{field} of the stored object" in cli.run("simulate", "-f", cli.file(managed(before), after))[2]


@pytest.mark.parametrize("of_helm", [web(), with_tier()])
def test_the_field_of_another_manager_stays(of_helm):
    label = {"spec": {"template": {"metadata": {"labels": {"tier": "online"}}}}}
    stored = managed(with_tier(), ("other", "Apply", label), ("helm", "Apply", of_helm))
    assert applying.applied(stored, web()) == stored


def test_null_removes_a_field_without_a_warning(cli):
    after = web()
    after["spec"]["template"]["metadata"]["labels"]["tier"] = None
    assert "tier" not in cli.run("simulate", "-f", cli.file(managed(with_tier()), after))[2]


def test_defaults_stay_although_helm_3_owns_them():
    probe = {"tcpSocket": {"port": 80}}
    given = web(**container("claims", readinessProbe=probe))
    filled = container("claims", readinessProbe={**probe, "periodSeconds": 10}, imagePullPolicy="Always")
    before = web(**filled, dnsPolicy="ClusterFirst", schedulerName="default-scheduler", securityContext={})
    stored = managed(before, ("helm", "Update", before))
    assert (applying.applied(stored, given), applying.doubtful_fields(stored, given)) == (stored, [])


def test_a_manifest_with_only_the_replicas_removes_nothing():
    stored = managed(web(), ("helm", "Apply", web()))
    assert applying.applied(stored, thing({"replicas": 2}))["spec"] == {**stored["spec"], "replicas": 2}


@pytest.mark.parametrize("entries", [1, [1], [{"operation": "Apply", "fieldsV1": {"k:{": 1, "k:{}": {}}}]])
def test_broken_managed_fields_remove_nothing(entries):
    stored = thing({"a": 1}, managedFields=entries)
    assert applying.applied(stored, thing({})) == stored
