"""A dump of a cluster with the operator of 0.2.0 means the same today.

One driver is adopted, with `shareWithin`. Another taints one of its two pools itself. The pod `converted` has
asked for an extended resource, and `high` waits for the end of a victim.
"""

import json
from pathlib import Path

from harness.cli.commands import Cli

from sharing_affinity.api import parse_claim, parse_class
from sharing_affinity.api.sharing import extended_resources, policy_parameter
from sharing_affinity.api.stored import marks
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.engine.reports import fenced_drivers
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.engine.reports.inventory import classes_and_pools, inventory

FILE = Path(__file__).parent / "stored/0569c6c/cluster.json"
OBJECTS = json.loads(FILE.read_text())["items"]
ADOPTED, SELF_TAINTING = "nic-x467fb6f.sharingaffinity.dev", "nic-xda66789.sharingaffinity.dev"
NAMESPACE, CLASS = "t-x467fb6f", "nic-x467fb6f.example.com"


def stored(kind, name):
    (raw,) = (raw for raw in OBJECTS if (raw["kind"], raw["metadata"]["name"]) == (kind, name))
    return raw


def test_devices_stay_locked_to_their_namespace(tmp_path, capsys):
    pools = Cli(tmp_path, capsys).answer("locks", f"-f{FILE}")["pools"]
    locks = [device["lock"] for pool in pools if pool["driver"] == ADOPTED for device in pool["devices"]]
    assert locks == [{"@namespace": NAMESPACE, "subnet": "a"}] * 2


def test_the_parameter_of_the_policies_would_be_written_alike():
    engine, old = Engine(), stored("DeviceClass", policy_parameter.NAME)
    for raw in OBJECTS:
        if raw["kind"] != "ResourceClaimTemplate":
            engine.observe(Applied(raw))
    classes, pools = classes_and_pools(engine.state)
    drivers = fenced_drivers.find(
        fenced_drivers.Declarations.of(inventory(engine.state)), pools, [SELF_TAINTING]
    )
    new = policy_parameter.encode(FencedClasses().find(classes, pools), drivers)["metadata"]
    assert policy_parameter.fenced_drivers(old) == {ADOPTED, SELF_TAINTING}
    assert new["ownerReferences"] == old["metadata"]["ownerReferences"][:-1]
    assert (new["annotations"], new["labels"]) == (old["metadata"]["annotations"], old["metadata"]["labels"])


def test_a_guard_stands_for_its_pod():
    claim, uid = stored("ResourceClaim", "high"), stored("Pod", "high")["metadata"]["uid"]
    (pod,) = marks.stood_for(claim["status"]["reservedFor"])
    assert pod == {"resource": "pods", "name": "high", "uid": uid}
    assert [marks.guard_for(pod)] == claim["status"]["reservedFor"]
    assert uid in parse_claim(claim).reserved_for


def test_the_template_of_a_converted_pod_would_be_made_alike():
    (entry,) = stored("Pod", "converted")["spec"]["resourceClaims"]
    old = stored("ResourceClaimTemplate", name := entry["resourceClaimTemplateName"])
    classes = {CLASS: parse_class(stored("DeviceClass", CLASS))}
    assert extended_resources.shape_of(name) == (CLASS, (1, 2))
    assert extended_resources.is_own(old)
    assert extended_resources.asks_for_the_same(
        old, extended_resources.template_named(NAMESPACE, name, classes)
    )
