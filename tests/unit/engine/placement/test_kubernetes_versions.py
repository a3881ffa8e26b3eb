"""What Kubernetes 1.38 adds, and where it allocates differently from 1.37."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.api import BadObject, KubernetesVersion, parse_pod, parse_slice
from sharing_affinity.api.core.pods import counted_by
from sharing_affinity.engine import Placed

OLD, NEW = KubernetesVersion(1, 37), KubernetesVersion(1, 38)
SHORT, LONG = "slots", o.SLOTS
on_both = pytest.mark.parametrize("version", [OLD, NEW], ids=str)
respelt = pytest.mark.parametrize(("published", "other"), [(SHORT, LONG), (LONG, SHORT)])


def results(decision):
    """The results of a decision; none if it is a refusal."""
    writes = decision.writes if isinstance(decision, Placed) else ()
    return [result for write in writes for result in write.allocation["devices"]["results"]]


def chosen(version, attributes, constraint, count):
    devices = [o.device(f"eth{i}", attributes={"a": value}) for i, value in enumerate(attributes, 1)]
    decision = nics(devices=devices, kubernetes_version=version).try_place(
        "pod", "A", requests=[o.request(count=count)], constraints=[{constraint: f"{o.DRIVER}/a"}]
    )
    return [result["device"] for result in results(decision)]


def slotted(name, value="2", **policy):
    capacity = {"value": value, "requestPolicy": {"default": "1", **policy}}
    return o.device(slots=None, capacity={name: capacity})


def asking(amounts, **spec):
    return [o.request(capacity={"requests": amounts}, **spec)]


def holder(name, consumed):
    raw = o.allocated(o.claim(name, "A"), share=f"share-{name}")
    raw["status"]["allocation"]["devices"]["results"][0]["consumedCapacity"] = consumed
    return raw


def declaring(name, *features):
    node = o.node(name)
    node["status"]["declaredFeatures"] = list(features)
    return node


# --- list attributes ---


@on_both
def test_match_attribute_on_lists_needs_a_value_that_all_devices_have(version):
    lists = [{"ints": [0, 1]}, {"ints": [1, 2]}, {"ints": [0, 2]}, {"strings": ["1"]}, {"int": 1}]
    assert chosen(version, lists, "matchAttribute", 3) == ["eth1", "eth2", "eth5"]
    assert chosen(version, lists[:4], "matchAttribute", 3) == []


@on_both
def test_distinct_attribute_on_lists_picks_devices_without_a_common_value(version):
    lists = [{"ints": [0, 1]}, {"int": 2}, {"ints": [1, 3]}, {"bools": [True, False]}]
    assert chosen(version, lists, "distinctAttribute", 3) == ["eth1", "eth2", "eth4"]


@on_both
@pytest.mark.parametrize("test", ["2 in {}", "{}.includes(2)", "{}.exists(n, n > 1)", "size({}) == 2"])
def test_cel_selector_can_read_a_list_attribute(version, test):
    devices = [o.device(f"eth{n}", attributes={"a": {"ints": [*range(1, n + 1)]}}) for n in (1, 2)]
    selector = o.cel(test.format(f'device.attributes["{o.DRIVER}"].a'))
    w = nics(devices=devices, kubernetes_version=version)
    assert w.place("pod", "A", requests=[o.request(selectors=[selector])]) == ["eth2"]


@pytest.mark.parametrize(
    ("attribute", "problem"),
    [
        ({"ints": [1, "2"]}, r"a\.ints\[1\]: is a string"),
        ({"bools": [None]}, r"a\.bools\[0\]: is null"),
        ({"strings": "x"}, r"a\.strings: is a string, not a list"),
        ({"versions": []}, "has not exactly one value"),
        ({"int": 1, "ints": [1]}, "has not exactly one value"),
    ],
)
def test_malformed_list_attribute_is_refused_with_its_path(attribute, problem):
    with pytest.raises(BadObject, match=problem):
        parse_slice(o.device_slice([o.device(attributes={"a": attribute})]))


@pytest.mark.parametrize("second", [{"version": "1.2.3+b"}, {"versions": ["1.2.3", "2.0.0"]}])
def test_build_metadata_in_version_attributes_is_compared_only_before_1_38(second):
    builds, both = [{"version": "1.2.3+a"}, second], ["eth1", "eth2"]
    assert [chosen(v, builds, "matchAttribute", 2) for v in (OLD, NEW)] == [[], both]
    assert [chosen(v, builds, "distinctAttribute", 2) for v in (OLD, NEW)] == [both, []]


# --- skipNodeOperations ---


@on_both
def test_skip_node_operations_needs_a_node_feature_and_is_copied_to_the_allocation(version):
    pool = (o.metadata_slice(), o.device_slice(skipNodeOperations=["*"]))
    w = World(o.node(), o.device_class(), *pool, kubernetes_version=version)
    assert "does not declare the feature DRAOptionalNodeOperations" in w.refuse("pod", "A").message
    w.turns()
    w.show(declaring("node-a", "DRAOptionalNodeOperations"))
    assert w.turns() == {"pod"}
    assert [r["skipNodeOperations"] for r in results(w.try_place("next", "A"))] == [["*"]]


def test_allocation_with_skip_node_operations_keeps_its_pod_off_nodes_without_the_feature():
    network = o.allocated(o.claim("network"), "port", pool="fabric", driver="other.example.com")
    del network["status"]["allocation"]["nodeSelector"]
    network["status"]["allocation"]["devices"]["results"][0]["skipNodeOperations"] = ["*"]
    w = nics(*o.equipped("node-b"), declaring("node-b", "DRAOptionalNodeOperations"), network)
    w.show(o.claim("nic", "A"), o.pod("pod", ["nic", "network"]))
    assert w.decide("pod").node == "node-b"


# --- capacity names ---


@respelt
@pytest.mark.parametrize("mode", ["ExactCount", "All"])
def test_since_1_38_a_request_may_name_a_capacity_with_or_without_its_domain(published, other, mode):
    def consumed(version):
        w = nics(devices=[slotted(published)], kubernetes_version=version)
        decision = w.try_place("pod", "A", requests=asking({other: "2"}, allocationMode=mode))
        return [result["consumedCapacity"] for result in results(decision)]

    assert (consumed(OLD), consumed(NEW)) == ([], [{published: "2"}])


@respelt
def test_request_by_the_other_form_of_a_capacity_name_fits_where_the_default_amount_does_not(
    published, other
):
    device = slotted(published, "4", default="4")
    w = nics(holder("old", {published: "1"}), devices=[device], kubernetes_version=NEW)
    assert w.place("pod", "A", requests=asking({other: "3"})) == ["eth1"]


def test_request_that_names_a_capacity_with_and_without_its_domain_is_refused():
    w = nics(kubernetes_version=NEW)
    assert f"{LONG} twice" in w.refuse("pod", "A", requests=asking({SHORT: "1", LONG: "1"})).message


@on_both
def test_capacity_of_a_foreign_domain_cannot_be_requested_by_its_short_name(version):
    w = nics(devices=[slotted("example.org/slots")], kubernetes_version=version)
    assert "has no capacity slots" in w.refuse("pod", "A", requests=asking({SHORT: "1"})).message


@on_both
@respelt
def test_device_is_not_overbooked_after_its_driver_changed_the_form_of_a_capacity_name(
    version, published, other
):
    w = nics(holder("old", {other: "2"}), devices=[slotted(published, "3")], kubernetes_version=version)
    assert w.place("fits", "A") == ["eth1"]
    assert "insufficient" in w.refuse("pod", "A").message
    assert w.lock("eth1").capacity == ((published, "3", "3"),)


def test_1_38_reads_the_qualified_name_of_a_capacity_published_in_both_forms():
    def consumed(version):
        device = o.device(slots=None, capacity=slotted(SHORT)["capacity"] | slotted(LONG, "3")["capacity"])
        w = nics(devices=[device], kubernetes_version=version)
        return [r["consumedCapacity"] for name in "abcd" for r in results(w.try_place(name, "A"))]

    assert consumed(OLD) == [{SHORT: "1", LONG: "1"}] * 2
    assert consumed(NEW) == [{LONG: "1"}] * 3


# --- admin access and counters ---


def test_since_1_38_admin_access_has_no_share():
    def fields(version):
        w = nics(kubernetes_version=version)
        (result,) = results(w.try_place("pod", requests=[o.request(adminAccess=True)]))
        return result.keys() & {"shareID", "consumedCapacity"}

    assert (fields(OLD), fields(NEW)) == ({"shareID", "consumedCapacity"}, set())


@pytest.mark.parametrize(("version", "amount", "found"), [(OLD, "2", 0), (NEW, "2", 1), (NEW, "3", 0)])
def test_since_1_38_admin_access_ignores_the_policy_but_not_the_size(version, amount, found):
    w = nics(devices=[slotted(LONG, validValues=["1"])], kubernetes_version=version)
    assert len(results(w.try_place("pod", requests=asking({LONG: amount}, adminAccess=True)))) == found


@on_both
@pytest.mark.parametrize("admin_first", [True, False])
def test_admin_access_closes_an_exclusive_device_only_to_its_own_claim(version, admin_first):
    def placed(*claims):
        w = nics(devices=[o.device(slots=None, allowMultipleAllocations=False)], kubernetes_version=version)
        made = {f"claim-{i}": requests for i, requests in enumerate(claims)}
        w.show(*(o.claim(name, "A", requests=made[name]) for name in made), o.pod("pod", list(made)))
        return [result["device"] for result in results(w.decide("pod"))]

    requests = [o.request("watch", adminAccess=True), o.request()][:: 1 if admin_first else -1]
    assert placed(requests[:1], requests[1:]) == ["eth1", "eth1"]
    assert placed(requests) == []


def with_counters(version, used):
    uses = [{"counterSet": "card", "counters": {"lanes": {"value": used}}}]
    devices = [o.device(name, consumesCounters=uses) for name in ("eth1", "eth2")]
    counters = [{"name": "card", "counters": {"lanes": {"value": "4"}}}]
    slices = (o.device_slice(devices, count=2), o.device_slice(name="c", count=2, sharedCounters=counters))
    return World(o.node(), o.device_class(), o.metadata_slice(count=3), *slices, kubernetes_version=version)


@pytest.mark.parametrize(("version", "found"), [(OLD, 0), (NEW, 2)])
def test_since_1_38_admin_access_ignores_counters(version, found):
    decision = with_counters(version, "4").try_place("pod", requests=[o.request(adminAccess=True, count=2)])
    assert len(results(decision)) == found


def test_since_1_38_a_negative_counter_makes_the_pool_invalid():
    w = with_counters(OLD, "-1")
    assert w.place("first", "A") == ["eth1"]
    w.engine.follow(NEW, w.now)
    assert "negative counter lanes" in w.refuse("pod", "A").message


# --- pods and classes ---


def test_device_class_with_an_extended_resource_request_still_serves_claims_normally():
    w = nics(o.device_class(extendedResourceRequest={"capacity": {"requests": {LONG: "2"}}}))
    assert [r["consumedCapacity"] for r in results(w.try_place("pod", "A"))] == [{LONG: "1"}]


def test_swap_and_pid_limits_do_not_count_as_pod_requests():
    containers = [{"name": "main", "resources": {"limits": {"swap": "1Gi", "cpu": "1"}}}]
    pod = parse_pod(o.pod("pod", containers=containers, resources={"limits": {"pids": "1024"}}))
    assert (pod.requests, pod.features) == ({"cpu": 1000}, {"PerPodPIDLimit"})


@pytest.mark.parametrize(
    ("spec", "container", "feature"),
    [
        ({"podNetwork": "Isolated"}, {}, "NetworkIsolatedPods"),
        ({"securityContext": {"seccompProfile": {"type": "OCI"}}}, {}, "SecurityProfileOCI"),
        ({}, {"securityContext": {"seccompProfile": {"type": "OCI"}}}, "SecurityProfileOCI"),
        ({}, {"securityContext": {"cgroupOptions": {"mountMode": "ReadOnly"}}}, "CgroupOptions"),
        ({}, {"hostCgroupNamespace": False}, "CgroupNamespacesSupport"),
    ],
)
def test_new_fields_of_pods_need_features_of_the_node(spec, container, feature):
    assert parse_pod(o.pod("pod", containers=[{"name": "main", **container}], **spec)).features == {feature}


@pytest.mark.parametrize("node", ["", "node-a"])
@pytest.mark.parametrize(
    ("key", "features"), [*((f"MLDSA{n}", {"PodCertificateMLDSA"}) for n in (44, 65, 87)), ("ED25519", set())]
)
def test_a_certificate_with_an_ml_dsa_key_needs_a_feature_of_the_node(node, key, features):
    sources = [{"serviceAccountToken": {}}, {"podCertificate": {"keyType": key}}]
    volumes = [{"name": "empty", "projected": {}}, {"name": "identity", "projected": {"sources": sources}}]
    assert parse_pod(o.pod("pod", nodeName=node, volumes=volumes)).features == features


def test_extra_node_allocatable_resources_in_the_pod_status_add_to_its_requests():
    extra = [{"containerName": name, "requests": {"cpu": cpu}} for name, cpu in (("main", "1"), ("", "4"))]
    pod = parse_pod(o.pod("pod", status={"extraNodeAllocatableResources": extra}, **o.cpu("2")))
    assert pod.requests == {"cpu": 6000}


def test_since_1_38_a_container_without_requests_is_scored_despite_pod_level_requests():
    containers = [*o.cpu("1")["containers"], {"name": "helper"}]
    pod = parse_pod(
        o.pod("pod", nodeName="node-a", containers=containers, resources={"requests": {"memory": "1"}})
    )
    assert [counted_by(pod, version).scored_requests for version in (OLD, NEW)] == [(1000, 1), (1100, 1)]


def test_since_1_38_the_overhead_in_the_status_of_a_pod_counts_once():
    status = {"allocatedResources": {"cpu": "4"}, "resources": {"requests": {"cpu": "4"}}}
    running = o.pod("running", nodeName="node-a", overhead={"cpu": "2"}, status=status, **o.cpu("2"))
    w = nics(running, o.claim("pod", "A"), o.pod("pod", **o.cpu("4")))
    placed = []
    for version in (OLD, NEW, OLD):
        w.engine.follow(version, w.now)
        placed.append(isinstance(w.decide("pod"), Placed))
    assert placed == [False, True, False]


@pytest.mark.parametrize(("selector", "fits"), [({"labelSelector": {}}, [True, False]), ({}, [True, True])])
def test_since_1_38_an_empty_selector_of_a_spread_counts_every_pod(selector, fits):
    spread = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}
    running = [o.pod(name, nodeName="node-a", resourceClaims=[]) for name in ("one", "two")]
    pod = o.pod("pod", topologySpreadConstraints=[spread | selector])
    w = nics(o.node("node-b"), *running, o.claim("pod", "A"), pod)
    placed = []
    for version in (OLD, NEW):
        w.engine.follow(version, w.now)
        placed.append(isinstance(w.decide("pod"), Placed))
    assert placed == fits


def test_since_1_38_the_uid_decides_between_equal_victims():
    running = [
        o.pod(name, uid=uid, nodeName="node-a", resourceClaims=[], **o.cpu("4")) for name, uid in ("a2", "b1")
    ]
    w = nics(*running, o.claim("pod", "A"), o.pod("pod", priority=10, **o.cpu("4")), kubernetes_version=NEW)
    assert w.decide("pod").victims == (("default", "a"),)


@pytest.mark.parametrize("selector", [{}, {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}])
@pytest.mark.parametrize(("version", "node"), [(OLD, "node-a"), (NEW, "node-b")])
def test_since_1_38_budgets_with_any_selector_protect_pods_without_labels(selector, version, node):
    bare = o.pod("bare", namespace="shop", nodeName="node-a", resourceClaims=[], **o.cpu("8"))
    del bare["metadata"]["labels"]
    other = o.pod("other", nodeName="node-b", priority=1, resourceClaims=[], **o.cpu("8"))
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": o.meta("all", "shop")}
    budget |= {"spec": {"selector": selector}, "status": {"disruptionsAllowed": 0}}
    w = nics(*o.equipped("node-b"), bare, other, budget, kubernetes_version=version)
    w.show(o.claim("pod", "A"), o.pod("pod", priority=10, **o.cpu("4")))
    assert w.decide("pod").node == node


# --- upgrades ---


def test_waiting_pods_are_decided_again_after_an_upgrade():
    w = nics()
    w.add("pod", "A", requests=asking({SHORT: "1"}))
    w.turns()
    w.engine.follow(OLD, w.now)
    assert (w.turns(), tuple(w.engine.state.assumed)) == (set(), ())
    w.engine.follow(NEW, w.now)
    assert (w.turns(), len(tuple(w.engine.state.assumed))) == ({"pod"}, 1)
