"""NVIDIA's DRA driver, with stand-ins for GPUs.

The driver finds its library and programs below a folder that the test fills. So it reaches no real GPU.
Its default folder for CDI files is the host's /etc/cdi. It opens no port unless a flag names one.

In place of each of these, the tests have:

* the GPUs and their library `libnvidia-ml.so.1`: a small C library that reports GPUs without MIG.
* `/dev/nvidia*`: device files that act like `/dev/zero`. The tests check which one a container has.
* `nvidia-smi`: a script that writes down its arguments. The tests check which time slice the driver sets on
  which GPU.
* `nvidia-cdi-hook`: a script that does nothing.
* the Go module `go-nvfm`, for NVIDIA's Fabric Manager: a placeholder that ends the driver if it is used. Only
  the gate `FabricManagerPartitioning` uses it. A build with the real module was not tried.
"""

import os
import stat
import subprocess
from pathlib import Path

import yaml

from e2e import build, helm, versions
from e2e.product import WORKLOADS
from harness.released_drivers.node import NODE, Driver

NAMESPACE = "nvidia"
KERNEL_DRIVER = "570.0.0"
#: The arguments of `nvidia-smi --set-timeslice`.
INTERVALS = ("Default", "Short", "Medium", "Long")


def write_stand_ins(root, gpus):
    libraries, programs, devices = root / "usr/lib64", root / "usr/bin", root / "dev"
    for folder in (libraries, programs, devices):
        folder.mkdir(parents=True)
    library = libraries / f"libnvidia-ml.so.{KERNEL_DRIVER}"
    macros = (f"-DGPUS={gpus}", f'-DVERSION="{KERNEL_DRIVER}"')
    source = Path(__file__).with_name("nvml.c")
    subprocess.run(["cc", "-shared", "-fPIC", *macros, "-o", library, source], check=True, timeout=120)
    (libraries / "libnvidia-ml.so.1").symlink_to(library.name)
    for name, script in {"nvidia-smi": f'echo "$@" >> "{root}/calls"', "nvidia-cdi-hook": "exit 0"}.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}\n")
        (programs / name).chmod(0o755)
    for suffix in ("ctl", *range(gpus)):
        os.mknod(devices / f"nvidia{suffix}", stat.S_IFCHR | 0o666, Path("/dev/zero").stat().st_rdev)


def rendered_chart(values):
    source = build.source_dir(versions.NVIDIA_DRIVER, "sigs.k8s.io/dra-driver-nvidia-gpu")
    argv = [helm.program(), "template", "nvidia", source / "deployments/helm/dra-driver-nvidia-gpu"]
    argv += [f"--namespace={NAMESPACE}", "--values=-", "--api-versions=resource.k8s.io/v1"]
    argv += [f"--kube-version={versions.kubernetes(versions.DEFAULT_MINOR).version}"]
    text = subprocess.check_output(argv, input=yaml.safe_dump(values), text=True, timeout=120)
    return [one for one in yaml.safe_load_all(text) if one]


class Nvidia(Driver):
    """The chart with these Helm values gives the driver its classes, rights, feature gates and shares."""

    name = "gpu.nvidia.com"

    def __init__(self, cluster, values, gpus=2):
        self.gpus = gpus
        objects = rendered_chart(values)
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
        cluster.apply(namespace, *(one for one in objects if one["kind"] not in WORKLOADS))
        (pod,) = (one["spec"]["template"]["spec"] for one in objects if one["kind"] == "DaemonSet")
        (container,) = (one for one in pod["containers"] if one["name"] == "gpus")
        self.settings = {one["name"]: one.get("value") for one in container["env"]}
        self.root = cluster.folder / "nvidia"
        if not self.root.exists():
            write_stand_ins(self.root, gpus)
        super().__init__(cluster, NAMESPACE, pod["serviceAccountName"])

    def command_line(self):
        (folder,) = build.ensure(versions.NVIDIA_DRIVER)
        return [
            str(folder / "gpu-kubelet-plugin"),
            f"--kubeconfig={self.kubeconfig}",
            f"--node-name={NODE}",
            f"--namespace={NAMESPACE}",
            f"--image-name={self.settings['IMAGE_NAME']}",
            f"--feature-gates={self.settings['FEATURE_GATES']}",
            f"--consumable-shares={self.settings['CONSUMABLE_SHARES']}",
            "--cdi-root=/var/run/cdi",
            *(f"--{flag}-root={self.root}" for flag in ("host", "container-driver", "nvidia-driver")),
            f"--nvidia-cdi-hook-path={self.root}/usr/bin/nvidia-cdi-hook",
        ]

    def time_slice(self, gpu):
        """The interval that the driver has last set on a GPU."""
        (uuid,) = (one["attributes"]["uuid"]["string"] for one in self.devices() if one["name"] == gpu)
        calls = (self.root / "calls").read_text().splitlines()
        *_, last = (call for call in calls if f"{uuid} --set-timeslice" in call)
        return INTERVALS[int(last.split()[-1])]


def gpu(node, name):
    """The GPU whose device file a pod's container has, once it runs. It is that of the pod's claim."""
    inside = ("exec", name, "-n", node.running(name)["metadata"]["namespace"], "--", "/test", "open")
    seen = [
        f"gpu-{n}"
        for n in range(node.driver.gpus)
        if node.cluster.kubectl(*inside, f"/dev/nvidia{n}", check=False)
    ]
    assert seen == [node.device(name)]
    return seen[0]
