"""Writes a record by hand, for the unit tests of the judges."""

import json
from copy import deepcopy

from harness.builders import apps
from harness.real_controllers.excuses import RACE
from harness.real_controllers.moves import PLAN
from harness.real_controllers.progress import REFUSAL
from harness.real_controllers.record import Input, Record


class Story:
    """`web` has subnet a on n1 and n2, and `db` has subnet b on n3. Pods are named APP-NUMBER."""

    def __init__(self):
        self.record, self.version, self.pods, self.subnets = Record([]), 0, {}, {}
        self.workload("web", 2)
        self.workload("db", 1)
        for name, subnet, node in (("web-1", "a", "n1"), ("web-2", "a", "n2"), ("db-1", "b", "n3")):
            self.show("Node", {"metadata": {"name": node}, "spec": {}})
            self.create(name, subnet)
            self.run(name, node)
        self.wait()

    def show(self, kind, body, there=True):
        self.version += 1
        body["metadata"] |= {"uid": body["metadata"]["name"], "resourceVersion": str(self.version)}
        self.record.see(kind, deepcopy(body), there)

    def wait(self, beats=RACE + 1):
        self.record.beats += range(self.version + 1, self.version + beats + 1)
        self.version += beats

    def input(self, action="drain", app=None, node=None):
        self.version += 1
        self.record.inputs.append(Input(action, action, self.version, self.version, {app}, {node}))

    def workload(self, name, replicas, kind="Deployment", template="old", **spec):
        self.show(kind, apps.workload(kind, name, template, replicas=replicas, **spec))

    def create(self, name, subnet, template="old", priority=0):
        app = name.partition("-")[0]
        pod = apps.workload("Deployment", app, template, {"priority": priority})["spec"]["template"]
        pod["metadata"] |= {"name": name, "ownerReferences": [{"kind": "ReplicaSet", "uid": app}]}
        self.pods[name], self.subnets[name] = pod | {"status": {"phase": "Pending"}}, subnet
        self.show("Pod", self.pods[name])
        self.allocate(name, None)

    def allocate(self, name, node, device="eth1"):
        results = [{"driver": "nic", "pool": node, "device": device}]
        claim = {
            "metadata": {"name": name, "ownerReferences": [{"uid": name}]},
            "spec": {"devices": {"config": [{"opaque": {"parameters": {"subnet": self.subnets[name]}}}]}},
            "status": {"allocation": {"devices": {"results": results}}} if node else {},
        }
        self.show("ResourceClaim", claim)

    def condition(self, name, kind, second=0, **fields):
        stamp = f"2026-01-01T00:00:{second:02}Z"
        self.pods[name]["status"]["conditions"] = [
            {"type": kind, "status": "True", "lastTransitionTime": stamp, **fields}
        ]
        self.show("Pod", self.pods[name])

    def run(self, name, node, device="eth1"):
        self.allocate(name, node, device)
        self.pods[name]["spec"]["nodeName"], self.pods[name]["status"]["phase"] = node, "Running"
        self.condition(name, "Ready")

    def end(self, name, reason="EvictionByEvictionAPI"):
        self.pods[name]["metadata"]["deletionTimestamp"] = "2026-01-01T00:01:00Z"
        self.condition(name, "DisruptionTarget", 30, reason=reason)
        self.allocate(name, None)

    def begin_move(self, waiter="new-1", subnet="c"):
        self.create(waiter, subnet, "new")
        plan = {"node": "n1", "devices": [["nic", "n1", "eth1"]], "victims": ["web-1"]}
        self.condition(waiter, PLAN, message=json.dumps(plan))
        self.end("web-1")
        self.create("web-3", "a")

    def move(self, waiter="new-1", subnet="c"):
        self.begin_move(waiter, subnet)
        self.run("web-3", "n2")
        self.run(waiter, "n1")

    def refuse(self, name, message):
        self.condition(name, REFUSAL, status="False", message=message)

    def remove(self, name):
        self.allocate(name, None)
        self.show("Pod", self.pods.pop(name), there=False)
