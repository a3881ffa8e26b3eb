"""Says which kinds of objects the files lack. Beside a workload, a simulation needs the cluster."""

from collections.abc import Iterator

from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.simulator.api_server.inventory import identity_of
from sharing_affinity.simulator.files.request_keys import has_extractors
from sharing_affinity.simulator.simulation import Simulation


def warnings(simulation: Simulation) -> Iterator[str]:
    """Yield one line if the files describe too little of a cluster for their pending pods."""
    present = {document.raw["kind"] for document in simulation.documents}
    missing = [f"{kind}s" for kind in ("Node", "ResourceSlice") if kind not in present]
    missing += ["DeviceClasses"] if "DeviceClass" not in present else []
    if not any(has_extractors(document.raw) for document in simulation.documents):
        missing.append(names.DRIVER_KIND)
    # Without a DeviceClass, an extended resource does not become a claim.
    has_pools = bool(simulation.engine.reports.affinity_pools())
    if missing and any(pod.claims or not has_pools for pod in simulation.pods.values()):
        yield (
            f"the files have no {', no '.join(missing)}. Add these objects, "
            "or use those of your cluster with `simulate --cluster`"
        )


def claims_of_running_pods(simulation: Simulation) -> Iterator[str]:
    """Yield one line if a dump lacks claims. Only a claim says which devices its pod has."""
    running = (
        pod for pod in simulation.every_pod.values() if pod.phase == "Running" and not pod.meta.deleting
    )
    named = {(pod.meta.namespace, entry.claim) for pod in running for entry in pod.claims if entry.claim}
    if missing := sorted("/".join(key) for key in named - simulation.claims.keys()):
        yield (
            f"the files lack {len(missing)} ResourceClaim(s) of running pods, so their devices look unused: "
            f"{some(missing)}. Add the output of `kubectl get resourceclaims -A -o yaml`"
        )


def volumes_of_running_pods(simulation: Simulation) -> Iterator[str]:
    """Yield one line if a dump lacks the volumes of pods with devices. They say where a pod can go."""
    objects = [one.raw for one in simulation.objects]
    volumes = {raw["metadata"]["name"] for raw in objects if raw["kind"] == "PersistentVolume"}
    claims = (raw for raw in objects if raw["kind"] == "PersistentVolumeClaim")
    present = {identity_of(raw)[1:] for raw in claims if raw.get("spec", {}).get("volumeName") in volumes}
    running = (
        pod for pod in simulation.every_pod.values() if pod.claims and pod.node_name and not pod.finished
    )
    named = {(pod.meta.namespace, name) for pod in running for name in pod.volumes}
    if missing := sorted("/".join(key) for key in named - present):
        yield (
            f"the files lack {len(missing)} PersistentVolumeClaim(s) of running pods, or their volumes, "
            f"so these pods stay: {some(missing)}. Add the output of `kubectl get pvc,pv -A -o yaml`"
        )
