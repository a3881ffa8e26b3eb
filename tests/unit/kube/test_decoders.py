"""The watch of pods decodes few fields, and replicas share a parse. Neither changes what the operator sees.

The reference decodes everything, and parses without any cache. All input is seeded.
"""

import copy
import json
from collections.abc import Callable, Iterator
from random import Random
from typing import Any
from unittest.mock import Mock, patch

import pytest
from harness.builders import real_pods
from harness.builders.objects import EPOCH, JSON
from harness.control_plane.background import in_background
from harness.plugins import sizes
from harness.runtime.controllers import controller

from sharing_affinity.api import BadObject, Pod, names, parse_pod
from sharing_affinity.api.core import pods
from sharing_affinity.api.core.pod_fields import POD_FIELDS
from sharing_affinity.api.core.replicas import DELETION_COST, INDEX_FAILURES
from sharing_affinity.api.parsing.decoding import _leniently, decode
from sharing_affinity.api.parsing.reader import Fields, Reader, _pick
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, PREEMPTION
from sharing_affinity.kube.decoders import decoders
from sharing_affinity.kube.kinds import FEEDS, PODS
from sharing_affinity.kube.reflector import Known
from sharing_affinity.runtime.reporting.conditions import PodConditions

Path = tuple[str, ...]
NARROW = decoders(PODS)
FUTURE = "fieldOfTomorrow"


