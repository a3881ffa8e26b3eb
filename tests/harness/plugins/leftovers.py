"""A pytest plugin that fails a module which leaves objects outside namespaces on a shared control plane."""

import pytest

from e2e.cluster import Cluster
from e2e.errors import ApiError
from e2e.product import LEASE

COLLECTIONS = {
    "api/v1": "nodes persistentvolumes",
    "apis/admissionregistration.k8s.io/v1": "validatingwebhookconfigurations mutatingwebhookconfigurations "
    "validatingadmissionpolicybindings mutatingadmissionpolicybindings",
    "apis/rbac.authorization.k8s.io/v1": "clusterroles clusterrolebindings",
    "apis/resource.k8s.io/v1": "deviceclasses devicetaintrules resourceslices",
    "apis/scheduling.k8s.io/v1": "priorityclasses",
    "apis/sharingaffinity.dev/v1alpha1": "sharingaffinitydrivers sharingaffinitynodegroups "
    "sharingaffinityslices",
    "apis/storage.k8s.io/v1": "storageclasses",
}
SHARED = ("control_plane", "control_plane_1_36")
#: By fixture: the control plane, and the uids of the objects that no module answers for any more.
_WATCHED = pytest.StashKey[dict[str, tuple[Cluster, set[str]]]]()


def listed(cluster, path):
    try:
        return cluster.request("GET", path)["items"]
    except ApiError as error:
        if error.status != 404:  # Kubernetes 1.36 has no DeviceTaintRules
            raise
        return []


def objects(cluster):
    """Names by uid, without the installation and without the objects that go with an owner."""
    return {
        meta["uid"]: f"{plural}/{meta['name']}"
        for group, plurals in COLLECTIONS.items()
        for plural in plurals.split()
        for meta in (one["metadata"] for one in listed(cluster, f"/{group}/{plural}"))
        if meta.get("labels", {}).get("app.kubernetes.io/part-of") != "sharing-affinity"
        and not meta.keys() & {"ownerReferences", "deletionTimestamp"}
    }


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef, request):
    made = yield
    if fixturedef.argname in SHARED and fixturedef.scope == "session":
        watched = request.config.stash.setdefault(_WATCHED, {})
        watched[fixturedef.argname] = made, set(objects(made))
        request.addfinalizer(lambda: watched.pop(fixturedef.argname))
    return made


@pytest.fixture(scope="module", autouse=True)
def nothing_left(request):
    yield
    left = {}
    for cluster, known in request.config.stash.get(_WATCHED, {}).values():
        # Every operator leaves its Lease. The next one would wait for it, and commands read settings from it.
        cluster.request("DELETE", LEASE.rpartition("/")[0])
        left |= {uid: name for uid, name in objects(cluster).items() if uid not in known}
        known.update(left)
    assert not left, f"{request.path.name} has left {', '.join(sorted(left.values()))}"
