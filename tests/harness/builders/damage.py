"""Correct manifests, and the slips that people make in them: wrong indentation, names and references."""

import json
import re
from copy import deepcopy
from random import Random

import yaml

from harness.builders import objects as o
from harness.builders.apps import template, workload

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
_NAMES = ["other", "Nic", "my_nic", "nic/first", "main", "", 1, True]


def _config(subnet, *requests):
    opaque = {"driver": o.DRIVER, "parameters": {"kind": "NICConfig", "subnetID": subnet}}
    return {**({"requests": list(requests)} if requests else {}), "opaque": opaque}


def _claim_spec():
    way = {"deviceClassName": o.CLASS, "selectors": [o.cel("device.driver != ''")]}
    tolerations = [{"key": "example.com/worn", "operator": "Exists", "effect": "NoSchedule"}]
    devices = {
        "requests": [
            o.request("nic", slots="1", allocationMode="ExactCount", count=1, tolerations=tolerations),
            {"name": "spare", "firstAvailable": [{"name": "first", **way}, {"name": "second", **way}]},
        ],
        "constraints": [{"requests": ["nic"], "matchAttribute": f"{o.DRIVER}/speed"}],
        "config": [_config("A", "nic"), _config("A", "spare/first", "spare/second")],
    }
    return {"devices": devices}


def _pod_spec():
    host = "kubernetes.io/hostname"
    term = {"matchExpressions": [{"key": host, "operator": "In", "values": ["node-a"]}]}
    main = {
        "name": "main",
        "image": "app",
        "env": [{"name": "MODE", "value": "fast"}],
        "ports": [{"containerPort": 80}],
        "resources": {
            "requests": {"cpu": "10m"},
            "limits": {"memory": "16Mi"},
            "claims": [{"name": "nic", "request": "nic"}, {"name": "shared"}],
        },
        "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
    }
    return {
        "initContainers": [{"name": "init", "image": "app", "resources": {"claims": [{"name": "nic"}]}}],
        "containers": [main],
        "resourceClaims": [
            {"name": "nic", "resourceClaimTemplateName": "blue"},
            {"name": "shared", "resourceClaimName": "shared"},
        ],
        "nodeSelector": {host: "node-a"},
        "tolerations": [{"key": "gpu", "operator": "Equal", "value": "present", "effect": "NoSchedule"}],
        "affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        },
        "volumes": [{"name": "cache", "emptyDir": {"sizeLimit": "1Mi"}}],
    }


def surroundings():
    """A node on which all of `manifests` fit."""
    device = {**o.device("eth1"), "attributes": {"speed": {"int": 100}}}
    return [o.node(labels={"kubernetes.io/hostname": "node-a"}), o.metadata_slice(), o.device_slice([device])]


def manifests():
    """By kind, a correct object. They refer to each other."""

    def named(version, kind, name, spec):
        metadata = {"name": name, "labels": {"example.com/tier": "online"}}
        return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}

    blue = template("blue", _claim_spec())
    blue["spec"] = {"metadata": {"labels": {"team": "a"}}, **blue["spec"]}
    of_class = {**o.device_class()["spec"], "config": [_config("A")]}
    job = workload("Job", "nightly", "", _pod_spec())["spec"]
    found = [
        named("resource.k8s.io/v1", "DeviceClass", o.CLASS, of_class),
        named("resource.k8s.io/v1", "ResourceClaim", "shared", _claim_spec()),
        blue,
        named("v1", "Pod", "single", _pod_spec()),
        workload("Deployment", "web", "", _pod_spec(), replicas=1),
        *(workload(kind, kind.lower(), "", _pod_spec()) for kind in ("StatefulSet", "DaemonSet", "Job")),
        named("batch/v1", "CronJob", "nightly", {"schedule": "@daily", "jobTemplate": {"spec": job}}),
    ]
    return {raw["kind"]: raw for raw in found}


class _Dumper(_DUMPER):
    def ignore_aliases(self, data):
        return True


