"""Pods with the mock NIC on real nodes, as their containers and the command line see them."""

from dataclasses import dataclass
from typing import Any

from e2e import demo, images, product
from e2e.cluster import Cluster, NodePaths, wait_for
from e2e.installation import AsPods
from harness.control_plane.operator import answer

SETTLE = "--fence-settle=1"


@dataclass(frozen=True, slots=True)
class Scene:
    """A cluster with the product, and a namespace for pods."""

    cluster: Cluster
    product: AsPods
    namespace: str

    @property
    def node(self) -> NodePaths:
        return self.cluster.nodes()[0]

    def pod(self, name: str, subnet: str | None, **spec: Any) -> None:
        template = demo.claim_template(f"nic-{subnet or 'none'}", subnet)
        pod = demo.pod(name, f"nic-{subnet or 'none'}", images.TEST)
        pod["spec"] |= spec
        for obj in (template, pod):
            obj["metadata"]["namespace"] = self.namespace
        self.cluster.apply(template, pod)

    def seen_by(self, name: str) -> dict[str, str]:
        """The environment of a pod's container, once it runs."""

        def running() -> bool:
            return bool(
                self.get(f"/api/v1/namespaces/{self.namespace}/pods/{name}")["status"]["phase"] == "Running"
            )

        wait_for(f"pod {name} runs", running)
        lines = self.cluster.kubectl("-n", self.namespace, "exec", name, "--", "/test", "env").splitlines()
        return dict(line.split("=", 1) for line in lines if "=" in line)

    def place(self, name: str) -> tuple[str, str]:
        """Device and subnet as the pod's container sees them."""
        seen = self.seen_by(name)
        return seen["NIC_DEVICE"], seen["NIC_SUBNET"]

    def waits(self, name: str) -> str:
        """The operator's Event about a pod that it cannot place."""
        query = f"involvedObject.name={name},reason=FailedAffinityAllocation"
        path = f"/api/v1/namespaces/{self.namespace}/events?fieldSelector={query}"
        return str(wait_for(f"an Event about {name}", lambda: self.get(path)["items"])[0]["message"])

    def delete(self, *names: str) -> None:
        """Delete pods, and wait until the claims made for them are gone."""
        self.cluster.kubectl("-n", self.namespace, "delete", "pod", *names, "--ignore-not-found", timeout=120)
        owners = set(names)

        def gone() -> bool:
            return not any(
                owners & {o["name"] for o in c["metadata"]["ownerReferences"]} for c in self.claims()
            )

        wait_for(f"claims of {names} are gone", gone)

    def claims(self) -> list[dict[str, Any]]:
        path = f"/apis/resource.k8s.io/v1/namespaces/{self.namespace}/resourceclaims"
        found: list[dict[str, Any]] = self.get(path)["items"]
        return found

    def locks(self) -> dict[str, tuple[str, dict[str, str] | None, int]]:
        """State, lock and number of holders of each device, as `sharing-affinity locks` tells them."""
        pool = wait_for("the pool is complete", self._complete_pool)
        return {d["device"]: (d["state"], d["lock"], len(d["holders"])) for d in pool["devices"]}

    def _complete_pool(self) -> dict[str, Any] | None:
        """None while the driver publishes a change: devices in use are Unknown for that moment."""
        pools = answer(self.cluster, "locks")["pools"]
        (pool,) = (p for p in pools if p["driver"] == product.NIC_DRIVER and p["pool"] == self.node.name)
        return None if pool["reason"] == "Incomplete" else pool

    def get(self, path: str) -> Any:
        return self.cluster.request("GET", path)


def start_driver(scene: Scene) -> None:
    scene.product.driver(SETTLE)

    def joined() -> bool:
        slices = scene.get(product.METADATA)["items"]
        ours = [
            s
            for s in slices
            if s["spec"]["driver"] == product.NIC_DRIVER and s["spec"]["nodeName"] == scene.node.name
        ]
        return any(
            c["type"] == "Joined" and c["status"] == "True"
            for s in ours
            for c in (s.get("status") or {}).get("conditions") or []
            if c.get("observedGeneration") == s["metadata"]["generation"]
        )

    wait_for("the pool is joined", joined)