def with_everything(pod: JSON) -> JSON:
    """Give a pod the fields that ordinary pods lack."""
    pod = copy.deepcopy(pod)
    size = {"requests": {"cpu": "3"}, "limits": {"memory": "1Gi", "pids": "9"}}
    security = {"cgroupOptions": {"mountMode": "Writable"}, "seccompProfile": {"type": "OCI"}}
    container = {
        "name": "sidecar",
        "image": "sidecar:1",
        "restartPolicy": "Always",
        "restartPolicyRules": [{"action": "RestartAllContainers"}],
        "hostCgroupNamespace": True,
        "resources": size,
        "ports": [{"containerPort": 1, "hostPort": 80, "hostIP": "192.0.2.1", "protocol": "UDP"}],
        "securityContext": security,
        "volumeMounts": [{"name": "data", "bindMountOptions": ["noexec"]}],
    }
    term = {"topologyKey": "zone", "labelSelector": {}, "matchLabelKeys": ["pod-template-hash"]}
    sources = {
        "persistentVolumeClaim": {"claimName": "data"},
        "ephemeral": {"volumeClaimTemplate": {}},
        "projected": {"sources": [{"podCertificate": {"keyType": "MLDSA65"}}]},
        "iscsi": {"iqn": "disk", "readOnly": True},
        "rbd": {"monitors": ["a"], "image": "disk"},
        "gcePersistentDisk": {"pdName": "disk"},
        "azureDisk": {"diskURI": "disk"},
        **{source: {"volumeID": "disk"} for source in ("awsElasticBlockStore", "cinder", "portworxVolume")},
    }
    pod["metadata"]["annotations"] |= {
        "karpenter.sh/do-not-disrupt": "false",
        "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
        names.DELETE_BY_DEVICE_ANNOTATION: "true",
        DELETION_COST: "-7",
        INDEX_FAILURES: "2",
    }
    pod["spec"] |= {
        **{field: [copy.deepcopy(container)] for field in ("initContainers", "ephemeralContainers")},
        "volumes": [{"name": source.lower(), source: value} for source, value in sources.items()],
        "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": "nic", FUTURE: 1}],
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}},
        "topologySpreadConstraints": [{**term, "maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}],
        "nodeSelector": {"disk": "ssd"},
        "schedulingGates": [{"name": "wait"}],
        "workloadRef": {"podGroup": "gang"},
        "activeDeadlineSeconds": 60,
        "hostname": "zero",
        "securityContext": security,
        "resources": size,
        "overhead": {"cpu": "10m"},
        "hostNetwork": True,
        "hostUsers": False,
        "podNetwork": "Isolated",
    }
    pod["spec"]["containers"].append({**copy.deepcopy(container), "name": "second"})
    plan = '{"version":1,"node":"a","devices":[["d","p","eth1"]],"victims":["uid"]}'
    conditions = [
        {"type": "PodResizePending", "reason": "Infeasible"},
        {"type": "DisruptionTarget", "reason": "EvictionByEvictionAPI"},
        {"type": CLAIMS_ALLOCATED, "reason": "Waiting", "message": "no device"},
        {"type": PREEMPTION, "message": plan},
    ]
    reported = {"resources": size, "allocatedResources": {"cpu": "4"}}
    pod["status"] |= {
        "extendedResourceClaimStatus": {"resourceClaimName": "extended", "requestMappings": []},
        "conditions": [
            *pod["status"].get("conditions", ()),
            *({**condition, "status": "True", "lastTransitionTime": EPOCH} for condition in conditions),
        ],
        "nominatedNodeName": "node-b",
        "initContainerStatuses": [{"name": "sidecar", **reported}],
        "extraNodeAllocatableResources": [{"requests": {"cpu": "1"}}],
        **({} if "nodeName" in pod["spec"] else reported),
    }
    return pod


def samples() -> list[JSON]:
    plain = [pod for number in (2, 3) for _, pod in real_pods.life(number, 0, "a", claim=number == 3)[:-1]]
    plain.insert(1, real_pods.refused(real_pods.created(3, 1, claim=True)))
    return json.loads(json.dumps([*plain, *map(with_everything, plain)]))


SAMPLES = samples()


def line(pod: object) -> bytes:
    return json.dumps({"type": "MODIFIED", "object": pod}, separators=(",", ":")).encode()


# --- the reference ------------------------------------------------------------------------------------------


class Spy(dict[str, Any]):
    """An object that notes which fields are asked for, also absent ones. `once` does not cache it."""

    path: Path
    reads: set[Path]

    def get(self, key: str, default: Any = None) -> Any:
        self.reads.add((*self.path, key))
        return super().get(key, default)

    def __getitem__(self, key: str) -> Any:
        self.reads.add((*self.path, key))
        return super().__getitem__(key)

    def __contains__(self, key: object) -> bool:
        self.reads.add((*self.path, str(key)))
        return super().__contains__(key)

    def __iter__(self) -> Iterator[str]:
        self.reads.add((*self.path, "(its names)"))
        return super().__iter__()

    def keys(self) -> Any:
        self.reads.add((*self.path, "(all)"))
        return super().keys()

    def items(self) -> Any:
        self.reads.add((*self.path, "(all)"))
        return super().items()

    def values(self) -> Any:
        self.reads.add((*self.path, "(all)"))
        return super().values()


def spied(value: Any, reads: set[Path], path: Path = ()) -> Any:
    if isinstance(value, list):
        return [spied(item, reads, path) for item in value]
    if not isinstance(value, dict):
        return value
    spy = Spy({key: spied(inner, reads, (*path, key)) for key, inner in value.items()})
    spy.path, spy.reads = path, reads
    return spy


def whole(metadata: Reader, spec: Reader, status: Reader, _resizes: object) -> Reader:
    """In place of `_common_part`: leave out nothing."""
    return Reader({"metadata": metadata.data, "spec": spec.data, "status": status.data}, "", spec.document)


def view(raw: object) -> Pod | str:
    try:
        return parse_pod(raw)
    except BadObject as error:
        return str(error)


def reference_view(raw: object) -> Pod | str:
    with patch.object(pods, "_common_part", whole):
        return view(spied(raw, set()))


def kept(decoder: Callable[[bytes], Any], text: bytes) -> str:
    """Show the listed fields of an event, or the error. Unlike ==, this tells 1 from 1.0 and from true."""
    try:
        return repr(_pick(decoder(text), {"type": None, "object": POD_FIELDS}))
    except ValueError as error:
        return f"refused: {error}"


# --- nothing reads a field that is dropped ------------------------------------------------------------------


def is_listed(path: Path, fields: Fields | None) -> bool:
    return fields is None or not path or (path[0] in fields and is_listed(path[1:], fields[path[0]]))


async def test_the_operator_reads_only_fields_that_are_decoded() -> None:
    """The pods take the way of the watch: to the engine, and to all that the controller reports to."""
    reads: set[Path] = set()
    conditions = PodConditions(Mock(), pacer=Mock(), clock=lambda: 0.0, wall=Mock(), leading=lambda: False)
    tested, known = controller(conditions=conditions), Known(PODS)
    events = [*(("MODIFIED", pod) for pod in SAMPLES), ("DELETED", SAMPLES[-1])]
    with patch.object(pods, "_common_part", whole):
        async with in_background(tested.run()):
            for version, (kind, pod) in enumerate(events, 1):
                raw = spied({**pod, "metadata": {**pod["metadata"], "resourceVersion": str(version)}}, reads)
                await tested.deliver(PODS, known.event({"type": kind, "object": raw}))
            await tested.ask(lambda engine: None)

    assert {("spec", "containers", "image"), ("status", "conditions", "message")} <= reads
    # The names in a volume are only searched for the listed sources.
    dropped = {path for path in reads if not is_listed(path, POD_FIELDS)} - {
        ("spec", "volumes", "(its names)")
    }
    assert not dropped, "add these fields to api/core/pod_fields.py, and to with_everything"


def test_the_samples_are_valid() -> None:
    views = [parse_pod(pod) for pod in SAMPLES]
    assert views[-1].unsupported == (f"spec.resourceClaims[0].{FUTURE}",)


# --- equal results ------------------------------------------------------------------------------------------

ODD: list[Any] = [None, True, False, 0, 1, -1, 1.0, 1.5, 2**70, "", "x", "é😀", [], [None], [[]], [{}], {}]
ODD += [{FUTURE: 1}, [{FUTURE: {"a": []}}], "Always", "Pending", "PodResizePending", "True"]
#: What Go accepts but is not Unicode, what only some decoders accept, and what none does.
PIECES = [b"\xff", b"\xe2\x82", b"\xed\xa0\x80", rb"\ud800", rb"\udc00\ud800", rb"\ud83d\ude00", rb"\u0000"]
PIECES += [rb"\\", rb"\"", rb"\x", rb"\u12", b"\x01", b'"', b",", b"}", b"]", b" ", b""]
VALUES = [b"1e400", b"NaN", b"-0", b"-0.0", b"01", b"1.", b"1E2", b"18446744073709551616", b"nul", b"[1,]"]


def places(value: Any) -> Iterator[tuple[Any, Any]]:
    for key in (
        list(value) if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ()
    ):
        yield value, key
        if key != "managedFields":
            yield from places(value[key])


def changed(chance: Random) -> JSON:
    pod = json.loads(json.dumps(chance.choice(SAMPLES)))
    for holder, key in chance.sample(list(places(pod)), chance.randint(1, 3)):
        if isinstance(holder, dict) and chance.random() < 0.4:
            holder[FUTURE] = holder.pop(key)
        else:
            holder[key] = copy.deepcopy(chance.choice(ODD))
    return pod


def damaged(chance: Random) -> bytes:
    text = line(chance.choice(SAMPLES))
    at = chance.randrange(len(text))
    if chance.random() < 0.7:
        return text[:at] + chance.choice(PIECES) + text[at + chance.randrange(2) :]
    # A further field, or a second one of the same name.
    at = text.rindex(b"{", 0, at + 1) + 1
    name = chance.choice((b"name", rb"n\u0061me", b"priority", b"spec", b"labels", FUTURE.encode()))
    return b'%s"%s":%s,%s' % (text[:at], name, chance.choice(VALUES), text[at:])


def assert_equal(text: bytes) -> None:
    assert kept(NARROW.event, text) == kept(decode, text) == kept(_leniently, text), text
    try:
        narrow, full = (decoder(text).get("object") for decoder in (NARROW.event, decode))
    except ValueError:
        return
    expected = repr(reference_view(full))
    # The second parse comes from the cache. Commands parse whole pods.
    assert [repr(view(raw)) for raw in (narrow, narrow, full)] == [expected] * 3, text


def test_valid_pods_are_read_alike() -> None:
    for pod in SAMPLES:
        assert_equal(line(pod))


@pytest.mark.parametrize("runs", [False, True])
def test_no_cache_hides_an_invalid_field(runs) -> None:
    """No field accepts this value. So a cache must tell it apart in each field that is read."""
    pod = real_pods.created(2, 0, claim=True)
    pod = with_everything(real_pods.started(real_pods.bound(pod, "a")) if runs else pod)
    pod = json.loads(json.dumps(pod))
    del pod["metadata"]["managedFields"]
    for holder, key in list(places(pod)):
        valid, holder[key] = holder[key], [[]]
        assert view(NARROW.event(line(pod))["object"]) == reference_view(pod), key
        holder[key] = valid


@pytest.mark.parametrize("seed", sizes.first(1, range(40)))
def test_pods_with_missing_unknown_and_invalid_fields_are_read_alike(seed: int) -> None:
    chance = Random(seed)
    for _ in range(150):
        assert_equal(line(changed(chance)))


@pytest.mark.parametrize("seed", sizes.first(1, range(40)))
def test_damaged_text_is_read_or_refused_alike(seed: int) -> None:
    chance = Random(seed)
    for _ in range(150):
        assert_equal(damaged(chance))


@pytest.mark.parametrize("text", [b"", b"null", b"[]", b"[{}]", b"1", b"{}", b"{} {}", b'{"object":"x"}'])
def test_other_documents_are_read_or_refused_alike(text: bytes) -> None:
    assert kept(NARROW.event, text) == kept(decode, text) == kept(_leniently, text)


def test_errors_and_bookmarks_keep_their_fields() -> None:
    error = {"type": "ERROR", "object": {"code": 429, "message": "busy", "details": {"retryAfterSeconds": 1}}}
    bookmark = {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "7"}}}
    for event in (error, bookmark):
        assert NARROW.event(json.dumps(event).encode()) == event