def _fields(value, parents=()):
    """Yield each field below the top level, as the objects above it and its name."""
    for key, inner in enumerate(value) if isinstance(value, list) else value.items():
        above = (*parents, value) if isinstance(value, dict) else parents
        if isinstance(key, str) and parents:
            yield above, key
        if isinstance(inner, dict | list):
            yield from _fields(inner, above)


def _indent(raw, chance):
    """Shift a line, mostly with the lines below it, or change its dash."""
    lines = yaml.dump(raw, Dumper=_Dumper, sort_keys=False).splitlines()
    first = chance.randrange(3, len(lines))
    depths = [len(line) - len(line.lstrip(" -")) for line in lines]
    last = next((i for i in range(first + 1, len(lines)) if depths[i] <= depths[first]), len(lines))
    if (roll := chance.random()) < 0.15:
        lines[first] = re.sub(
            r"(- |  )(?=\w)", lambda m: "  " if "-" in m[1] else "- ", lines[first], count=1
        )
    else:
        by = chance.choice([-6, -4, -2, -2, 2, 2, 4])
        for i in range(first, first + 1 if roll < 0.3 else last):
            lines[i] = " " * max(len(lines[i]) - len(lines[i].lstrip()) + by, 0) + lines[i].lstrip()
    try:
        return yaml.load("\n".join(lines), Loader=_LOADER)
    except yaml.YAMLError:
        return raw


def _move(raw, chance):
    """Put a field into an object above or beside it."""
    parents, key = chance.choice(list(_fields(raw)))
    value = parents[-1].pop(key)
    beside = [one for one in parents[-1].values() if isinstance(one, dict)]
    chance.choice([*parents[-4:-1], *beside]).setdefault(key, value)
    return raw


def _rename(raw, chance):
    """Change a name, or a reference to one."""
    names = [(p[-1], key) for p, key in _fields(raw) if re.search("name$|^request|^driver|^key", key, re.I)]
    owner, key = chance.choice(names)
    if isinstance(owner[key], list):
        owner, key = owner[key], chance.randrange(len(owner[key]))
    owner[key] = chance.choice(_NAMES)
    return raw


def _slip(raw, chance):
    """Misspell a field, or forget it."""
    parents, key = chance.choice(list(_fields(raw)))
    value = parents[-1].pop(key)
    if other := chance.choice([key[:-1], key + "s", key.lower(), "", ""]):
        parents[-1][other] = value
    return raw


def damaged(raw, seed):
    """A copy of an object with one mistake."""
    chance, correct = Random(seed), json.loads(json.dumps(raw))
    damage = chance.choice([_indent, _indent, _move, _rename, _slip])
    while (changed := damage(deepcopy(correct), chance)) == correct:
        pass
    return changed


_POD = ("spec", "template", "spec")
_MAIN = (*_POD, "containers", 0)
_ISCSI = {"targetPortal": "storage.example.com", "iqn": "iqn.2001-04.com.example:disk"}
#: Fields of the Deployment that look wrong, but that `kubectl apply` accepts.
ODD = [
    ((*_MAIN, "resources", "limits"), "cpu", None),
    ((*_MAIN, "resources", "limits"), "gpu", None),
    ((*_MAIN, "resources", "requests"), "nvidia.com/gpu", None),
    ((*_POD, "nodeSelector"), "disk", None),
    (("spec", "selector", "matchLabels"), "track", None),
    (_POD, "annotations", None),
    (_POD, "volumes", [{"name": "cache", "iscsi": _ISCSI}]),
    (_MAIN, "lifecycle", {"preStop": {"sleep": {}}}),
]


def with_field(raw, path, field, value):
    """A copy of an object with this field."""
    owner = changed = json.loads(json.dumps(raw))
    for step in path:
        owner = owner[step]
    owner[field] = value
    return changed


def nulled(raw):
    """Yield copies of an object, each with another field of its spec set to null."""
    changed = json.loads(json.dumps(raw))
    for parents, key in list(_fields(changed["spec"], (changed,))):
        value, parents[-1][key] = parents[-1][key], None
        yield deepcopy(changed)
        parents[-1][key] = value
