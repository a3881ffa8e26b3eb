"""Random clusters and probe pods for the comparison with kube-scheduler. Each seed is one world."""

import itertools
from random import Random

from harness.builders import objects as o
from harness.builders import volumes as v
from harness.builders.volumes import CSI, HOST, ZONE

NAMESPACES = {"default": {"team": "red"}, "shop": {"team": "red"}, "batch": {"team": "blue"}}
PRIORITIES = {"low": 10, "middle": 20, "high": 30}
APPS, ZONES = ("web", "db", "cache"), ("a", "b", "c")
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
LVM, EBS = "lvm.example.com", "ebs.csi.aws.com"
GPU, GPU_DRIVER = "nvidia.com/gpu", "gpu.nvidia.com"
CONTAINER = {"name": "main", "image": "none"}
TAINTS = {"gpu": "NoSchedule", "broken": "NoExecute", "spot": "PreferNoSchedule", "old": "PreferNoSchedule"}


def made(api, kind, name, namespace="", labels=None, **fields):
    metadata = {"name": name, "namespace": namespace, "labels": labels or {}}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}


def common():
    """Yield the objects that all worlds share."""
    for name, value in PRIORITIES.items():
        yield made("scheduling.k8s.io/v1", "PriorityClass", name, value=value)
    yield made("scheduling.k8s.io/v1", "PriorityClass", "polite", value=40, preemptionPolicy="Never")
    yield o.device_class()
    yield o.device_class(
        "gpu", selectors=[o.cel(f'device.driver == "{GPU_DRIVER}"')], extendedResourceName=GPU
    )
    yield v.csi_driver(LVM, storageCapacity=True, preventPodSchedulingIfMissing=True)
    yield v.storage_class("local")
    yield v.storage_class("zonal", CSI, zones=ZONES[:2])
    yield v.storage_class("lvm", LVM)
    yield v.storage_class("in-tree", "kubernetes.io/aws-ebs")
    yield v.storage_class("immediate", CSI, "Immediate")
    choices = [
        {
            "name": speed,
            "deviceClassName": o.CLASS,
            "selectors": [o.cel(f'device.attributes["{o.DRIVER}"].speed == "{speed}"')],
        }
        for speed in ("fast", "medium", "slow")
    ]
    for namespace in NAMESPACES:
        yield o.claim("any", "a", namespace=namespace)
        yield o.claim(
            "fastest", "a", namespace=namespace, requests=[{"name": "nic", "firstAvailable": choices}]
        )
        for app in APPS:
            labels = {"app": app, "set": app}
            template = {"metadata": {"labels": labels}, "spec": {"containers": [CONTAINER]}}
            spec = {"selector": {"matchLabels": labels}, "template": template}
            yield made("apps/v1", _owner_kind(app), app, namespace, spec=spec)


def _owner_kind(app):
    return "StatefulSet" if app == "db" else "ReplicaSet"


def _limits(pod):
    return pod["spec"]["containers"][0]["resources"].setdefault("limits", {})


