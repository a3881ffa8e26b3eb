"""The adoption of dranet, and pods with its NICs."""

from e2e import demo, images
from e2e.cluster import wait_for
from e2e.product import NIC_DRIVER
from harness.builders import recipes
from harness.control_plane.adopted import DRIVERS
from harness.control_plane.operator import command
from harness.dranet.driver import DRIVER
from harness.nodes.scene import Scene


def adopt(cluster):
    """Apply the object of the manual's recipe."""

    def ready():
        conditions = cluster.request("GET", f"{DRIVERS}/{DRIVER}")["status"]["conditions"]
        return any((one["type"], one["status"]) == ("Ready", "True") for one in conditions)

    cluster.apply(recipes.objects("gpu-aligned-nic", "SharingAffinityDriver")[-1])
    wait_for("dranet is adopted", ready)


def nics(*names, count=1):
    """The devices of a claim for NICs of dranet: any, or of these names."""
    wanted = {"deviceClassName": DRIVER, "count": count}
    if names:
        wanted["selectors"] = [
            {"cel": {"expression": f'device.attributes["{DRIVER}"].ifName in {list(names)}'}}
        ]
    return {"requests": [{"name": "link", "exactly": wanted}]}


def aligned(subnet, interface=""):
    """The devices of a claim for a mock NIC in this subnet and a NIC of dranet, with equal MTU."""
    devices = demo.claim_template("", subnet)["spec"]["spec"]["devices"]
    if interface:
        expression = f'device.attributes["{NIC_DRIVER}"].interface == "{interface}"'
        devices["requests"][0]["exactly"]["selectors"] = [{"cel": {"expression": expression}}]
    devices["requests"] += nics()["requests"]
    return {**devices, "constraints": [{"matchAttribute": f"{DRIVER}/mtu"}]}


class Tenant(Scene):
    """A namespace whose pods have one claim each."""

    def __init__(self, cluster, namespace):
        super().__init__(cluster, None, namespace)

    def prepare(self, name, devices, **spec):
        """Create the claim template of a pod. Returns the pod."""
        template, pod = demo.claim_template(name, None), demo.pod(name, name, images.TEST)
        template["spec"]["spec"]["devices"] = devices
        pod["spec"] |= spec
        for one in (template, pod):
            one["metadata"]["namespace"] = self.namespace
        self.cluster.apply(template)
        return pod

    def create(self, pod):
        return self.cluster.request("POST", f"/api/v1/namespaces/{self.namespace}/pods", pod)

    def start(self, name, devices, **spec):
        self.create(self.prepare(name, devices, **spec))

    def pods(self):
        found = self.get(f"/api/v1/namespaces/{self.namespace}/pods")["items"]
        return {pod["metadata"]["name"]: pod for pod in found}

    def claim(self, pod):
        (found,) = (one for one in self.claims() if one["metadata"]["ownerReferences"][0]["name"] == pod)
        return found

    def links(self, pod):
        """The NICs of dranet that a pod's container sees, once it runs. They are those of its claim."""
        wait_for(f"pod {pod} runs", lambda: self.pods()[pod]["status"]["phase"] == "Running")
        seen = self.cluster.kubectl("-n", self.namespace, "exec", pod, "--", "/test", "links").split()
        results = self.claim(pod)["status"]["allocation"]["devices"]["results"]
        allocated = sorted(result["device"] for result in results if result["driver"] == DRIVER)
        assert sorted(name for name in seen if name.startswith("nic-")) == allocated
        return allocated

    def failed_prepares(self):
        """The kubelets' lines about failed prepares. Unlike Events, they are written before the next try."""
        logs = (self.cluster.logs(f"kubelet-{node.name}") for node in self.cluster.nodes())
        return [
            line
            for log in logs
            for line in log.splitlines()
            if "Failed to prepare dynamic resources" in line and f'pod="{self.namespace}/' in line
        ]

    def ask(self, *words):
        """The output of a command of ``sharing-affinity``, whatever its verdict is."""
        done = command(self.cluster.kubeconfig, *words)
        assert done.stdout, done.stderr
        return done.stdout

    def leave(self):
        """Delete all pods, while the drivers can still unprepare their claims."""
        if names := self.pods():
            self.delete(*names)
