"""The machines and pods of a history: as values for the judge, and as objects for the engine."""

from typing import NamedTuple

from harness.builders import objects as o
from harness.builders import volumes as v
from harness.builders.apps import template
from harness.builders.volumes import HOST, ZONE
from harness.control_plane import labelled
from harness.engine.node_groups import POOL

CPUS, SLOTS, UNITS = 8, 4, 2
GPU = "gpu.example.com"
ZONES = ("a", "b")
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


class Machine(NamedTuple):
    """The nodes of a history. ``units``: what each device draws from the counter of its node."""

    units: dict[str, int]
    agent: bool = False
    """Whether a DaemonSet runs a pod on each."""


ONE_DEVICE = Machine({"eth0": 0})
PLAIN = Machine({"eth0": 0, "eth1": 0})
SPLIT = Machine({"half-0": 1, "half-1": 1, "whole": 2})


class Tenancy(NamedTuple):
    """The rules of the driver for namespaces: the lock limit of each (0: none), and ``shareWithin``."""

    limit: int = 0
    share_within: bool = False
    source: str = ""
    """Where its keys come from: see `labelled`."""


class Want(NamedTuple):
    """A claim. Without a ``name``, each pod has its own. Without a subnet, it has no key."""

    subnet: str
    slots: int = 1
    count: int = 1
    name: str = ""
    source: str = ""


class Ask(NamedTuple):
    """The pods of one workload. ``volume`` is ReadWriteOncePod. ``disk`` serves one pod of each node."""

    app: str
    wants: tuple[Want, ...] = ()
    cpu: int = 1
    priority: int = 0
    preempts: bool = True
    zone: str = ""
    avoids: str = ""
    spreads: bool = False
    volume: str = ""
    disk: str = ""
    gang: int = 0
    spare: int | None = None
    """The maxUnavailable of its PodDisruptionBudget."""
    grace: int = 10
    controller: str = "ReplicaSet"
    crashes: bool = False
    """Its pods never become ready, and its budget always allows the eviction of such pods."""
    whole: bool = False
    """Its gang is disrupted as a whole."""
    stays: bool = False
    """Its pods opt out of repacking."""
    warmup: int = 0
    min_ready: int = 0
    """Seconds from the bind of a pod until it is ready, and from then until it is available."""
    gpu: bool = False
    """Its pods also have a claim that kube-scheduler allocates."""
    namespace: str = "default"
    """Names of pods are unique across namespaces. Only ``default`` has volumes and shared claims."""
    revision: int = 0
    """Grows with each change of its pod template. A Deployment is recreated, unless it surges."""
    ordered: bool = False
    """Its StatefulSet creates a pod only when all earlier ones are available."""
    surges: bool = False
    """Its Deployment may start a new pod before an old one ends."""

    @property
    def revision_name(self):
        return (
            f"{self.app}-r{self.revision}" if self.revision or self.controller == "Deployment" else self.app
        )

    @property
    def template_name(self):
        """A rollout that changes only a label keeps its ResourceClaimTemplates."""
        return self.app if self.wants and self.wants[0].source == labelled.ALONE else self.revision_name

    def claims(self, pod):
        return {want.name or f"{pod}-{index}": want for index, want in enumerate(self.wants)}


AGENT = Ask("agent", priority=1000, controller="DaemonSet")
SHARED = (Want("a", name="uplink"), Want("b", 2, name="backbone"))


def draw_machine(random):
    return random.choice((PLAIN, PLAIN, SPLIT))._replace(agent=random.random() < 0.3)


def draw_workload(random, app):
    """Return an `Ask`, and the number of its pods."""

    def sometimes(share, *values, usual=""):
        return random.choice(values) if random.random() < share else usual

    def want():
        subnet = sometimes(0.97, *"abcd")
        return Want(subnet, random.choice((1, 1, 1, 2, 4)), sometimes(0.1, 2, usual=1))

    replicas, cpu = random.choice((1, 1, 2, 3, 4)), random.choice((0, 1, 1, 2, 3, 5))
    if random.random() < 0.12:
        return Ask(app, cpu=random.choice((2, 5)), preempts=False), random.randint(1, 2)
    wants = (want(), *sometimes(0.15, [want()], usual=[]))
    if gang := sometimes(0.1, 2, 3, usual=0):
        return Ask(app, wants, cpu, gang=gang, controller="", whole=random.random() < 0.5), gang
    shared = sometimes(0.15, *SHARED)
    zone = sometimes(0.1, *ZONES)
    ask = Ask(
        app,
        (shared, *wants[1:]) if shared else wants,
        cpu,
        priority=random.choice((0, 0, 0, 10, 100)),
        preempts=random.random() < 0.9,
        zone=zone,
        avoids=sometimes(0.15, app, app, "agent", "w0"),
        spreads=not zone and random.random() < 0.1,
        volume=sometimes(0.1, "data"),
        disk=sometimes(0.1, "lun"),
        spare=sometimes(0.2, 0, 1, usual=None),
        grace=random.choice((0, 10, 25)),
        controller=sometimes(0.7, "ReplicaSet"),
        crashes=random.random() < 0.15,
    )
    return ask, replicas