class World(Random):
    """``objects`` exist before the ``running`` pods and the ``probes``. ``owned``: PVCs by pod name."""

    def __init__(self, seed, probes):
        super().__init__(seed)
        self._numbers = itertools.count()
        self.nodes = [f"n{index}" for index in range(self.randint(6, 15))]
        self.objects, self.owned, self._mounted, self._listeners = [], {}, [], {}
        for name in self.nodes:
            self.objects += [self._node(name), *self._storage_of(name)]
            speed = self.choice(("fast", "medium", "slow", "slow", "unknown"))
            device = o.device(fence=False, attributes={"speed": {"string": speed}})
            self.objects.append(o.device_slice([device], pool=name))
        for namespace, app in itertools.product(NAMESPACES, APPS):
            self.objects += self._groups(namespace, app)
        self.running = [self._running(node) for node in self.nodes for _ in range(self.randint(0, 4))]
        # Different start times leave kube-scheduler no free choice among victims.
        for minute, pod in enumerate(self.sample(self.running, len(self.running))):
            pod["status"] = {"phase": "Running", "startTime": f"2026-01-01T00:{minute:02}:00Z"}
        self.probes = [self._preemptor() if self.one_in(5) else self._probe() for _ in range(probes)]
        self._add_gpus(Random(seed))

    def one_in(self, number):
        return self.randrange(number) == 0

    def _name(self, prefix):
        return f"{prefix}-{next(self._numbers)}"

    def _few(self, make):
        return [make() for _ in range(self.choice((1, 1, 2)))]

    def _node(self, name):
        labels = {
            ZONE: self.choice(ZONES),
            "rack": str(self.randrange(5)),
            "disk": self.choice(("ssd", "hdd")),
        }
        sizes = {"cpu": self.choice("2448"), "memory": self.choice(("4Gi", "8Gi", "16Gi"))}
        node = o.node(
            name,
            {key: value for key, value in labels.items() if not self.one_in(8)},
            taints=[
                {"key": key, "effect": effect}
                for key, effect in TAINTS.items()
                if self.one_in(5 if effect == "PreferNoSchedule" else 12)
            ],
            unschedulable=self.one_in(12),
            allocatable={
                **sizes,
                "pods": self.choice(("3", "20", "20", "20")),
                "example.com/seat": self.choice("012"),
            },
        )
        node["status"]["declaredFeatures"] = ["RestartAllContainersOnContainerExits"] * self.randrange(2)
        return node

    def _groups(self, namespace, app):
        if self.one_in(2):
            selector = self.choice(({"app": app}, {"app": app}, {"tier": "front"}, None))
            yield made("v1", "Service", app, namespace, spec={"selector": selector, "clusterIP": "None"})
        if self.one_in(2):
            spec = {"selector": self._selector(), "minAvailable": 1}
            status = {"disruptionsAllowed": self.choice((0, 0, 1))}
            yield made("policy/v1", "PodDisruptionBudget", app, namespace, spec=spec, status=status)

    def _add_gpus(self, random):
        """A node has GPUs of a device plugin, or of a driver that kube-scheduler allocates from, or none."""
        for node in [raw for raw in self.objects if raw["kind"] == "Node"]:
            name, source = node["metadata"]["name"], random.choice(("plugin", "driver", "both", ""))
            if source in ("plugin", "both"):
                node["status"]["allocatable"][GPU] = random.choice("012")
            if source in ("driver", "both"):
                gpus = [{"name": f"gpu-{index}"} for index in range(random.randint(1, 2))]
                self.objects.append(o.device_slice(gpus, f"{name}-gpus", name, driver=GPU_DRIVER))
                if random.random() < 0.4:
                    claim = o.claim(f"gpu-of-{name}", requests=[o.request("gpu", "gpu")])
                    self.objects.append(
                        o.allocated(
                            claim, "gpu-0", pool=name, share=None, requests=["gpu"], driver=GPU_DRIVER
                        )
                    )
                    self.objects[-1]["metadata"]["finalizers"] = ["resource.kubernetes.io/delete-protection"]
            here = [pod for pod in self.running if pod["spec"]["nodeName"] == name]
            for pod in here[:1] if node["status"]["allocatable"].get(GPU, "0") != "0" else ():
                _limits(pod)[GPU] = "1"
        for probe in self.probes:
            if random.random() < 0.2:
                _limits(probe)[GPU] = random.choice("112")

    # Volumes.

    def _storage_of(self, node):
        if not self.one_in(6):
            limits = {name: self.choice((1, 1, 2, None)) for name in (CSI, LVM, EBS) if not self.one_in(4)}
            yield v.csi_node(node, limits)
        if not self.one_in(5):
            yield v.capacity(
                node, self.randint(1, 12), "lvm", maximumVolumeSize=self.choice((None, None, "3Gi"))
            )
        for _ in range(self.randrange(3)):
            oddity = self.choice(
                ({"volumeMode": "Block"}, {"accessModes": ["ReadOnlyMany"]}, {"phase": "Released"})
            )
            yield v.volume(
                self._name("free"),
                {ZONE: self.choice(ZONES)} if self.one_in(8) else {HOST: node},
                self.randint(1, 9),
                self.choice(("local", "local", "local", "zonal")),
                {"disk": self.choice(("ssd", "hdd"))},
                **(oddity if self.one_in(4) else {}),
            )
        if self.one_in(4):
            name = self._name("left")
            yield from (v.volume(name, storage_class="", phase="Released"), v.attachment(name, node))

    def _bound(self, name):
        by_name = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n0"]}]}
        options = self.choice((
            {},
            {"where": {HOST: self.choice(self.nodes)}},
            {"where": {ZONE: self.choice(ZONES)}},
            {"labels": {ZONE: "__".join(self.sample(ZONES, 2))}},
            {"labels": {"failure-domain.beta.kubernetes.io/zone": self.choice(ZONES)}},
            {"nodeAffinity": {"required": {"nodeSelectorTerms": [by_name]}}},
            {"csi": None, "awsElasticBlockStore": {"volumeID": f"aws://a/vol-{name}"}},
        ))  # fmt: skip
        self.objects.append(v.volume(name, phase="Bound", **options))
        return v.claim(name, name, accessModes=[self.choice(("ReadWriteOnce", "ReadWriteOncePod"))])

    def _unbound(self, name):
        storage_class = self.choice(("local", "local", "zonal", "lvm", "lvm", "in-tree"))
        options = self.choice((
            {"selector": {"matchLabels": {"disk": "ssd"}}},
            {"volumeMode": "Block"},
            {"metadata": {"annotations": {v.SELECTED: self.choice(self.nodes)}}},
        ))  # fmt: skip
        if self.one_in(10):
            where, reference = {ZONE: self.choice(ZONES)}, {"namespace": "default", "name": name}
            self.objects.append(v.volume(name, where, 4, storage_class, claimRef=reference))
        return v.claim(name, "", self.randint(1, 5), storage_class, **(options if self.one_in(4) else {}))

    def _unusable(self, name):
        return self.choice((
            v.claim(f"not-{name}"),
            v.claim(name, "gone"),
            v.claim(name, "gone", phase="Lost"),
            v.claim(name, storage_class="immediate"),
            v.claim(name, storage_class="absent"),
        ))  # fmt: skip

    def _disk(self):
        shared = {"readOnly": self.one_in(2)}
        source = self.choice((
            {"awsElasticBlockStore": {"volumeID": "vol-1", **shared}},
            {"gcePersistentDisk": {"pdName": "disk", **shared}},
            {"iscsi": {"targetPortal": "portal", "iqn": "iqn.2026-01.com.example:disk", "lun": 0, **shared}},
            {"rbd": {"monitors": self.sample("wxyz", 2), "image": "disk", **shared}},
        ))  # fmt: skip
        return {"name": self._name("disk"), **source}

    def _volume(self, pod):
        name = self._name("data")
        if self.one_in(6):
            return self._disk()
        if self._mounted and self.one_in(6):
            return {**v.mounts(self.choice(self._mounted))[0], "name": name}
        (make,) = self.choices((self._bound, self._unbound, self._unusable), (4, 7, 1))
        if self.one_in(4):
            claims = self.objects if self.one_in(8) else self.owned.setdefault(pod, [])
            claims.append(make(f"{pod}-{name}"))
            return v.ephemeral(name)
        self.objects.append(make(name))
        return v.mounts(name)[0]

    # Pods.

    def _selector(self):
        if self.one_in(8):
            return self.choice(({}, None))
        if self.one_in(3):
            wanted = {"key": "app", "operator": self.choice(("In", "NotIn")), "values": self.sample(APPS, 2)}
            return {
                "matchExpressions": [self.choice((wanted, wanted, {"key": "tier", "operator": "Exists"}))]
            }
        return {"matchLabels": {"app": self.choice(APPS)}}

    def _pod_term(self, keys=(HOST, ZONE, "rack")):
        term = {"topologyKey": self.choice(keys), "labelSelector": self._selector()}
        if self.one_in(3):
            team = {"matchLabels": {"team": self.choice(("red", "blue", "none"))}}
            term["namespaceSelector"] = self.choice((team, team, {}))
        if self.one_in(5):
            term["namespaces"] = self.sample(list(NAMESPACES), 2)
        return term

    def _node_term(self):
        if self.one_in(8):
            named = {"operator": self.choice(("In", "NotIn")), "values": [self.choice(self.nodes)]}
            return {"matchFields": [{"key": "metadata.name", **named}]}
        expressions = (
            {"key": ZONE, "operator": self.choice(("In", "NotIn")), "values": self.sample(ZONES, 2)},
            {"key": "rack", "operator": self.choice(("Gt", "Lt")), "values": ["2"]},
            {"key": "disk", "operator": self.choice(("Exists", "Exists", "DoesNotExist"))},
        )
        return {"matchExpressions": self._few(lambda: self.choice(expressions))}

    def _weighted(self, field, make):
        return self._few(lambda: {"weight": self.randint(1, 100), field: make()})

    def _spread(self, when):
        for key in self.sample((HOST, ZONE, "rack"), self.choice((1, 1, 2))):
            selector = self._selector()
            yield {
                "topologyKey": key,
                "whenUnsatisfiable": when,
                "maxSkew": self.choice((1, 1, 2, 3)),
                "labelSelector": selector,
                "matchLabelKeys": ["set"] if selector and self.one_in(5) else [],
                "minDomains": self.choice((None, 2, 5)) if when == "DoNotSchedule" else None,
                "nodeAffinityPolicy": self.choice((None, "Ignore")),
                "nodeTaintsPolicy": self.choice((None, "Honor")),
            }

    def _container(self, name):
        requests = {
            "cpu": self.choice(("50m", "300m", "700m", "1")),
            "memory": self.choice(("64Mi", "1Gi", "2Gi")),
        }
        resources = {"requests": {key: value for key, value in requests.items() if not self.one_in(4)}}
        if self.one_in(12):
            resources["limits"] = {"example.com/seat": "1"}
        return {**CONTAINER, "name": name, "resources": resources}

    def _pod(self, prefix, **spec):
        app = self.choice(APPS)
        spec |= {"terminationGracePeriodSeconds": 0, "containers": [self._container("main")]}
        pod = made(
            "v1",
            "Pod",
            self._name(prefix),
            self.choice(("default",) * 4 + (*NAMESPACES,)),
            {"app": app},
            spec=spec,
        )
        metadata = pod["metadata"]
        if self.one_in(3):
            metadata["labels"]["tier"] = "front"
        if self.one_in(2):
            owner = {"apiVersion": "apps/v1", "kind": _owner_kind(app), "name": app, "uid": app}
            metadata["labels"]["set"], metadata["ownerReferences"] = app, [{**owner, "controller": True}]
        if self.one_in(6):
            spec["initContainers"] = [
                {**self._container("init"), "restartPolicy": self.choice((None, "Always"))}
            ]
        if self.one_in(4):
            port = self.choice(
                ({}, {}, {"protocol": "UDP"}, {"hostIP": "192.0.2.1"}, {"hostIP": "192.0.2.2"})
            )
            spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80, **port}]
        spec["affinity"] = {"nodeAffinity": {}, "podAffinity": {}, "podAntiAffinity": {}}
        for field, keys in (
            ("podAffinity", (HOST, ZONE, "rack")),
            ("podAntiAffinity", (HOST, HOST, HOST, "rack")),
        ):
            if self.one_in(9):
                spec["affinity"][field][REQUIRED] = self._few(lambda keys=keys: self._pod_term(keys))
            if self.one_in(8):
                spec["affinity"][field][PREFERRED] = self._weighted("podAffinityTerm", self._pod_term)
        return pod

    def _running(self, node):
        pod = self._pod("running", nodeName=node, priorityClassName=self.choice(("", "low", "low", "middle")))
        # A kubelet runs no two pods with one host port.
        container = pod["spec"]["containers"][0]
        if "ports" in container and self._listeners.setdefault(node, pod) is not pod:
            del container["ports"]
        pod["spec"]["volumes"] = [self._disk()] if self.one_in(3) else []
        if pod["metadata"]["namespace"] == "default" and self.one_in(2):
            self._mounted.append(name := self._name("data"))
            self.objects.append(self._bound(name))
            pod["spec"]["volumes"] += v.mounts(name)
        return pod

    def _probe(self):
        claim = {"name": "nic", "resourceClaimName": "fastest" if self.one_in(4) else "any"}
        pod = self._pod("probe", resourceClaims=[claim], schedulingGates=[{"name": "turn"}])
        spec = pod["spec"]
        spec["schedulerName"] = "most-allocated" if self.one_in(4) else "least-allocated"
        tolerable = (*TAINTS, "node.kubernetes.io/unschedulable")
        spec["tolerations"] = [{"key": key, "operator": "Exists"} for key in tolerable if self.one_in(3)]
        modes = [when for when in ("DoNotSchedule", "ScheduleAnyway") if self.one_in(5)]
        spec["topologySpreadConstraints"] = [one for when in modes for one in self._spread(when)]
        if self.one_in(12):
            spec["nodeSelector"] = {"disk": "ssd"}
        if self.one_in(8):
            spec["affinity"]["nodeAffinity"][REQUIRED] = {"nodeSelectorTerms": self._few(self._node_term)}
        if self.one_in(4):
            spec["affinity"]["nodeAffinity"][PREFERRED] = self._weighted("preference", self._node_term)
        if self.one_in(12):
            rule = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}
            spec["containers"][0] |= {"restartPolicy": "Never", "restartPolicyRules": [rule]}
        if pod["metadata"]["namespace"] == "default" and self.one_in(2):
            spec["volumes"] = self._few(lambda: self._volume(pod["metadata"]["name"]))
        return pod

    def _preemptor(self):
        """Make a pod of some priority that mostly wants nodes where other pods are in its way."""
        pod, way = self._probe(), self.choice(("cpu", "port", "anti-affinity"))
        spec, rivals = pod["spec"], self.running
        spec["priorityClassName"] = self.choice(("middle", "high", "high", "high", "high", "polite"))
        pod["metadata"]["annotations"] = {"preempts-for": way}
        if way == "cpu":
            spec["containers"][0]["resources"]["requests"]["cpu"] = self.choice(("3500m", "3900m", "7800m"))
        elif way == "port":
            spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
            rivals = [one for one in rivals if "ports" in one["spec"]["containers"][0]]
        else:
            app = self.choice(APPS)
            term = {
                "topologyKey": HOST,
                "labelSelector": {"matchLabels": {"app": app}},
                "namespaceSelector": {},
            }
            spec["affinity"]["podAntiAffinity"][REQUIRED] = [term]
            rivals = [one for one in rivals if one["metadata"]["labels"]["app"] == app]
        hosts = sorted({one["spec"]["nodeName"] for one in rivals}) or self.nodes
        term = {"matchExpressions": [{"key": HOST, "operator": "In", "values": hosts}]}
        spec["affinity"]["nodeAffinity"][REQUIRED] = {"nodeSelectorTerms": [term]}
        return pod
