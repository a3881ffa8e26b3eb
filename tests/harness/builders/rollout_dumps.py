"""Small dumps in which the workload `w` runs with subnet A, and what `simulate` says of a change."""

import json
import re

from harness.builders import objects as o
from harness.builders.apps import template, workload


class Dump:
    """Each place such as ``"n1/eth0"`` is a device with ``slots`` slots."""

    def __init__(self, cli, kind, *places, slots=4):
        self._cli, self._kind, self._pods = cli, kind, 0
        self.objects = [o.device_class(), *(template(s.lower(), o.claim("x", s)["spec"]) for s in "AB")]
        self.nodes = {}
        for node in dict.fromkeys(place.split("/")[0] for place in places):
            devices = [o.device(p.split("/")[1], str(slots)) for p in places if p.startswith(f"{node}/")]
            self.nodes[node] = o.node(node)
            self.objects += [
                self.nodes[node],
                o.metadata_slice(pool=node),
                o.device_slice(devices, pool=node),
            ]

    def run(self, place, count=1, revision="old", ready=True, annotations=None):
        """Add running pods. Each is younger than the one before. Without a place, they are pending."""
        node, _, device = place.partition("/")
        kind, owner = ("ReplicaSet", f"w-{revision}") if self._kind == "Deployment" else (self._kind, "w")
        for _ in range(count):
            name, created = f"w-{self._pods}", f"2025-01-01T00:{self._pods:02}:00Z"
            self._pods += 1
            labels = {"app": "w", "pod-template-hash": revision, "controller-revision-hash": revision}
            labels["pod-template-generation"] = revision
            metadata = o.meta(name, "default", created=created, labels=labels, annotations=annotations or {})
            metadata["ownerReferences"] = [
                {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}
            ]
            subnet = "B" if revision == "new" else "A"
            spec = workload(self._kind, "w", subnet.lower())["spec"]["template"]["spec"]
            status = {
                "phase": "Running" if node else "Pending",
                "conditions": [{"type": "Ready", "status": str(ready and bool(node))}],
                "resourceClaimStatuses": [{"name": "nic", "resourceClaimName": name}],
            }
            spec = {**spec, "nodeName": node, "priority": 0}
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}
            user = {"kind": "Pod", "name": name, "uid": metadata["uid"], "controller": True}
            claim = o.claim(name, subnet, ownerReferences=[user])
            self.objects += [pod, o.allocated(claim, device, pool=node) if node else claim]
        return self

    def resize(self, place, slots):
        node, name = place.split("/")
        (found,) = (r for r in self.objects if r["kind"] == "ResourceSlice" and r["spec"]["nodeName"] == node)
        devices = found["spec"]["devices"]
        devices[:] = [o.device(name, str(slots)) if one["name"] == name else one for one in devices]
        return self

    def hold(self, place):
        """Add a claim of somebody else, with subnet A."""
        node, device = place.split("/")
        self.objects.append(o.allocated(o.claim(f"other-{len(self.objects)}", "A"), device, pool=node))
        return self

    def apply(self, claim_template="b", pod=None, version="1.37", **spec):
        """Return the warning, and keep its text, the old pods that are left, and the new pods."""
        size = {} if self._kind == "DaemonSet" else {"replicas": self._pods}
        manifest = workload(self._kind, "w", claim_template, pod, **(size | spec))
        flags = ("--kubernetes-version", version, "-o", "json")
        code, out, self.errors = self._cli.run("simulate", *flags, "-f", self.file(manifest))
        assert code == 0, self.errors
        self.made = {pod["name"]: bool(pod["node"]) for pod in json.loads(out)["pods"]}
        claims = (claim["name"] for claim in json.loads(out)["claims"])
        self.left = sorted(int(name[2:]) for name in claims if re.fullmatch(r"w-\d+", name))
        return "".join(re.findall("the rollout (stops|can stop)", self.errors))

    def file(self, *manifests):
        return self._cli.file(*self.objects, *manifests)


def rolling(surge, unavailable):
    return {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