def setting(tenancy=None):
    """The objects that every history has."""
    limit, share_within, source = tenancy or Tenancy()
    rules = {"lockLimits": {"default": limit}} if limit else {}
    return [
        o.affinity_driver(
            labelled.extractors(source, o.SUBNET),
            **rules | ({"shareWithin": "Namespace"} if share_within else {}),
        ),
        o.fence_rule(added="2025-01-01T00:00:00Z"),
        v.volume("data", storage_class="", phase="Bound"),
        v.claim("data", "data", storage_class="", accessModes=["ReadWriteOncePod"]),
        *(claim(want.name, want._replace(source=source)) for want in SHARED),
    ]


def node(name, zone):
    return o.node(name, {**POOL, ZONE: zone}, allocatable={"cpu": str(CPUS)})


def slices(name, machine):
    def drawing(units):
        return {"consumesCounters": [{"counterSet": "card", "counters": _units(units)}]} if units else {}

    devices = [o.device(one, str(SLOTS), fence=False, **drawing(n)) for one, n in machine.units.items()]
    if not any(machine.units.values()):
        return [o.device_slice(devices, pool=name)]
    counters = [{"name": "card", "counters": _units(UNITS)}]
    return [
        o.device_slice(devices, pool=name, count=2),
        o.device_slice(name=f"{name}-counters", pool=name, count=2, sharedCounters=counters),
    ]


def _units(number):
    return {"units": {"value": str(number)}}


def claim(name, want):
    _, subnet = labelled.split(want.source, want.subnet)
    return o.claim(name, subnet, requests=[o.request(slots=str(want.slots), count=want.count)])


def gpus():
    """An ordinary device that never runs out."""
    devices = [o.device("gpu", None, fence=False)]
    selectors = [o.cel(f'device.driver == "{GPU}"')]
    return [
        o.device_class("gpu", selectors=selectors),
        o.device_slice(devices, pool="gpu", driver=GPU, allNodes=True),
    ]


def templates(ask):
    claims = {index: claim("", want) for index, want in enumerate(ask.wants) if not want.name}
    claims |= {"gpu": o.claim("", requests=[o.request(device_class="gpu")])} if ask.gpu else {}
    for entry, raw in claims.items():
        yield {**template("", raw["spec"]), "metadata": o.meta(f"{ask.template_name}-{entry}", ask.namespace)}


def claim_of(pod, template):
    name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
    entry = template["metadata"]["name"].rpartition("-")[2]
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid, "controller": True}
    metadata = {
        "namespace": pod["metadata"]["namespace"],
        "uid": f"{uid}-{entry}",
        "ownerReferences": [owner],
        "annotations": {"resource.kubernetes.io/pod-claim-name": f"c{entry}"},
    }
    return {**o.claim(f"{name}-{entry}", **metadata), **template["spec"]}


def controller(ask, replicas):
    sample = {"metadata": {"labels": _own_labels(ask)}, "spec": pod("", ask, "", "")["spec"]}
    raw = {
        "apiVersion": "batch/v1" if ask.controller == "Job" else "apps/v1",
        "kind": ask.controller,
        "metadata": o.meta(ask.app, ask.namespace, ask.app),
        "spec": {
            "parallelism" if ask.controller == "Job" else "replicas": replicas,
            "minReadySeconds": ask.min_ready,
            "selector": _selector(ask.app),
            "template": sample,
        },
    }
    if ask.controller == "Deployment":
        raw["spec"]["strategy"] = {"type": "RollingUpdate" if ask.surges else "Recreate"}
    elif ask.controller == "StatefulSet":
        raw["spec"]["podManagementPolicy"] = "OrderedReady" if ask.ordered else "Parallel"
        raw["status"] = {"updateRevision": ask.revision_name}
    return raw


