"""Python programs as a user of c90b21c wrote them. `Usage.around` and `Ledger.without` are later."""

import dataclasses
import uuid

import pytest
from harness.builders import objects

import kubernetes_cel
from affinity_driver import kube
from kubernetes_cel import types
from sharing_affinity import allocator, api, engine, nodes
from sharing_affinity.affinity import pools
from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import Hold, Ledger

pytestmark = [
    pytest.mark.usefixtures("old_program"),
    pytest.mark.filterwarnings("ignore:.* is deprecated; use:DeprecationWarning"),
]


def test_cel():
    environment = kubernetes_cel.Environment({"acme.size": types.int_}, container="acme.nic", cache_size=8)
    program = environment.compile("size + 1")
    assert program.evaluate({"acme.size": 2}) == 3
    assert program.estimate == kubernetes_cel.CostEstimate(min=2, max=2)
    assert isinstance(program.estimate, kubernetes_cel.CostEstimate)
    assert environment.compile("size + 1") is program


def test_a_search_without_an_engine():
    devices = api.parse_slice(objects.device_slice([objects.device(f"eth{n}") for n in (1, 2, 3)]))
    metadata = api.parse_metadata_slice(objects.metadata_slice())
    pool = pools.validate(objects.DRIVER, "node-a", [devices], [metadata], estimate=lambda _: 1)
    builder = allocator.Builder(
        allocator.pools_on_node([pool], "node-a", {}),
        {objects.CLASS: api.parse_class(objects.device_class())},
        lambda here, *_: [allocator.Candidate((*pool.id, d.name), d, pool) for d in here.devices],
    )
    claims = tuple(api.parse_claim(objects.claim(name)) for name in "xyz")
    problem = allocator.Problem(
        claims, builder.requests(claims), True, 100, lambda device: device[2] != "eth1"
    )
    assert not problem.settled((*pool.id, "eth1"))
    search = allocator.Search(
        problem, Ledger(), lambda pool, claim, name: Extracted(api.key_map({"subnet": "aba"[claim]}))
    )
    search.assert_pristine()
    assert [chosen.candidate.entry.name for (chosen,) in search.run().results] == ["eth2", "eth3", "eth2"]
    assert [type(chosen) for chosen in search.state()["results"]] == [allocator.Chosen] * 3


def test_a_ledger_without_a_claim():
    ledger, device = Ledger(), (objects.DRIVER, "node-a", "eth1")
    ledger.place("uid", [(device, Hold("uid", "default", "web", "nic", "", {}, ()))])
    with ledger.without(["uid"]):
        assert not ledger.occupancy(device).holds
    assert ledger.devices_of("uid") == (device,)


def test_an_engine_with_the_callers_queue():
    core, key, now = engine.Engine(), ("default", "web"), 2e9
    for raw in (*objects.equipped("node-a"), objects.device_class(), objects.claim("web", "a")):
        assert not core.observe(engine.Applied(raw)).pods
    assert core.observe(engine.Applied(objects.pod("web"))).pods == {key}
    while not isinstance(decision := core.decide(key, now, lambda: str(uuid.uuid4())), engine.Placed):
        before = core.finished
        core.extract(1000)
        assert core.finished > before, decision
    assert decision.node == "node-a"
    core.assume(decision)
    assert core.forget(decision.writes[0].uid).pods == {key}
    core.settle()
    assert not core.settle().pods


def test_values_from_their_old_arguments():
    assert engine.Options(True, True, frozenset(), False, 1, 2, 3, 4).grace == 4
    assert engine.Unplaced(engine.Reason.NO_NODE, "no {room}").message == "no {room}"
    assert engine.NotServed(engine.Reason.UNSUPPORTED, message="a group").message == "a group"
    assert engine.Changes(pods=frozenset({("default", "web")})).pods == {("default", "web")}
    assert engine.ClaimWrite("default", "web", "u", "1", {}, api.Record("", "", ())).uid == "u"
    with pytest.raises(TypeError):
        engine.Changes(pods=frozenset(), colour="red")

    selector = {
        "nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "In", "values": ["b"]}]}]
    }
    parsed = api.parse_slice(objects.device_slice([], nodeSelector=selector))
    assert parsed.node_selector_json == selector
    assert dataclasses.replace(parsed, node_selector_json=selector) == parsed
    pod = api.parse_pod(objects.pod("web"))
    assert api.Pod(*(getattr(pod, field.name) for field in dataclasses.fields(pod)[:20])) == pod


def test_usage():
    term = {"topologyKey": "zone", "labelSelector": {}}
    alone = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    plain, shy = api.parse_pod(objects.pod("plain")), api.parse_pod(objects.pod("shy", affinity=alone))
    usage = nodes.Usage()
    usage.assign(plain, "node-a")
    usage.assign(shy, "node-b")
    assert list(usage.placed()) == [(plain, "node-a"), (shy, "node-b")]
    assert list(usage.placed(["other"])) == []
    assert list(usage.repelling()) == [(shy, "node-b")]
    assert list(usage.repelling(shy)) == []
    assert [nodes for _, nodes in usage.around(shy)] == [{"node-a": 1}]


def test_checks_of_a_node():
    node, usage = api.parse_node(objects.node()), nodes.Usage()
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {}}
    alone = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    pod = api.parse_pod(objects.pod("new", priority=1, affinity=alone, **objects.cpu("6")))
    for counted, crowded in ((pod, False), (api.parse_pod(objects.pod("old", **objects.cpu("6"))), True)):
        usage.assign(counted, node.name)
        assert nodes.resource_fit(nodes.Demand(pod), node, usage.load(node.name)).preempting is crowded
        assert bool(nodes.Neighbours(pod, usage, {node.name: node}).reason(node)) is crowded
    assert not nodes.volume_reason(pod, node, {}, {})


def test_a_profile_reports_a_network():
    from affinity_driver.claims.report import DeviceReport, prepared_entries
    from affinity_driver.state.model import Phase, PreparedClaim, Share

    from affinity_driver.profiles.base import Profile

    def report(share):
        return DeviceReport(Profile.report(None, share).data, {"interfaceName": share.device})

    share = Share("nic", "node-a", "eth1", "s", {"subnet": "a"}, {})
    (entry,) = prepared_entries("d", PreparedClaim("u", "default", "web", Phase.COMPLETED, (share,)), report)
    assert entry["data"] == {"keys": {"subnet": "a"}, "settings": {}}
    assert entry["networkData"] == {"interfaceName": "eth1"}


def test_the_client(control_plane, namespace, tmp_path):
    loaded = kube.from_kubeconfig(control_plane.kubeconfig)
    client = kube.KubeClient(credentials=loaded, timeout=60)
    assert client.date().endswith(" GMT")
    event = next(client.watch("/api/v1/namespaces", {"fieldSelector": f"metadata.name={namespace}"}, 60))
    assert (event.type, event.object["metadata"]["name"]) == ("ADDED", namespace)

    account = kube.from_kubeconfig(control_plane.service_account_kubeconfig(namespace, "default"))
    (tmp_path / "token").write_text(account.bearer())
    own = kube.KubeClient(kube.Credentials(account.server, account.tls, token_file=tmp_path / "token"), 60)
    review = own.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", {"kind": "SelfSubjectReview"})
    assert review["status"]["userInfo"]["username"] == f"system:serviceaccount:{namespace}:default"
    with pytest.raises(kube.ApiError, match="not valid for"):
        kube.KubeClient(kube.Credentials(account.server, account.tls, server_name="other"), 60).date()
    with pytest.raises(kube.CredentialsError):
        kube.from_kubeconfig(tmp_path / "absent")
