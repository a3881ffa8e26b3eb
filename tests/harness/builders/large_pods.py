"""Pods that are large in one way each, and a cluster of 100 different GPUs for them.

A shape takes a size and a number, and returns the devices of each claim, and fields for the pod's spec. Pods
with different numbers share no selector and no config, so that no cache helps.
"""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from harness.builders import objects as o

UUID = f"device.attributes['{o.DRIVER}'].uuid"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
HOST = "kubernetes.io/hostname"
TAINT = {"key": "gpu", "effect": "NoSchedule"}
SLOTS = 1000


def gpus(node, count=8):
    """The slice of a node. Each GPU has its own UUID, as real ones do."""
    attributes = [{"uuid": {"string": f"{node}-{n}"}, "root": {"int": n // 2}} for n in range(count)]
    devices = [o.device(f"gpu{n}", str(SLOTS), attributes=attributes[n], fence=False) for n in range(count)]
    return o.device_slice(devices, pool=node)


NODES = {f"n{number:02}": 8 if number < 12 else 4 for number in range(13)}


def cluster(policy="Spread"):
    yield from (o.device_class(), o.affinity_driver(allocationPolicy=policy), o.fence_rule())
    for node, count in NODES.items():
        yield from (o.node(node, taints=[TAINT]), gpus(node, count))


def devices(*requests, **fields):
    return {"requests": list(requests or [o.request()]), "config": [o.config(o.nic("a"))], **fields}


def _chunks(items, size):
    return [items[start : start + size] for start in range(0, len(items), size)]


def _claims_of(requests):
    return [devices(*chunk) for chunk in _chunks(requests, 32)]


def _with_selectors(texts, each):
    chunks = _chunks([o.cel(text) for text in texts], each)
    return _claims_of([o.request(f"r{n}", selectors=chunk) for n, chunk in enumerate(chunks)]), {}


def dense(length, number):
    """A selector of that length with as many operators as fit, which are slow to compile."""
    text = f"{UUID}!='{number}'"
    while len(text) + len(part := f"||({len(text)}+1<{len(text)})") <= length:
        text += part
    return text.ljust(length)


def selector_text(size, number):
    lengths = [min(10_000, size - start) for start in range(0, size, 10_000)]
    return _with_selectors([dense(length, f"{number}-{n}") for n, length in enumerate(lengths)], 32)


def selectors(size, number):
    return _with_selectors([f"{UUID} != '{number}-{n}'" for n in range(size)], 32)


def selector_cost(size, number):
    """One selector whose loops have about this CEL cost on each device."""
    numbers = list(range(round((size / 7) ** (1 / 3))))
    loops = f"{numbers}.all(a, {numbers}.all(b, {numbers}.all(c, a + b >= 0)))"
    return _with_selectors([f"{UUID} != '{number}' && {loops}"], 1)


def claims(size, number):
    return [devices() for _ in range(size)], {}


def requests(size, number):
    own = [[o.cel(f"{UUID} != '{number}-{n}'")] for n in range(size)]
    return _claims_of([o.request(f"r{n}", selectors=own[n]) for n in range(size)]), {}


def configs(size, number):
    def config(index, length):
        numbers = list(range(10, 10 + (length - 200) // 5))
        bare = o.nic("a", note=f"{number}-{index}", list=numbers, pad="")
        return o.config(bare | {"pad": "x" * (length - len(str(bare).replace(" ", "")))})

    lengths = [min(10_000, size - start) for start in range(0, size, 10_000)]
    return [
        devices(config=some)
        for some in _chunks([*map(config, range(len(lengths)), lengths, strict=True)], 32)
    ], {}


def constraints(size, number):
    """Neighbouring requests need different GPUs at one PCIe root. An odd ring of them cannot be served."""
    count = max(size // 2 | 1, 1) - 2 * (size > 30)
    ring = [[f"r{n}", f"r{(n + 1) % count}"][:count] for n in range(count)]
    rules = [{"matchAttribute": f"{o.DRIVER}/root"}] * (size - count)
    rules += [{"distinctAttribute": f"{o.DRIVER}/uuid", "requests": pair} for pair in ring]
    own = [o.request(f"r{n}", slots=str(1 + number)) for n in range(count)]
    return [devices(*own, constraints=rules)], {}


def amounts(size, number):
    """Different amounts that nearly fill a node. The search for them is given up."""
    pick = Random(number)
    return [devices(*(o.request(f"r{n}", slots=str(pick.randint(240, 259))) for n in range(size)))], {}


def _tolerations(size, number):
    return [{"key": f"k{number}-{n}", "operator": "Exists"} for n in range(size)]


def request_tolerations(size, number):
    return [devices(o.request(tolerations=_tolerations(size, number)))], {}


def tolerations(size, number):
    """With those that the API server would add."""
    added = [
        {"key": f"node.kubernetes.io/{one}", "operator": "Exists"} for one in ("not-ready", "unreachable")
    ]
    return [devices()], {"tolerations": [*_tolerations(size - 3, number), *added, TAINT]}


def expressions(size, number):
    rules = [{"key": f"k{number}-{n}", "operator": "DoesNotExist"} for n in range(size)]
    return _with_node_affinity(rules)


def values(size, number):
    names = [f"other-{number}-{n}" for n in range(size)]
    return _with_node_affinity([{"key": HOST, "operator": "NotIn", "values": names}])


def _with_node_affinity(rules):
    affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": rules}]}}}
    return [devices()], {"affinity": affinity}


def anti_affinity(size, number):
    """Its terms apply to the pods of all namespaces, also when it runs."""
    selected = [{"matchExpressions": [{"key": f"k{number}-{n}", "operator": "Exists"}]} for n in range(size)]
    terms = [{"labelSelector": one, "namespaceSelector": {}, "topologyKey": HOST} for one in selected]
    return [devices()], {"affinity": {"podAntiAffinity": {REQUIRED: terms}}}


def volumes(size, number):
    claimed = [{"name": f"v{n}", "persistentVolumeClaim": {"claimName": f"v{n}"}} for n in range(size)]
    return [devices()], {"volumes": claimed}


class Shape(NamedTuple):
    """``most`` is the limit of the operator if ``is_ours``, and otherwise that of the API server."""

    make: Callable
    usual: int
    most: int
    is_ours: bool = True


SHAPES = {
    shape.make.__name__: shape
    for shape in (
        Shape(selector_text, 86, 64 << 10),
        Shape(selectors, 1, 512),
        Shape(selector_cost, 10, 700_000, is_ours=False),
        Shape(claims, 1, 64),
        Shape(requests, 1, 128),
        Shape(configs, 200, 320 << 10),
        Shape(constraints, 1, 32, is_ours=False),
        Shape(amounts, 1, 32, is_ours=False),
        Shape(request_tolerations, 1, 64),
        Shape(tolerations, 3, 256),
        Shape(expressions, 2, 512),
        Shape(values, 5, 10_000),
        Shape(anti_affinity, 1, 512),
        Shape(volumes, 2, 512),
    )
}


def large_pod(shape, size, number=0, namespace="large"):
    """The claims of a pod, and the pod."""
    return pod_with(*SHAPES[shape].make(size, number), f"large-{number}", namespace)


def newcomer(number, namespace="default"):
    """An ordinary pod, younger than the large ones. Its selector and its config are new to the operator."""
    own = devices(o.request(selectors=[o.cel(f"{UUID} != '{namespace}-{number}'")]))
    own["config"] = [o.config(o.nic("a", note=f"{namespace}-{number}"))]
    return pod_with([own], {"created": "2026-01-02T00:00:00Z"}, f"new-{number}", namespace)


def pod_with(claimed, spec, name, namespace):
    names = [f"{name}-{index}" for index in range(len(claimed))]
    made = [
        o.claim(one, namespace=namespace) | {"spec": {"devices": own}}
        for one, own in zip(names, claimed, strict=True)
    ]
    return [*made, o.pod(name, names, namespace=namespace, **{"tolerations": [TAINT], **spec})]
