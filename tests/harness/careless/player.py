"""Plays a history, and judges each step when the cluster is at rest.

1. Each workload has all its replicas available. The control shows that it has with kube-scheduler alone.
2. No device has a mix of values of a required key that it did not have before the step.
3. An adoption is held back if, and only if, a workload has an extended resource, or lacks the label of a key
   without a default. That also holds while its pods start, or while it has none.
4. While the driver is adopted, the operator cannot be deleted.
5. A Job whose workers need each other ends, although its GPU is closed and each worker fails once.
"""

from collections import Counter, defaultdict
from contextlib import contextmanager, nullcontext

from e2e.api import MERGE_PATCH
from e2e.errors import ApiError
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.careless.histories import SLOTS, STRICT
from harness.careless.training import Training
from harness.control_plane.adopted import DRIVERS
from harness.control_plane.operator import ACCOUNT, SYSTEM, eventually
from harness.control_plane.priorities import contest
from harness.real_controllers.progress import is_available

_PATIENCE = 90


@contextmanager
def player(cluster, history, outages):
    with contest(cluster) as first, contest(cluster) as second, contest(cluster) as third:
        yield Player(history, (first, second, third), outages)


class Player:
    def __init__(self, history, tenants, outages):
        self.outages = outages
        self.history, self.tenants, self.stage = history, tenants, tenants[0]
        self.cluster, self.workloads = self.stage.cluster, {one.name: one for one in history.workloads}
        self.counts, self.spec = Counter(), None

    def play(self, *, adopts):
        """Without ``adopts``, this is the control. Returns what has happened."""
        self._fill()
        training = None if self.history.trains_after is None else Training(self.stage)
        for number, step in enumerate(self.history.steps):
            before, required = self._values_by_device(), self._required()
            if adopts and step.spec:
                self._apply(step.spec)
            if number == 0:
                self._start_the_others()
            if adopts and step.outage:
                eventually("the SharingAffinityPools", self._are_pools_current)
            with self.outages.outage() if adopts and step.outage else nullcontext():
                old = self._restart(step, number)
            self._until_at_rest(f"step {number}", old)
            self._judge_mixing(before, required & self._required(), f"step {number}")
            if self.spec:
                self._until_adopted()
            if number == self.history.trains_after:
                training.play(closes=adopts)
                self.counts["trained"] += 1
        return self.counts

    # --- steps ---

    def _fill(self):
        stage, gpus = self.stage, [f"gpu{number}" for number in range(self.history.per_node)]
        for number in range(self.history.nodes):
            stage.publish(stage.node(f"n{number}"), gpus, slots=SLOTS, extractors=None, fenced=False)
        for tenant in self.tenants:
            tenant.template("gpu", stage.claim_spec(None))
        self.tenants[2].starting = all(one.at_adoption != "starting" for one in self.history.workloads)
        for one in self.history.workloads:
            self.cluster.apply(
                self._manifest(one._replace(replicas=0) if one.at_adoption == "absent" else one)
            )

        def is_prepared(one):
            if one.at_adoption == "starting":
                return any("nodeName" in pod["spec"] for pod in self._pods(one))
            return one.at_adoption == "absent"

        eventually("the start", lambda: all(map(is_prepared, self._lacking(set()))), _PATIENCE)

    def _start_the_others(self):
        """End the init containers, and scale up from zero."""
        self.tenants[2].starting = True
        for one in self.workloads.values():
            if one.at_adoption != "running":
                self.cluster.apply(self._manifest(one))
                self.counts[one.at_adoption] += 1
                eventually(f"{one.name} to run", lambda one=one: one not in self._lacking(set()), _PATIENCE)

    def _restart(self, step, number):
        """Delete and roll the pods of a step. Returns the UIDs of the deleted pods."""
        present = self.workloads.keys()
        old = {self._delete_a_pod(self.workloads[name]) for name in step.deleted if name in present}
        for name in set(step.rolled) & present:
            self._roll(self.workloads[name], number)
        if step.outage:
            eventually("the pods and their claims to end", lambda: old.isdisjoint(self._claim_owners()))
        return old

    def _manifest(self, one):
        pod = {"terminationGracePeriodSeconds": 30}
        if one.by_resource:
            limits = {f"deviceclass.resource.kubernetes.io/{self.stage.device_class}": "1"}
            pod |= {
                "resourceClaims": [],
                "containers": [{"name": "main", "image": "none", "resources": {"limits": limits}}],
            }
        made = apps.workload(one.kind, one.name, "gpu", pod, replicas=one.replicas)
        made["metadata"]["namespace"] = self.tenants[one.tenant].namespace
        if one.tier:
            made["spec"]["template"]["metadata"]["labels"][LABEL] = one.tier
        return made

    def _path(self, one):
        return f"/apis/apps/v1/namespaces/{self.tenants[one.tenant].namespace}/{one.kind.lower()}s/{one.name}"

    def _apply(self, spec):
        path = f"{DRIVERS}/{self.stage.driver}"
        if self.spec is None:
            self.stage.declare(
                *spec["sharingAffinity"], **{k: v for k, v in spec.items() if k != "sharingAffinity"}
            )
        else:
            self.cluster.request(
                "PATCH", path, {"spec": {"shareWithin": None, **spec}}, content_type=MERGE_PATCH
            )
        is_first, self.spec = self.spec is None, spec
        if is_first:
            # Until the fence stands, kube-scheduler can give the share of a deleted pod to a pod that waits.
            eventually("the fence, or its refusal", lambda: self._ready()["reason"] not in ("", "Unfenced"))
            is_held_back = self._ready()["reason"] == "AdoptionHeldBack"
            by_resource = any(one.by_resource for one in self.workloads.values())
            assert is_held_back == (by_resource or bool(self._unlabelled())), self._ready()
        elif self._unlabelled():
            self.counts["added without a default"] += 1

    def _unlabelled(self):
        """List the workloads that lack the label of a key without a default."""
        is_strict = STRICT in self.spec["sharingAffinity"]
        return [one for one in self.workloads.values() if is_strict and not one.tier]

    def _delete_a_pod(self, one):
        pod = min(
            (pod for pod in self._pods(one) if is_available(pod)), key=lambda pod: pod["metadata"]["name"]
        )
        self.cluster.request("DELETE", self.tenants[one.tenant].path("pod", pod["metadata"]["name"]))
        self.counts["deleted"] += 1
        return pod["metadata"]["uid"]

    def _roll(self, one, number):
        patch = {"spec": {"template": {"metadata": {"annotations": {"step": str(number)}}}}}
        self.cluster.request("PATCH", self._path(one), patch, content_type=MERGE_PATCH)

    def _until_adopted(self):
        """The administrator removes a workload that `Ready` names, and adds a default that a key needs."""
        for one in [one for one in self.workloads.values() if one.by_resource]:
            assert f"/{one.name}" in self._ready()["message"], self._ready()
            self.cluster.request("DELETE", self._path(self.workloads.pop(one.name)))
            self.counts["held back"] += 1
        if self._ready()["reason"] == "AdoptionHeldBack" and self._unlabelled():
            self._apply(self.spec | {"sharingAffinity": [TIER]})
        try:
            eventually("the driver to be ready", lambda: self._ready()["status"] == "True", _PATIENCE)
        except AssertionError as error:
            raise AssertionError(f"seed {self.history.seed}, {self.spec}: {self._ready()}") from error
        eventually("the refusal to delete the operator", self._refuses_removal)

    def _refuses_removal(self):
        try:
            self.cluster.request(
                "DELETE", f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{ACCOUNT}?dryRun=All"
            )
        except ApiError as error:
            return self.stage.driver in str(error)
        return False

    # --- the judge ---

    def _ready(self):
        stored = self.cluster.request("GET", f"{DRIVERS}/{self.stage.driver}")
        wanted, found = (
            ("Ready", stored["metadata"]["generation"]),
            stored.get("status", {}).get("conditions", ()),
        )
        current = (one for one in found if (one["type"], one["observedGeneration"]) == wanted)
        return next(current, {"status": "", "reason": ""})

    def _claims(self):
        return [
            claim for one in self.tenants for claim in self.cluster.request("GET", one.path("claim"))["items"]
        ]

    def _claim_owners(self):
        return {claim["metadata"]["ownerReferences"][0]["uid"] for claim in self._claims()}

    def _are_pools_current(self):
        """Check that the SharingAffinityPools, which are written late, have the present keys and claims."""
        devices = self.stage.table().values()
        shown = {holder["uid"] for device in devices for holder in device["holders"]}
        allocated = {one["metadata"]["uid"] for one in self._claims() if "allocation" in one["status"]}
        keys = {"tier" if key == "tier" else "@namespace" for key in self._required()}
        locks = [device.get("lock", {}).keys() - {"mtu"} for device in devices if device["holders"]]
        return shown == allocated and all(lock == keys for lock in locks)

    def _pods(self, one):
        return self.cluster.request(
            "GET", f"{self.tenants[one.tenant].path('pod')}?labelSelector=app={one.name}"
        )["items"]

    def _lacking(self, old):
        """Name the workloads that lack a replica, or whose rollout still ends or starts a pod."""
        found = []
        for one in self.workloads.values():
            stored, pods = self.cluster.request("GET", self._path(one)), self._pods(one)
            status = stored.get("status", {})
            available = [pod for pod in pods if is_available(pod) and pod["metadata"]["uid"] not in old]
            is_moving = any("nodeName" in pod["spec"] and pod not in available for pod in pods)
            is_rolling = one.kind == "StatefulSet" and status.get("updatedReplicas") != one.replicas
            is_seen = status.get("observedGeneration") == stored["metadata"]["generation"]
            if len(available) != one.replicas or is_moving or is_rolling or not is_seen:
                found.append(one)
        return found

    def _until_at_rest(self, when, old):
        try:
            eventually("all replicas", lambda: not self._lacking(old), _PATIENCE)
        except AssertionError as error:
            state = f"{self.spec}: {self._lacking(old)} in {dict(self._values_by_device())}"
            raise AssertionError(f"seed {self.history.seed}, {when}, {state}") from error

    def _required(self):
        if self.spec is None:
            return set()
        keys = {"tier"} if any(key in (TIER, STRICT) for key in self.spec["sharingAffinity"]) else set()
        return keys | {"namespace"} if "shareWithin" in self.spec else keys

    def _values_by_device(self):
        found = defaultdict(set)
        for tenant in self.tenants:
            pods = {
                pod["metadata"]["uid"]: pod
                for pod in self.cluster.request("GET", tenant.path("pod"))["items"]
            }
            for claim in self.cluster.request("GET", tenant.path("claim"))["items"]:
                pod = pods.get(claim["metadata"]["ownerReferences"][0]["uid"])
                allocation = claim.get("status", {}).get("allocation")
                for result in allocation["devices"]["results"] if pod and allocation else ():
                    device = f"{result['pool']}/{result['device']}"
                    found[device, "tier"].add(pod["metadata"]["labels"].get(LABEL, ""))
                    found[device, "namespace"].add(tenant.namespace)
        return found

    def _judge_mixing(self, before, required, when):
        for (device, key), values in self._values_by_device().items():
            if key in required and len(values) > 1:
                self.counts["still mixed"] += 1
                had = before[device, key]
                assert values <= had, (
                    f"seed {self.history.seed}, {when}: {device} had {had}, and has {values}"
                )