def replica_set(ask, replicas):
    """The ReplicaSet of one revision of a Deployment."""
    raw, name = controller(ask._replace(controller="ReplicaSet"), replicas), ask.revision_name
    raw["metadata"] = o.meta(name, ask.namespace, name, ownerReferences=[_owner("Deployment", ask.app)])
    raw["spec"]["template"] = controller(ask, replicas)["spec"]["template"]
    raw["spec"]["template"]["metadata"]["labels"] = _labels(ask)
    return raw


def _owner(kind, name):
    return {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}


def _labels(ask):
    revisions = {
        "Deployment": {"pod-template-hash": f"r{ask.revision}"},
        "StatefulSet": {"controller-revision-hash": ask.revision_name},
    }
    return _own_labels(ask) | revisions.get(ask.controller, {})


def _own_labels(ask):
    value = ask.wants and labelled.split(ask.wants[0].source, ask.wants[0].subnet)[0]
    return {"app": ask.app} | ({labelled.LABEL: value} if value else {})


def pod(name, ask, created, uid):
    entries, statuses = [], []
    for index, shared in (*enumerate(want.name for want in ask.wants), *[("gpu", "")] * ask.gpu):
        own = {"resourceClaimTemplateName": f"{ask.template_name}-{index}"}
        source = {"resourceClaimName": shared} if shared else own
        entries.append({"name": f"c{index}", **source})
        statuses += [] if shared else [{"name": f"c{index}", "resourceClaimName": f"{name}-{index}"}]
    spec = {
        **o.cpu(str(ask.cpu)),
        "resourceClaims": entries,
        "priority": ask.priority,
        "preemptionPolicy": "PreemptLowerPriority" if ask.preempts else "Never",
        "terminationGracePeriodSeconds": ask.grace,
        "nodeSelector": {ZONE: ask.zone} if ask.zone else {},
        "volumes": v.mounts(ask.volume) if ask.volume else [],
    }
    if ask.warmup:
        spec["containers"][0]["readinessProbe"] = {"tcpSocket": {"port": 8000}}
    if ask.disk:
        iscsi = {"targetPortal": "portal", "iqn": f"iqn.2026-01.com.example:{ask.disk}", "lun": 0}
        spec["volumes"].append({"name": ask.disk, "iscsi": iscsi})
    if ask.avoids:
        term = {"topologyKey": HOST, "labelSelector": _selector(ask.avoids)}
        spec["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
    if ask.spreads:
        rule = {"topologyKey": ZONE, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
        spec["topologySpreadConstraints"] = [{**rule, "labelSelector": _selector(ask.app)}]
    if ask.gang:
        spec["schedulingGroup"] = {"podGroupName": ask.app}
    status = {"phase": "Pending", "resourceClaimStatuses": statuses}
    raw = o.pod(name, namespace=ask.namespace, created=created, uid=uid, status=status, **spec)
    raw["metadata"]["labels"] = _labels(ask)
    raw["metadata"]["annotations"] = {"karpenter.sh/do-not-disrupt": "true"} if ask.stays else {}
    if ask.controller == "Deployment":
        raw["metadata"]["ownerReferences"] = [_owner("ReplicaSet", ask.revision_name)]
    elif ask.controller:
        raw["metadata"]["ownerReferences"] = [_owner(ask.controller, ask.app)]
    return raw


def pod_group(ask):
    return {
        "apiVersion": "scheduling.k8s.io/v1beta1",
        "kind": "PodGroup",
        "metadata": o.meta(ask.app, ask.namespace),
        "spec": {
            "schedulingPolicy": {"gang": {"minCount": ask.gang}},
            "disruptionMode": {"all" if ask.whole else "single": {}},
        },
    }


def budget(ask, allowed):
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": o.meta(ask.app, ask.namespace),
        "spec": {
            "selector": _selector(ask.app),
            "maxUnavailable": ask.spare,
            "unhealthyPodEvictionPolicy": "AlwaysAllow" if ask.crashes else "IfHealthyBudget",
        },
        "status": {"disruptionsAllowed": allowed, "observedGeneration": 0, "expectedPods": 1},
    }


def _selector(app):
    return {"matchLabels": {"app": app}}
