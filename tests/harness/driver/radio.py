"""A radio that is tuned to one frequency at a time, as a new user would describe it. Claims have a number."""

from typing import Any

from harness.builders import objects as o

JSON = dict[str, Any]
DRIVER = "sdr.example.com"
EXTRACTOR = {"name": "frequency", "apiGroup": DRIVER, "kind": "TunerConfig"}


def extractor(**changes: Any) -> JSON:
    return {**EXTRACTOR, **({} if "expression" in changes else {"field": "frequencyMHz"}), **changes}


def driver(*extractors: JSON, **spec: Any) -> JSON:
    return o.affinity_driver(extractors or [extractor()], driver=DRIVER, **spec)


def node(name: str = "roof", *devices: JSON) -> list[JSON]:
    """A node and its slice. Each of ``devices`` has the fields of one radio; by default two are shareable."""
    fields = devices or [{"allowMultipleAllocations": True}] * 2
    radios = [{"name": f"sdr{index}", **more} for index, more in enumerate(fields)]
    return [o.node(name), o.device_slice(radios, pool=name, driver=DRIVER)]


def device_class() -> JSON:
    return o.device_class("sdr", selectors=[o.cel(f'device.driver == "{DRIVER}"')])


def workload(
    name: str = "planes", replicas: int = 3, request: JSON | None = None, **parameters: Any
) -> list[JSON]:
    """A template and a Deployment."""
    config = {"apiVersion": f"{DRIVER}/v1", "kind": "TunerConfig", **(parameters or {"frequencyMHz": 1090})}
    devices = {
        "requests": [o.request("radio", "sdr", **request or {})],
        "config": [o.config(config, driver=DRIVER)],
    }
    pod = {
        "containers": [{"name": "main", "image": "pause"}],
        "resourceClaims": [{"name": "radio", "resourceClaimTemplateName": name}],
    }
    labels = {"app": name}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    template = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate"}
    return [
        {**template, "metadata": {"name": name}, "spec": {"spec": {"devices": devices}}},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec},
    ]
