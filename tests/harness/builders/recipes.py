"""The recipes for real drivers in examples/, and where their comments say that the pods go."""

from pathlib import Path
from typing import Any

from e2e.manifests import load_all

EXAMPLES = Path(__file__).parents[3] / "examples"
#: Recipe to pod to its devices, as pool/device. A pod without devices waits.
PLACES = {
    "nvidia-time-slicing": {
        "inference-1": ["node-g/gpu-0"],
        "training": ["node-g/gpu-1"],
        "inference-2": ["node-g/gpu-0"],
        "notebook": [],
    },
    "cni-macvlan-ipvlan": {
        "web-1": ["node-a/eth1"],
        "storage": ["node-b/eth1"],
        "web-2": ["node-a/eth1"],
        "router": [],
    },
    "gpu-aligned-nic": {
        "inference-1": ["node-r/gpu-0", "node-r/pci-0000-11-00-1"],
        "training": ["node-r/gpu-1", "node-r/pci-0000-21-00-1"],
        "inference-2": ["node-r/gpu-0", "node-r/pci-0000-11-00-2"],
        "inference-3": [],
    },
    "dra-example-driver": {
        "inference-1": ["node-e/gpu-0"],
        "training": ["node-e/gpu-1"],
        "inference-2": ["node-e/gpu-0"],
        "notebook": [],
    },
}
#: The pods of any-subnet, each with its device and the one subnet in its allocation. None: the pod waits.
ANY_SUBNET = {
    "only-b": ("eth1", "subnet-b"),
    "b-or-a": ("eth1", "subnet-b"),
    "a-or-b": ("eth2", "subnet-a"),
    "c-or-b": ("eth1", "subnet-b"),
    "c-or-d": None,
}


def path(recipe):
    return str(EXAMPLES / f"{recipe}.yaml")


def objects(recipe, *kinds):
    """The objects of these kinds, in the order of the file."""
    found = load_all(Path(path(recipe)).read_text())
    return [one for one in found if one and one["kind"] in kinds]


def device_and_subnet(allocation: dict[str, Any] | None) -> tuple[str, str] | None:
    if not allocation:
        return None
    (result,), (config,) = allocation["devices"]["results"], allocation["devices"]["config"]
    return result["device"], config["opaque"]["parameters"]["subnet"]


def devices(allocation):
    results = allocation["devices"]["results"] if allocation else []
    return [f"{result['pool']}/{result['device']}" for result in results]
