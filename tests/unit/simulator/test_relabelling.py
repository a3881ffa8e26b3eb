"""`simulate` warns if a rollout changes the label of pods that name one claim."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}
WARNING = f"the rollout changes label {LABEL} of pods that name ResourceClaim media"
MEDIA = {"resourceClaimName": "media"}
TEMPLATE = {"resourceClaimName": None, "resourceClaimTemplateName": "own"}


def app(kind, labels, source=MEDIA, **spec):
    raw = workload(kind, "web", "", {"resourceClaims": [{"name": "nic", **source}]}, **spec)
    raw["spec"]["template"]["metadata"]["labels"] |= labels
    return raw


def simulate(cli, new, key=TIER):
    """Apply a workload whose pods run with the tier `none`. Returns the warnings and the locks."""
    kind, count = new["kind"], new["spec"].get("replicas", 1)
    old = app(kind, {})["spec"]["template"]
    owner = ("ReplicaSet", "web-5d") if kind == "Deployment" else (kind, "web")
    reference = {"apiVersion": "apps/v1", "kind": owner[0], "name": owner[1], "uid": "u", "controller": True}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    pods = [o.pod(f"web-{n}", nodeName="node-a", status=status, **old["spec"]) for n in range(count)]
    for pod in pods:
        labels = {"app": "web", "pod-template-hash": "5d", "controller-revision-hash": "5d"}
        pod["metadata"] |= {"labels": labels, "ownerReferences": [reference]}
    claim = o.allocated(o.claim("media", None), "eth1")
    users = (pod["metadata"] for pod in pods)
    claim["status"]["reservedFor"] = [{"resource": "pods", "name": u["name"], "uid": u["uid"]} for u in users]
    stored = app(kind, {}) | {"metadata": {"namespace": "default", "name": "web", "uid": "u"}}
    devices = o.device_slice([o.device(), o.device("eth2")])
    cluster = o.node(), o.device_class(), o.affinity_driver([key]), devices, stored, claim, *pods
    more = o.claim("other", None), template("own", claim["spec"])
    files = "-f", cli.file(*cluster, *more), "-f", cli.file(new, name="new.yaml")
    code, out, errors = cli.run("simulate", *files, "-o", "json")
    answer = json.loads(out)
    assert code == 0
    assert all(pod["node"] for pod in answer["pods"])
    return " ".join(errors.split()), [device["lock"] for device in answer["devices"]]


WORKLOADS = [
    ("Deployment", {"replicas": 2}),
    ("Deployment", {"replicas": 2, "strategy": {"type": "Recreate"}}),
    ("StatefulSet", {"replicas": 1}),
    ("StatefulSet", {"replicas": 3}),
    ("DaemonSet", {}),
]


@pytest.mark.parametrize(("kind", "spec"), WORKLOADS)
def test_each_kind_of_rollout_gets_one_warning(cli, kind, spec):
    assert simulate(cli, app(kind, {LABEL: "online"}, **spec))[0].count(WARNING) == 1


@pytest.mark.parametrize("source", [{"resourceClaimName": "other"}, TEMPLATE])
@pytest.mark.parametrize(("kind", "spec"), WORKLOADS)
def test_with_the_advice_the_pods_get_the_new_value(cli, kind, spec, source):
    errors, locks = simulate(cli, app(kind, {LABEL: "online"}, source, **spec))
    assert (errors, [*filter(None, locks)]) == ("", [{"tier": "online"}])


@pytest.mark.parametrize(
    ("labels", "spec", "key"),
    [
        ({"version": "2"}, {}, TIER),
        ({LABEL: "none"}, {}, TIER),
        ({LABEL: "online"}, {"updateStrategy": {"type": "OnDelete"}}, TIER),
        ({LABEL: "online"}, {}, {**TIER, "preferred": True}),
    ],
    ids=["other label", "the default", "no rollout", "preferred"],
)
def test_no_warning_if_no_lock_would_change(cli, labels, spec, key):
    assert WARNING not in simulate(cli, app("StatefulSet", labels, replicas=2, **spec), key)[0]