@pytest.mark.parametrize("odd", [b"1", b"[" * 5000 + b"]" * 5000, b'"\xff"', rb'"\ud800"'], ids=len)
@pytest.mark.parametrize("field", [b"dnsPolicy", b"nodeName"])
def test_one_odd_pod_does_not_prevent_reading_a_page(field: bytes, odd: bytes) -> None:
    page = {"metadata": {"resourceVersion": "7", "continue": "more"}, "items": SAMPLES}
    text = json.dumps(page).encode().replace(b'"%s": ' % field, b'"%s":%s,"was":' % (field, odd), 1)

    narrow, full = NARROW.page(text), decode(text)

    assert narrow["metadata"] == page["metadata"]
    assert list(map(view, narrow["items"])) == list(map(view, full["items"]))


# --- the gain -----------------------------------------------------------------------------------------------


def test_unread_fields_are_not_decoded() -> None:
    for pod in SAMPLES:
        assert NARROW.event(line(pod))["object"] == _pick(pod, POD_FIELDS) != pod
        assert NARROW.page(json.dumps({"items": [pod]}).encode())["items"] == [_pick(pod, POD_FIELDS)]


def test_other_kinds_are_decoded_whole() -> None:
    assert {decoder for kind in FEEDS if kind is not PODS for decoder in decoders(kind)} == {decode}


def test_replicas_share_a_parse() -> None:
    """One parse serves until the containers have a status, and a second one afterwards."""
    with patch.object(pods, "_controller", wraps=pods._controller) as parsed:
        for index in range(5):
            before = None
            for _, raw in real_pods.life(5981, index, f"node-{index}", claim=True):
                pod = parse_pod(NARROW.event(line(raw))["object"])
                assert pods.with_parts_of(before or pod, pod) == pod
                assert before is None or pod.requests is before.requests
                before = pod
    assert parsed.call_count == 2
