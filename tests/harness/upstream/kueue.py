"""The real Kueue as a process of a local cluster with nodes, and the files of docs/tasks/kueue.md.

Kueue's defaults listen on all addresses. Here its only listener is the webhook, on the loopback address of
the cluster's own network namespace.
"""

import base64

import yaml

from e2e import build, images, local, versions
from e2e.cluster import wait_for
from e2e.product import ROOT, Process
from harness.builders.kueue_objects import API, FILE
from harness.control_plane.operator import MERGE
from harness.manual.transcripts import File, steps

SYSTEM = "kueue-system"
QUEUE = "kueue.x-k8s.io/queue-name"
CONFIG_MAP = f"/api/v1/namespaces/{SYSTEM}/configmaps/kueue-manager-config"


def manual(name, setting="a"):
    """The documents of a file on the page, with ``setting`` in place of subnet a."""
    page = steps((ROOT / "docs/tasks/kueue.md").read_text())
    (text,) = (step.text for step in page if isinstance(step, File) and step.name == name)
    if setting != "a":
        text = text.replace("nic-a", f"nic-{setting}").replace("subnet: a", f"subnet: {setting}")
    return list(yaml.safe_load_all(text.replace("registry.example.com/transfer", images.TEST)))


class Kueue:
    """Installs Kueue's default manifests, without its Deployment and its aggregated API."""

    def __init__(self, cluster):
        assert cluster.nodes(), "only a cluster with nodes has a network namespace of its own"
        self.cluster, self._process, self._config = cluster, None, None
        (self._binaries,) = build.ensure(versions.KUEUE)
        source = build.source_dir(versions.KUEUE, "sigs.k8s.io/kueue")
        rendered = yaml.load_all(
            cluster.kubectl("kustomize", str(source / "config/default")), yaml.CSafeLoader
        )
        objects = [raw for raw in rendered if raw["kind"] not in ("Deployment", "APIService")]
        for raw in objects:
            if raw["kind"] == "Service":
                raw["spec"] = {"type": "ExternalName", "externalName": "localhost"}
        # `Cluster.apply` would wait for each version of a definition, and only Kueue can convert them.
        for raw in objects:
            cluster.api.apply(raw)
        cluster.kubectl("wait", "--for=condition=Established", "customresourcedefinitions", "--all")
        local.wait_usable(cluster, SYSTEM)
        self._shipped = yaml.safe_load(cluster.request("GET", CONFIG_MAP)["data"][FILE])
        self._folder = cluster.folder / "kueue"
        self._folder.mkdir()

    def run(self, **changes):
        """Run with the manual's configuration and these changes. ``None`` removes a field."""
        (documented,) = manual("configuration.yaml")
        config = {
            key: value for key, value in (self._shipped | documented | changes).items() if value is not None
        }
        config |= {
            "namespace": SYSTEM,
            "health": {"healthProbeBindAddress": "0"},
            "metrics": {"bindAddress": "0"},
            "webhook": {"host": "127.0.0.1", "port": 443, "certDir": str(self._folder)},
            "leaderElection": {"leaderElect": False},
            "featureGates": config.get("featureGates", {}) | {"VisibilityOnDemand": False},
        }
        if config == self._config and self._process.popen.poll() is None:
            return
        self.stop()
        self._config, text = config, yaml.safe_dump(config)
        self.cluster.request("PATCH", CONFIG_MAP, {"data": {FILE: text}}, content_type=MERGE)
        (self._folder / FILE).write_text(text)
        kubeconfig = self.cluster.service_account_kubeconfig(SYSTEM, "kueue-controller-manager")
        argv = [
            str(self._binaries / "kueue"),
            f"--kubeconfig={kubeconfig}",
            f"--config={self._folder / FILE}",
        ]
        log = self.cluster.folder / "log" / "kueue.log"
        self._process = Process("kueue", self.cluster.enter(argv, {}, log), log)
        wait_for("Kueue has made its certificate", self._mount_certificate)
        wait_for("Kueue's webhook suspends jobs", self._suspends)

    def stop(self):
        if self._process:
            self._process.kill()
        self._process = self._config = None

    def _mount_certificate(self):
        """Do what the kubelet does for Kueue's pod. Kueue waits for the certificate, so it comes last."""
        self._process.alive()
        data = self.cluster.request("GET", f"/api/v1/namespaces/{SYSTEM}/secrets/kueue-webhook-server-cert")[
            "data"
        ]
        for name in ("tls.key", "tls.crt"):
            if not (self._folder / name).exists():
                (self._folder / "next").write_bytes(base64.b64decode(data[name]))
                (self._folder / "next").rename(self._folder / name)
        return True

    def _suspends(self):
        self._process.alive()
        _, job = manual("job.yaml")
        return self.cluster.request("POST", "/apis/batch/v1/namespaces/default/jobs?dryRun=All", job)["spec"][
            "suspend"
        ]


