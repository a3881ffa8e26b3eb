"""A cluster with one node, an operator and a released driver, and the pods on it."""

import json
from contextlib import contextmanager

import yaml

from e2e import images, local
from e2e.cluster import wait_for
from e2e.images import archives
from e2e.product import Process
from harness.control_plane.operator import answer, command, install, running
from harness.nodes.own_nodes import own_nodes
from harness.nodes.scene import SETTLE

NODE = "node-a"
#: The verdicts of `verify --yes` for a label or `shareWithin`. A driver knows neither, so it cannot refuse.
VERIFIED = {"start": "ok", "share": "ok", "separate": "ok", "take over": "ok", "refuse": "unknown"}
RESOURCES = "/apis/resource.k8s.io/v1"


@contextmanager
def cluster_with_operator(name):
    """The operator is a process, so it needs no CPU of the node. It has no driver yet."""
    with (
        own_nodes("local", name) as cluster,
        running(install(cluster), SETTLE, "--cool-down=2", "--log-level=info"),
    ):
        yield cluster


class Driver:
    """The process of a driver. A subclass has the `name`, the ServiceAccount and the command line."""

    name: str

    def __init__(self, cluster, namespace, account):
        assert isinstance(cluster.backend, local.LocalBackend), "only these nodes have mounts of their own"
        self.cluster, self.process = cluster, None
        self.kubeconfig = cluster.service_account_kubeconfig(namespace, account, node=NODE)

    def command_line(self):
        raise NotImplementedError

    def start(self):
        log = self.cluster.folder / "logs" / f"{self.name}.log"
        log.parent.mkdir(exist_ok=True)
        self.process = Process(self.name, self.cluster.enter(self.command_line(), {}, log, NODE), log)
        wait_for(f"{self.name} publishes its devices", lambda: self.process.alive() or self.devices())

    def kill(self):
        """The kubelet would delete the slices after half a minute."""
        self.process.kill()
        self.cluster.request("DELETE", f"{RESOURCES}/resourceslices")

    def devices(self):
        slices = self.cluster.request("GET", f"{RESOURCES}/resourceslices")["items"]
        return [device for one in slices for device in one["spec"].get("devices", ())]


class Node:
    """The pods of all namespaces. Their names must differ."""

    def __init__(self, driver):
        self.driver, self.cluster = driver, driver.cluster

    def adopt(self, adopted):
        text = yaml.safe_dump(adopted)
        self.cluster.kubectl("apply", "-f", "-", stdin=text)
        self.cluster.kubectl(
            "wait", "--for=condition=Ready", "--timeout=2m", "-f", "-", stdin=text, timeout=130
        )

    def start(self, name, template=None, *, namespace="default", labels=None, limits=None):
        """Create a pod with a claim from this ResourceClaimTemplate, or without a claim."""
        self.cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        local.wait_usable(self.cluster, namespace)
        resources = {"limits": limits or {}}
        spec = {"containers": [{"name": "main", "image": images.TEST, "resources": resources}]}
        if template:
            metadata = {"name": template["metadata"]["name"], "namespace": namespace}
            self.cluster.apply(template | {"metadata": metadata})
            spec["resourceClaims"] = [{"name": "device", "resourceClaimTemplateName": metadata["name"]}]
            resources["claims"] = [{"name": "device"}]
        pod = {"metadata": {"name": name, "labels": labels or {}}, "spec": spec}
        self.cluster.request("POST", f"/api/v1/namespaces/{namespace}/pods", pod)

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.cluster.request("GET", "/api/v1/pods")["items"]}

    def claims(self):
        return self.cluster.request("GET", f"{RESOURCES}/resourceclaims")["items"]

    def running(self, name):
        """Return the pod when it runs."""

        def runs():
            self.driver.process.alive()
            pod = self.pods()[name]
            return pod["status"]["phase"] == "Running" and pod

        return wait_for(f"pod {name} runs", runs)

    def device(self, name):
        """The one device that is allocated to a pod, once there is one."""
        uid = self.pods()[name]["metadata"]["uid"]

        def results():
            return [
                result["device"]
                for claim in self.claims()
                if claim["metadata"]["ownerReferences"][0]["uid"] == uid
                for result in claim["status"]["allocation"]["devices"]["results"]
            ]

        (device,) = wait_for(f"pod {name} has a device", results)
        return device

    def event(self, name, reason):
        """The message of a pod's first Event with this reason, once there is one."""
        uid = self.pods()[name]["metadata"]["uid"]
        path = f"/api/v1/events?fieldSelector=involvedObject.uid={uid},reason={reason}"
        return wait_for(f"{reason} for {name}", lambda: self.cluster.request("GET", path)["items"])[0][
            "message"
        ]

    def waits(self, name):
        """Whether a pod has no node because the devices are locked, once the operator has refused it."""
        message = self.event(name, "FailedAffinityAllocation")
        print(message)
        is_locked = "locked to other values" in message or "device is in use by pods" in message
        return is_locked and "nodeName" not in self.pods()[name]["spec"]

    def locks(self):
        """The lock of each device that has one, as `sharing-affinity locks` lists them."""
        pools = answer(self.cluster, "locks")["pools"]
        return {one["device"]: one["lock"] for pool in pools for one in pool["devices"] if one["lock"]}

    def verify(self, folder, *templates):
        """Run `verify --yes`, and return the verdict of each step."""
        # The operator's image has the program sleep.
        self.cluster.load(
            archives.application_archive(archives.OPERATOR, architecture=self.cluster.architecture())
        )
        flags = [f"--driver={self.driver.name}", f"--image={images.OPERATOR}"]
        if templates:
            file = folder / "templates.yaml"
            file.write_text(yaml.safe_dump_all(templates))
            flags.append(f"--filename={file}")
        done = command(self.cluster.kubeconfig, "verify", *flags, "--yes", "--output=json")
        print(done.stdout, done.stderr)
        assert done.returncode == 0
        return {step["check"]: step["verdict"] for step in json.loads(done.stdout)["findings"]}

    def delete(self, name):
        namespace = self.pods()[name]["metadata"]["namespace"]
        self.cluster.kubectl("delete", "pod", name, "-n", namespace, timeout=120)

    def clear(self):
        """Delete all workloads, and give the driver back to kube-scheduler."""
        self.cluster.kubectl("delete", "deployments,jobs,pods", "--all", "--all-namespaces", timeout=120)
        wait_for("the claims are gone", lambda: not self.claims())
        self.cluster.kubectl("delete", "resourceclaimtemplates", "--all", "--all-namespaces")
        self.cluster.kubectl("delete", "sharingaffinitydrivers", "--all")
        wait_for(
            "the taint is gone", lambda: not self.cluster.kubectl("get", "devicetaintrules", "-o", "name")
        )
