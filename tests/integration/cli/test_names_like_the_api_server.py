"""`lint` refuses a name exactly if a real API server refuses it."""

import json

import pytest
from harness.builders import damage
from harness.builders.example_files import FOLDER, objects
from harness.cli.commands import Cli

from e2e.errors import ApiError

pytestmark = pytest.mark.integration

NAMES = (
    *("a", "0a", "Aa", "mlx5_0", "_a", "a-b", "a-", "a.b", "a..b", "a b", "a%b", "a:b", "ä", "a\n"),
    *("a.b/c", "A.b/C_d", "a_b/c", "a/b-c", "a/", "/a", "a/b/c"),
    *("a" * length for length in (32, 33, 52, 53, 63, 64, 253, 254)),
    *(f"{'a' * length}/b" for length in (63, 64)),
)
COUNTERS = {"memory": {"value": "1"}}
DEVICE = {
    "name": "eth1",
    "attributes": {"model": {"string": "x"}},
    "capacity": {"slots": {"value": "1"}},
    "consumesCounters": [{"counterSet": "card", "counters": COUNTERS}],
    "taints": [{"key": "broken", "value": "yes", "effect": "NoSchedule"}],
    "bindingConditions": ["Attached"],
    "bindingFailureConditions": ["Failed"],
}
POOL = {"driver": "nic.example.com", "pool": {"name": "node-a", "generation": 1, "resourceSliceCount": 1}}


def named(version, kind, **content):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "named"}, **content}


def resource(kind, **spec):
    return named("resource.k8s.io/v1", kind, spec=spec)


def example(file, kind):
    return next(one for one in objects(FOLDER / f"{file}.yaml") if one["kind"] == kind)


BUILT_IN = damage.manifests()
CLAIM = example("first-shared-device", "ResourceClaimTemplate")
(REQUEST,) = CLAIM["spec"]["spec"]["devices"]["requests"]
REQUEST["exactly"]["capacity"] = {"requests": {"slots": "1"}}
POD = named("v1", "Pod", spec={"nodeName": "a", "containers": [{"name": "main", "image": "x"}]})
POD["spec"]["initContainers"] = [{"name": "first", "image": "x"}]
OWN = "metadata.name"
#: Objects, with the paths of their names. `*` is the only key of a map.
CASES = {
    "devices": (
        resource("ResourceSlice", **POOL, nodeName="node-a", devices=[DEVICE]),
        f"{OWN} spec.driver spec.pool.name spec.nodeName spec.devices.0.name spec.devices.0.attributes.* "
        "spec.devices.0.capacity.* spec.devices.0.consumesCounters.0.counterSet "
        "spec.devices.0.consumesCounters.0.counters.* spec.devices.0.taints.0.key "
        "spec.devices.0.taints.0.value spec.devices.0.bindingConditions.0 "
        "spec.devices.0.bindingFailureConditions.0",
    ),
    "node of a device": (
        resource(
            "ResourceSlice", **POOL, perDeviceNodeSelection=True, devices=[{"name": "a", "nodeName": "a"}]
        ),
        "spec.devices.0.nodeName",
    ),
    "counters": (
        resource(
            "ResourceSlice", **POOL, allNodes=True, sharedCounters=[{"name": "a", "counters": COUNTERS}]
        ),
        "spec.sharedCounters.0.name spec.sharedCounters.0.counters.*",
    ),
    "taint rule": (
        resource(
            "DeviceTaintRule",
            deviceSelector={"driver": "a", "pool": "a", "device": "a"},
            taint=DEVICE["taints"][0],
        ),
        f"{OWN} spec.deviceSelector.driver spec.deviceSelector.pool spec.deviceSelector.device "
        "spec.taint.key spec.taint.value",
    ),
    "template": (
        CLAIM,
        f"{OWN} spec.spec.devices.requests.0.name spec.spec.devices.requests.0.exactly.deviceClassName "
        "spec.spec.devices.requests.0.exactly.capacity.requests.* spec.spec.devices.config.0.opaque.driver",
    ),
    "extractors": (
        example("cluster", "SharingAffinitySlice"),
        f"{OWN} spec.driver spec.pool.name spec.nodeName",
    ),
    "adoption": (example("require-nic-tiers", "SharingAffinityDriver"), OWN),
    "node group": (example("node-group-karpenter", "SharingAffinityNodeGroup"), OWN),
    "pod": (POD, f"{OWN} spec.nodeName spec.containers.0.name spec.initContainers.0.name"),
    "deployment": (example("deployment", "Deployment"), f"{OWN} spec.template.spec.containers.0.name"),
    "budget": (example("fpga-disruption-budget", "PodDisruptionBudget"), OWN),
    "priority": (example("preemption", "PriorityClass"), OWN),
    "node": (named("v1", "Node"), OWN),
    "namespace": (named("v1", "Namespace"), OWN),
    "service": (named("v1", "Service", spec={"clusterIP": "None"}), OWN),
    "volume driver": (named("storage.k8s.io/v1", "CSIDriver", spec={}), OWN),
    "storage class": (named("storage.k8s.io/v1", "StorageClass", provisioner="a"), OWN),
    **{kind: (raw, OWN) for kind, raw in BUILT_IN.items() if kind not in ("Pod", "Deployment")},
}


def renamed(raw, path, name):
    owner = changed = json.loads(json.dumps(raw))
    *steps, last = (int(step) if step.isdigit() else step for step in path.split("."))
    for step in steps:
        owner = owner[step]
    if last == "*":
        owner[name] = owner.popitem()[1]
    else:
        owner[last] = name
    return changed


def is_refused(cluster, collection, raw):
    try:
        cluster.request("POST", f"{collection}?dryRun=All&fieldValidation=Strict", raw)
    except ApiError as error:
        if error.status != 422:
            raise
        return True
    return False


@pytest.mark.parametrize("case", CASES)
def test_lint_refuses_the_names_that_the_api_server_refuses(control_plane, namespace, tmp_path, capsys, case):
    cli, (correct, paths) = Cli(tmp_path, capsys), CASES[case]
    placed = {**correct, "metadata": {"name": "named", "namespace": namespace}}
    collection = control_plane.api.resource_path(placed).rpartition("/")[0]
    assert not is_refused(control_plane, collection, correct)
    changes = [(path, name) for path in paths.split() for name in NAMES]
    raws = [renamed(correct, *change) for change in changes]

    # An object on each line, so that the line of a finding names the change. The pod is for kinds that
    # `lint` does not take alone.
    (file := tmp_path / "names.json").write_text("".join(f"{json.dumps(raw)}\n" for raw in (*raws, POD)))
    findings = cli.json("lint", "-f", str(file), "-o", "json")["findings"]

    lines = {int(one["where"].rpartition(":")[2]) for one in findings if one["rule"] == "schema"}
    found = {changes[line - 1] for line in lines}
    pairs = zip(changes, raws, strict=True)
    refused = {change for change, raw in pairs if is_refused(control_plane, collection, raw)}
    assert refused
    assert {"missed": refused - found, "valid": found - refused} == {"missed": set(), "valid": set()}