class Batch:
    """The manual's queue and templates in one namespace, and jobs like the manual's."""

    def __init__(self, cluster, namespace):
        self.cluster, self.namespace = cluster, namespace
        self._own = []
        for setting in "ab":
            self.apply(*manual("class.yaml", setting), manual("job.yaml", setting)[0])
        self.apply(*manual("queue.yaml"))

    def apply(self, *objects):
        for raw in objects:
            if raw["kind"] in ("LocalQueue", "ResourceClaimTemplate", "Job", "Pod"):
                raw["metadata"]["namespace"] = self.namespace
            elif raw["kind"] != "DeviceClass":
                self._own.append(self.cluster.api.resource_path(raw))
            self.cluster.apply(raw)

    def queue(self, name, quotas, **flavor):
        """Add a queue like the manual's. ``flavor`` is the spec of its ResourceFlavor."""
        objects = resource_flavor, cluster_queue, local_queue = manual("queue.yaml")
        for raw in objects:
            raw["metadata"]["name"] = name
        quotas = {"cpu": 8, **quotas}
        resources = [{"name": resource, "nominalQuota": quota} for resource, quota in quotas.items()]
        group = {"coveredResources": list(quotas), "flavors": [{"name": name, "resources": resources}]}
        resource_flavor["spec"], local_queue["spec"]["clusterQueue"] = flavor, name
        cluster_queue["spec"]["resourceGroups"] = [group]
        self.apply(*objects)

    def job(self, name, setting, *, pods=1, stays=False, limits=None, labels=None, kind="Job", **spec):
        """Create a job whose pods print their device and end, unless it ``stays``.

        With ``limits``, it has no claim. With ``kind="Pod"``, it is a plain pod.
        """
        _, job = manual("job.yaml", setting)
        job["metadata"] = {"name": name, "labels": job["metadata"]["labels"] | (labels or {})}
        job["spec"] |= {"parallelism": pods, "completions": pods}
        pod = job["spec"]["template"]["spec"]
        pod |= {"terminationGracePeriodSeconds": 1, **spec}
        (container,) = pod["containers"]
        command = ["/test", "pause"] if stays else ["/test", "env", "NIC_DEVICE", "NIC_SUBNET"]
        container |= {"command": command, "imagePullPolicy": "Never"}
        if limits is not None:
            del pod["resourceClaims"]
            container["resources"] = {"requests": container["resources"]["requests"], "limits": limits}
        if kind == "Pod":
            job = {"apiVersion": "v1", "kind": kind, "metadata": job["metadata"], "spec": pod}
        self.apply(job)

    def _all(self, api, plural):
        return self.cluster.request("GET", f"{api}/namespaces/{self.namespace}/{plural}")["items"]

    def pods(self, job):
        return [
            pod
            for pod in self._all("/api/v1", "pods")
            if pod["metadata"]["labels"].get("job-name", pod["metadata"]["name"]) == job
        ]

    def workload(self, job):
        def find():
            workloads = self._all(f"/apis/{API}", "workloads")
            return [raw for raw in workloads if raw["metadata"]["ownerReferences"][0]["name"] == job]

        (found,) = wait_for(f"the Workload of {job}", find)
        return found

    def until(self, job, condition, status="True", saying=""):
        """Wait for a condition of the job's Workload, and return the Workload."""

        def reached():
            workload = self.workload(job)
            states = {
                c["type"]: (c["status"], saying in c["message"]) for c in workload["status"]["conditions"]
            }
            return states.get(condition) == (status, True) and workload

        return wait_for(f"{job} has {condition}={status} {saying}", reached, pause=0.2)

    def usage(self, job):
        """The quota of devices that Kueue has given to a job."""
        (assignment,) = self.until(job, "Admitted")["status"]["admission"]["podSetAssignments"]
        return {name: amount for name, amount in assignment["resourceUsage"].items() if name != "cpu"}

    def _pods_that(self, job, what, test, count=1):
        def found():
            pods = [pod for pod in self.pods(job) if test(pod)]
            return pods if len(pods) >= count else None

        return wait_for(f"{count} pods of {job} {what}", found, pause=0.2)

    def running(self, job):
        """The node of the job's pod, once it runs."""
        return self._pods_that(job, "run", lambda pod: pod["status"]["phase"] == "Running")[0]["spec"][
            "nodeName"
        ]

    def having(self, job, condition):
        """A pod of the job and its condition of this type, once there is one."""

        def of(pod):
            return next((c for c in pod["status"].get("conditions") or () if c["type"] == condition), None)

        pod = self._pods_that(job, f"have {condition}", of)[0]
        return pod, of(pod)

    def finished(self, job, pods=1):
        """Wait until the job has succeeded. Returns node, device and subnet as its containers saw them."""
        done = self._pods_that(job, "succeed", lambda pod: pod["status"]["phase"] == "Succeeded", pods)
        self.until(job, "Finished")
        logs = ("--namespace", self.namespace, "logs")
        return {
            (
                pod["spec"]["nodeName"],
                *(
                    line.partition("=")[2]
                    for line in self.cluster.kubectl(*logs, pod["metadata"]["name"]).split()
                ),
            )
            for pod in done
        }

    def delete(self, *names):
        self.cluster.kubectl("--namespace", self.namespace, "delete", *names, timeout=120)

    def close(self):
        """Free the devices, and remove the queues while Kueue can still take its finalizers off."""
        self.delete("jobs,pods", "--all")
        left = (("/api/v1", "pods"), ("/apis/resource.k8s.io/v1", "resourceclaims"))
        wait_for("pods and claims are gone", lambda: not any(self._all(*kind) for kind in left), pause=0.2)
        self.delete("workloads.kueue.x-k8s.io", "--all")
        for path in reversed(dict.fromkeys(self._own)):
            *_, plural, name = path.split("/")
            self.delete(f"{plural}/{name}")
