"""The policies refuse nothing ordinary. An API server without them is the control."""

import copy
from random import Random

import pytest
from harness.control_plane.admission import VERSIONS, control_plane_of, may_allocate, may_tolerate
from harness.control_plane.operator import MERGE, Site, install, running

from e2e.cluster import wait_for
from e2e.errors import ApiError

BASE = "/apis/resource.k8s.io/v1/namespaces/default"
FENCED, ORDINARY = "shared-nic-default.sharingaffinity.dev", "gpu.example.com"
HARMLESS = [
    {"key": "example.com/maintenance", "operator": "Exists"},
    {"key": "example.com/x", "value": "y", "effect": "NoSchedule"},
    {"key": "sharingaffinity.dev/managed", "operator": "Exists", "effect": "NoExecute"},
    {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5},
]
PARAMETERS = [{}, {"b": None, "a": [1, 2.5, {"c": "é"}]}, {"kind": "NICConfig", "subnet": "a"}]


@pytest.fixture(scope="module", params=VERSIONS)
def servers(request):
    """With the policies, and without."""
    with control_plane_of(request.param, "with") as guarded, control_plane_of(request.param, "bare") as bare:
        site = Site(guarded, "default")
        site.publish(site.node("n1"))
        with running(install(guarded), f"--self-tainting-drivers={site.driver}"):
            wait_for("the policies", lambda: not may_allocate(site) and not may_tolerate(site))
        for cluster in (guarded, bare):
            cluster.kubectl("label", "namespace", "default", "resource.kubernetes.io/admin-access=true")
        yield guarded, bare


def some(random, **fields):
    """Each field is there, missing, or null."""
    chances = {name: random.random() for name in fields}
    return {
        name: value if chances[name] < 0.6 else None for name, value in fields.items() if chances[name] < 0.7
    }


def wish(random):
    device_class = random.choice([FENCED, ORDINARY])
    tolerations = HARMLESS + [{"operator": "Exists"}] * (device_class == ORDINARY)
    return {
        "deviceClassName": device_class,
        **random.choice([{}, {"count": 2}, {"allocationMode": "All"}]),
        **some(
            random,
            tolerations=random.sample(tolerations, random.randrange(4)),
            selectors=[{"cel": {"expression": "true"}}] * random.randrange(2),
            capacity=some(random, requests={"slots": "1"}),
        ),
    }


def request(random, name):
    if random.random() < 0.4:
        return {
            "name": name,
            "firstAvailable": [{"name": f"s{n}", **wish(random)} for n in range(random.randint(1, 3))],
        }
    return {"name": name, "exactly": wish(random) | some(random, adminAccess=random.random() < 0.5)}


def spec(random):
    opaque = [{"opaque": {"driver": ORDINARY, "parameters": one}} for one in PARAMETERS]
    devices = some(
        random,
        requests=[request(random, f"r{n}") for n in range(random.randrange(4))],
        config=random.sample(opaque, random.randrange(3)),
        constraints=[{"matchAttribute": "example.com/numa"}] * random.randrange(2),
    )
    return {"devices": devices} if random.random() < 0.9 else some(random, devices={})


def metadata(random):
    labels = random.choice([{}, {"a": "b"}, {"sharingaffinity.dev/strategy": "NeverSetLock"}])
    return some(random, labels=labels, annotations=random.choice([{}, {"example.com/a": ""}]))


def largest():
    """As many requests, alternatives and tolerations as the API allows."""
    tolerations = [{"key": f"example.com/t{n}", "operator": "Exists"} for n in range(16)]
    ways = [{"name": f"s{n}", "deviceClassName": FENCED, "tolerations": tolerations} for n in range(8)]
    requests = [{"name": f"r{n}", "firstAvailable": copy.deepcopy(ways)} for n in range(32)]
    return {"devices": {"requests": requests}}


def life(cluster, plural, body):
    """Create, change and delete an object. Returns what the server made of each step."""
    path = f"{BASE}/{plural}/{body['metadata']['name']}"
    steps = [
        ("POST", f"{BASE}/{plural}", body),
        ("PUT", path, body),
        ("PATCH", path, {"metadata": {"annotations": {"example.com/b": "c"}}}),
    ]
    if plural == "resourceclaims":
        names = [one["name"] for one in (body["spec"].get("devices") or {}).get("requests") or ()]
        results = [{"request": name, "driver": ORDINARY, "pool": "p", "device": name} for name in names]
        user = {"apiGroup": "example.com", "resource": "users", "name": "u", "uid": "u"}
        for status in (
            {"allocation": {"devices": {"results": results}} if results else {}},
            {"reservedFor": [user]},
            {"allocation": None, "reservedFor": None},
        ):
            steps.append(("PATCH", f"{path}/status", {"status": status}))
    seen = []
    for method, target, content in (*steps, ("DELETE", path, None)):
        try:
            answer = cluster.request(
                method, target, content, content_type=MERGE if method == "PATCH" else "application/json"
            )
            seen.append((answer.get("spec"), answer.get("status"), answer["metadata"].get("annotations")))
        except ApiError as error:
            seen.append(error.message)
    return seen


@pytest.mark.parametrize("count", [40, pytest.param(120, marks=pytest.mark.long)])
def test_valid_claims_of_every_shape_pass(servers, count):
    random = Random(5981)
    specs = [
        {},
        {"devices": {}},
        {"devices": {"requests": []}},
        largest(),
        *(spec(random) for _ in range(count)),
    ]
    whole = 0
    for number, content in enumerate(specs):
        name = {"name": f"c{count}-{number}"}
        for plural, body in (
            ("resourceclaims", {"metadata": name | metadata(random), "spec": content}),
            (
                "resourceclaimtemplates",
                {"metadata": name, "spec": {"spec": content, **some(random, metadata=metadata(random))}},
            ),
        ):
            guarded, bare = (life(cluster, plural, body) for cluster in servers)
            assert guarded == bare, body
            whole += not any(isinstance(step, str) for step in bare)
    assert whole > len(specs), "most objects have to be valid"


def test_the_largest_claim_cannot_exhaust_the_policy(servers):
    """A policy that runs into its cost limit admits the claim."""
    content = largest()
    content["devices"]["requests"][-1]["firstAvailable"][-1]["tolerations"][-1] = {"operator": "Exists"}
    with pytest.raises(ApiError, match="must not tolerate every taint"):
        servers[0].request("POST", f"{BASE}/resourceclaims", {"metadata": {"name": "large"}, "spec": content})
