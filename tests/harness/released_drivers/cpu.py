"""dra-driver-cpu, unchanged, with the machine's real CPUs.

It sets the cpuset of every container of the runtime that it finds, and by default listens on all addresses.
"""

import os

from e2e import build, cgroups, versions
from e2e.cluster import wait_for
from harness.released_drivers.node import NODE, Driver

#: The manifests also have a DaemonSet.
PARTS = ("serviceaccount", "clusterrole", "clusterrolebinding", "deviceclass")


class Cpu(Driver):
    name = "dra.cpu"

    def __init__(self, cluster):
        source = build.source_dir(versions.CPU_DRIVER, "github.com/kubernetes-sigs/dra-driver-cpu")
        cluster.apply(*(source / f"manifests/base/{part}-dracpu.part.yaml" for part in PARTS))
        super().__init__(cluster, "kube-system", "dracpu")

    def command_line(self):
        (folder,) = build.ensure(versions.CPU_DRIVER)
        flags = (
            f"--kubeconfig={self.kubeconfig}",
            f"--hostname-override={NODE}",
            "--bind-address=127.0.0.1:0",
        )
        return [str(folder / "dracpu"), *flags]

    def start(self):
        """Return when containerd has accepted the driver. Earlier pods would start without their cpusets."""
        super().start()
        accepted = "end: synchronize state with the runtime"
        wait_for("containerd accepts the driver", lambda: accepted in self.process.log.read_text())

    def template(self):
        """A template for one CPU of the first NUMA node, so that all machines have one device to share."""
        first = min(one["attributes"]["dra.cpu/numaNodeID"]["int"] for one in self.devices())
        wanted = {
            "deviceClassName": self.name,
            "selectors": [{"cel": {"expression": f'device.attributes["dra.cpu"].numaNodeID == {first}'}}],
            "capacity": {"requests": {"dra.cpu/cpu": "1"}},
        }
        return {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceClaimTemplate",
            "metadata": {"name": "one-cpu"},
            "spec": {"spec": {"devices": {"requests": [{"name": "cpu", "exactly": wanted}]}}},
        }


def cpus(node, name):
    """The CPUs on which the kernel lets a pod's container run, once it runs."""
    (status,) = node.running(name)["status"]["containerStatuses"]
    container = status["containerID"].rpartition("/")[2]
    root = cgroups.ROOT if cgroups.is_v2() else cgroups.ROOT / "cpuset"
    (processes,) = root.glob(f"dra-e2e-{node.cluster.name}-{NODE}/**/{container}/cgroup.procs")
    return os.sched_getaffinity(int(processes.read_text().split()[0]))
