"""dranet, unchanged, as a process on each node of a `local` cluster. Its devices are veth links.

This is the only place that starts dranet, because its defaults reach beyond a test: it asks the metadata
addresses of five clouds where it runs, listens on all addresses, and offers the machine's own NICs.
"""

import yaml

from e2e import build, versions
from e2e.cluster import wait_for
from e2e.local import LocalBackend
from e2e.product import Process

DRIVER = "dra.net"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"
#: The manifest also has a DaemonSet, which would start dranet with its defaults.
RIGHTS = ("ServiceAccount", "ClusterRole", "ClusterRoleBinding")
DEVICE_CLASS = {
    "apiVersion": "resource.k8s.io/v1",
    "kind": "DeviceClass",
    "metadata": {"name": DRIVER},
    "spec": {"selectors": [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}]},
}


def command_line(program, kubeconfig, node, links):
    name = '"dra.net/ifName"'
    return [
        str(program),
        "--cloud-provider-hint=NONE",
        "--profile-provider=none",
        "--bind-address=127.0.0.1:0",
        f"--kubeconfig={kubeconfig}",
        f"--hostname-override={node}",
        "--db-path=/run/dranet/dranet.db",  # each node has its own /run
        # The nodes share one network namespace, so each sees the links of both.
        f"--filter={name} in attributes && attributes[{name}].StringValue in {list(links)}",
    ]


class Dranet:
    """The driver of one node. ``links`` maps the names of its NICs to their MTU."""

    def __init__(self, cluster, node, links):
        assert isinstance(cluster.backend, LocalBackend), "only these nodes have a network of their own"
        self.cluster, self.node, self.links = cluster, node, links
        self.process = None

    def plug_in(self):
        for name, mtu in self.links.items():
            argv = ("ip", "link", "add", name, "mtu", str(mtu), "type", "veth", "peer", f"{name}-peer")
            process = self.cluster.enter(argv, node=self.node)
            output, _ = process.communicate(timeout=60)
            assert process.returncode == 0, output

    def start(self):
        """Return when containerd has accepted the driver. Earlier pods would start without their NICs."""
        (folder,) = build.ensure(versions.DRANET)
        kubeconfig = self.cluster.service_account_kubeconfig("kube-system", "dranet", node=self.node)
        log = self.cluster.folder / "logs" / f"dranet-{self.node}.log"
        log.parent.mkdir(exist_ok=True)
        log.touch()
        accepted = "Synchronized state with the runtime"
        before = log.read_text().count(accepted)
        argv = command_line(folder / "dranet", kubeconfig, self.node, self.links)
        popen = self.cluster.enter(argv, {"TMPDIR": "/run"}, log, self.node)
        self.process = Process(f"dranet on {self.node}", popen, log)
        wait_for(self.process.name, lambda: self.process.alive() or log.read_text().count(accepted) > before)

    def slices(self):
        query = f"fieldSelector=spec.driver={DRIVER},spec.nodeName={self.node}"
        return self.cluster.request("GET", f"{SLICES}?{query}")["items"]

    def until_published(self, *without):
        """Wait until the node's slice has all NICs except these."""
        wanted = set(self.links) - set(without)

        def published():
            names = [{device["name"] for device in one["spec"].get("devices", ())} for one in self.slices()]
            return names == [wanted]

        wait_for(f"dranet publishes {sorted(wanted)} on {self.node}", published)

    def delete_slices(self):
        for one in self.slices():
            self.cluster.request("DELETE", f"{SLICES}/{one['metadata']['name']}")


def start_dranet(cluster, *links):
    """Return a driver for each node, with the rights of dranet's own manifest. They end with the cluster."""
    manifest = build.source_dir(versions.DRANET, "sigs.k8s.io/dranet") / "install.yaml"
    rights = [one for one in yaml.safe_load_all(manifest.read_text()) if one and one["kind"] in RIGHTS]
    cluster.apply(*rights, DEVICE_CLASS)
    drivers = [Dranet(cluster, node.name, own) for node, own in zip(cluster.nodes(), links, strict=True)]
    for driver in drivers:
        driver.plug_in()
        driver.start()
    return drivers
