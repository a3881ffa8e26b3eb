"""The real Karpenter with its kwok provider, and fleets whose nodes it adds and removes."""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from e2e import build, versions
from e2e.cluster import Cluster
from harness.control_plane.operator import MERGE
from harness.scaling.fleet import Fleet
from harness.scaling.machines import CPUS, INSTANCE_TYPE, NOT_READY, POOL, SIZES, ZONE, Machines

Json = dict[str, Any]


@contextmanager
def karpenter(cluster: Cluster, *flags: str) -> Iterator[Machines]:
    """Run Karpenter, and play the machines of its nodes. Its log is saved with those of the cluster."""
    (binaries,) = build.ensure(versions.KARPENTER)
    source = build.source_dir(versions.KARPENTER, "sigs.k8s.io/karpenter")
    cluster.apply(*source.glob("pkg/apis/crds/*.yaml"), *source.glob("kwok/apis/crds/*.yaml"))
    types, log = cluster.folder / "instance-types.json", cluster.folder / "log" / "karpenter.log"
    types.write_text(json.dumps([_instance_type(name, size) for name, size in SIZES.items()]))
    argv = [str(binaries / "karpenter"), "--disable-leader-election", f"--instance-types-file-path={types}"]
    # Neither port can be closed or bound to loopback. With 0, the kernel chooses a free one.
    argv += ["--metrics-port=0", "--health-probe-port=0", *flags]
    process = cluster.enter(argv, {"KUBECONFIG": str(cluster.kubeconfig)}, log)
    try:
        with Machines(cluster, flags).playing() as machines:
            yield machines
        assert process.poll() is None, f"Karpenter has ended:\n{log.read_text()[-5000:]}"
    finally:
        process.kill()
        process.wait()


def _instance_type(name: str, size: int) -> Json:
    offerings = [
        {
            "Price": size,
            "Requirements": [_one_of("karpenter.sh/capacity-type", "on-demand"), _one_of(ZONE, zone)],
        }
        for zone in "ab"
    ]
    return {
        "name": name,
        "architecture": "amd64",
        "operatingSystems": ["linux"],
        "resources": {"cpu": str(CPUS * size), "memory": f"{32 * size}Gi"},
        "offerings": offerings,
    }


def _one_of(key: str, *values: str) -> Json:
    return {"key": key, "operator": "In", "values": values}


def _is_drifted(node_claim: Json) -> bool:
    return any((c["type"], c["status"]) == ("Drifted", "True") for c in node_claim["status"]["conditions"])


class KarpenterFleet(Fleet):
    """A fleet whose nodes come from a NodePool."""

    patience = 240.0

    @property
    def reads_claims(self) -> bool:
        return "--ignore-dra-requests=false" in self._machines.flags

    def add_node_pool(
        self, types: Sequence[str] = ("small",), launch: int = 0, nodes: Json | None = None, **spec: Any
    ) -> None:
        """``launch`` is the number of seconds from Karpenter's decision to the creation of the Node.
        ``nodes`` are further fields of the template."""
        meta = {"name": self.name}
        group, kind = "karpenter.kwok.sh", "KWOKNodeClass"
        delay = {"nodeRegistrationDelay": f"{launch}s"}
        template = {
            "nodeClassRef": {"group": group, "kind": kind, **meta},
            "requirements": [_one_of(INSTANCE_TYPE, *types)],
            "startupTaints": [NOT_READY],  # this API server does not add it to new nodes
            **(nodes or {}),
        }
        eager = {
            "consolidationPolicy": "WhenEmptyOrUnderutilized",
            "consolidateAfter": "5s",
            "budgets": [{"nodes": "100%"}],
        }
        spec = {"template": {"spec": template}, "disruption": eager, **spec}
        self.cluster.apply(
            {"apiVersion": f"{group}/v1alpha1", "kind": kind, "metadata": meta, "spec": delay},
            {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": meta, "spec": spec},
        )

    def drift(self) -> None:
        """Change the template of the NodePool, and wait until Karpenter has noticed it on all nodes."""
        self.census.note("the test changes the NodePool")
        change = {"spec": {"template": {"metadata": {"annotations": {"example.com/image": "next"}}}}}
        self.cluster.request(
            "PATCH", f"/apis/karpenter.sh/v1/nodepools/{self.name}", change, content_type=MERGE
        )
        self.until("drift", lambda: all(_is_drifted(claim) for claim in self.node_claims()))

    def node_claims(self) -> list[Json]:
        path = f"/apis/karpenter.sh/v1/nodeclaims?labelSelector={POOL}={self.name}"
        return list(self.cluster.request("GET", path)["items"])

    def labels(self, key: str) -> list[str]:
        """The values of a label on all nodes ever created, sorted."""
        return sorted(node["metadata"]["labels"][key] for node in list(self.census.created.values()))

    def until_empty(self) -> None:
        """Wait until there is no placeholder and no node, and no node is being launched."""
        self.until("no node", lambda: not self.nodes() and not self.placeholders())
        self.until("no NodeClaim", lambda: not self.node_claims())

    def finish(self) -> tuple[int, int]:
        """End all apps and wait until their nodes are gone. Returns nodes ever created, and evictions."""
        self.end()
        self.until_empty()
        return self.created, self.evictions
