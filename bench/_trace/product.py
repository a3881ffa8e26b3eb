"""Lets the product place a workload: its engine in this process, or the command `simulate`."""

import argparse
import cProfile
import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from bench._trace import objects, references
from bench._trace.judge import Place, ReplayError, judge, replay
from bench._trace.moving_judge import Starts
from bench._trace.objects import JSON
from bench._trace.workload import Pod, Workload
from sharing_affinity.api import parse_pod
from sharing_affinity.api.reasons import Reason
from sharing_affinity.cli import simulate as simulate_command
from sharing_affinity.engine import Applied, Gone, Options, Placed
from sharing_affinity.simulator import controller_manager, offline, repacking
from sharing_affinity.simulator.files.documents import Document

ROOT: Final = Path(__file__).parents[2]
NAMESPACE: Final = "default"
# The peak memory of a child starts at that of its parent, so a small process starts the command.
_METER: Final = """
import resource, subprocess, sys
code = subprocess.call(sys.argv[1:])
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, file=sys.stderr)
sys.exit(code)
"""


def options_of(flags: Sequence[str]) -> Options:
    """Read the flags for decisions as `simulate` does."""
    parser = argparse.ArgumentParser(prog="python -m bench trace --flags", add_help=False)
    simulate_command.add_engine(parser)
    options: Options = simulate_command.options_of(parser.parse_args(flags))
    if options.repack:
        parser.error("a replay plays only the moves that need no --repack")
    return options


class Product:
    """The engine as a policy. It sees no pod before its arrival, and a refused pod is deleted."""

    def __init__(self, workload: Workload, options: Options, profile: cProfile.Profile | None = None) -> None:
        self._case, self._profile = workload.case, profile
        self._simulation = offline.build(map(Document, objects.cluster(workload)), options)
        self._scheduler = references.reference("kube-scheduler", workload)
        self._sets: dict[Pod, str] = {}
        self._replicas: Counter[Pod] = Counter()
        self._version = 0
        self.decisions = 0

    def place(self, number: int, pod: Pod) -> Place | None:
        name = objects.pod_name(number)
        if not pod.gpus and self._case.cpu_pods == "bound":
            if place := self._scheduler.place(number, pod):
                raw = objects.pod(name, pod)
                raw["spec"]["nodeName"] = objects.node_name(place.node)
                self._create(raw)
            return place
        if self._case.replicas:
            self._create(self._replica(name, pod))
        else:
            self._simulation.claims[NAMESPACE, name] = claim = objects.claim(name, pod)
            claim["metadata"]["ownerReferences"] = [_owner("v1", "Pod", name)]
            raw = objects.pod(name, pod, resourceClaimName=name)
            if self._case.label:
                del claim["spec"]["devices"]["config"]
                raw["metadata"]["labels"] = {objects.LABEL: pod.setting}
            self._apply(claim)
            self._create(raw)
        if place := self._decide(name):
            self._scheduler.add(pod, place)
        else:
            self._delete(name, pod)
        return place

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        self._scheduler.remove(number, pod, place)
        if self._case.keeps_setting:
            # A simulation binds no pod, and only a pod that was bound leaves its setting on the device.
            placed = self._simulation.every_pod[NAMESPACE, objects.pod_name(number)]
            ended = replace(placed, node_name=objects.node_name(place.node), phase="Succeeded")
            self._simulation.engine.take("Pod", ended, offline.EPOCH)
        self._delete(objects.pod_name(number), pod)

    def _decide(self, name: str) -> Place | None:
        self.decisions += 1
        if self._profile:
            self._profile.runcall(offline.settle, self._simulation)
        else:
            offline.settle(self._simulation)
        decision = self._simulation.decisions.get((NAMESPACE, name))
        if isinstance(decision, Placed):
            return objects.place_of(decision.node, decision.writes[0].allocation)
        if decision is None or decision.reason is not Reason.NO_NODE:
            raise ReplayError(f"{name} was neither placed nor refused: {decision}")
        return None

    def _stored(self, raw: JSON) -> JSON:
        self._version += 1
        uid = _uid(raw["kind"], raw["metadata"]["name"])
        raw["metadata"] |= {"namespace": NAMESPACE, "uid": uid, "resourceVersion": str(self._version)}
        return raw

    def _apply(self, raw: JSON) -> None:
        if problem := self._simulation.engine.observe(Applied(self._stored(raw)), offline.EPOCH).problem:
            raise ReplayError(f"the engine refuses {raw['kind']} {raw['metadata']['name']}: {problem}")

    def _create(self, raw: JSON) -> None:
        pod = controller_manager.admit(self._simulation, parse_pod(self._stored(raw)), {})
        self._simulation.engine.take("Pod", pod, offline.EPOCH)

    def _delete(self, name: str, pod: Pod) -> None:
        controller_manager.delete(self._simulation, self._simulation.every_pod[NAMESPACE, name])
        if pod in self._sets:
            self._scale(pod, -1)

    def _replica(self, name: str, pod: Pod) -> JSON:
        """Scale the ReplicaSet of equal pods up by one, and return its new pod."""
        if pod not in self._sets:
            app = self._sets[pod] = f"set-{len(self._sets)}"
            self._simulation.templates[NAMESPACE, app] = template = objects.template(app, pod)
            self._apply(template)
        self._scale(pod, 1)
        app = self._sets[pod]
        raw = objects.pod(name, pod, resourceClaimTemplateName=app)
        raw["metadata"] |= {"labels": {"app": app}, "ownerReferences": [_owner("apps/v1", "ReplicaSet", app)]}
        return raw

    def _scale(self, pod: Pod, change: int) -> None:
        self._replicas[pod] += change
        self._apply(objects.replica_set(self._sets[pod], pod, self._replicas[pod]))


class Deployments(Product):
    """The engine with one Deployment for each pod. It sees the waiting pods, and moves others for them."""

    def __init__(self, workload: Workload, options: Options) -> None:
        super().__init__(workload, options)
        self._placed: dict[str, str] = {}
        """The UID that each pod had when it was last placed. A moved pod keeps its name."""
        self._starts: list[tuple[int, Place]] = []

    def arrive(self, number: int, pod: Pod, now: float) -> Starts:
        name = objects.pod_name(number)
        self._simulation.templates[NAMESPACE, name] = template = objects.template(name, pod)
        del template["spec"]["spec"]["devices"]["config"]
        deployment, replica_set = objects.deployment(name, pod)
        replica_set["metadata"]["ownerReferences"] = [_owner("apps/v1", "Deployment", name)]
        for raw in (template, deployment, replica_set):
            self._apply(raw)
        replica = objects.pod(name, pod, resourceClaimTemplateName=name)
        replica["metadata"] |= replica_set["spec"]["template"]["metadata"]
        replica["metadata"]["ownerReferences"] = [
            _owner("apps/v1", "ReplicaSet", replica_set["metadata"]["name"])
        ]
        self._create(replica)
        return self._play(now)

    def leave(self, number: int, pod: Pod, now: float) -> Starts:
        name = objects.pod_name(number)
        for raw in objects.deployment(name, pod):
            kind, gone = raw["kind"], raw["metadata"]["name"]
            self._simulation.engine.observe(
                Gone(kind, NAMESPACE, gone, _uid(kind, gone)), offline.EPOCH + now
            )
        self._delete(name, pod)
        return self._play(now)

    def _play(self, now: float) -> Starts:
        simulation, self._starts = self._simulation, []
        simulation.now = offline.EPOCH + now  # the limits of moves count for an hour
        self._settle(simulation)
        simulation.engine.take_back.plan_again()
        repacking.play(simulation, self._settle)
        for number, place in self._starts:
            key, node = (NAMESPACE, objects.pod_name(number)), objects.node_name(place.node)
            bound = replace(
                simulation.every_pod[key], node_name=node, scheduled=True, ready=True, phase="Running"
            )
            simulation.every_pod[key] = bound
            simulation.engine.take("Pod", bound, simulation.now)
        return self._starts

    def _settle(self, simulation: offline.Simulation) -> None:
        """Decide, and note the new places: first that of a moved pod, because it makes the room."""
        offline.settle(simulation)
        for key in sorted(simulation.decisions, key=lambda key: key[1] not in self._placed):
            name, decision, uid = key[1], simulation.decisions[key], simulation.every_pod[key].meta.uid
            if isinstance(decision, Placed) and self._placed.get(name) != uid:
                self._placed[name] = uid
                place = objects.place_of(decision.node, decision.writes[0].allocation)
                self._starts.append((int(name.removeprefix("pod-")), place))
            elif name in self._placed and not isinstance(decision, Placed):
                raise ReplayError(f"{name} was moved, but got no place: {decision}")


def _uid(kind: str, name: str) -> str:
    return f"{kind}-{name}"


def _owner(version: str, kind: str, name: str) -> JSON:
    return {"apiVersion": version, "kind": kind, "name": name, "uid": _uid(kind, name), "controller": True}


def count_calls(workload: Workload, options: Options) -> dict[str, float]:
    """Count the calls of Python functions for a mean decision, with its booking. Refusals count too."""
    profile = cProfile.Profile(subcalls=False, builtins=False)
    product = Product(workload, options, profile)
    judge(workload, replay(workload, product))
    calls: Counter[str] = Counter()
    for entry in profile.getstats():
        calls[getattr(entry.code, "co_name", "")] += entry.callcount
    return {"all": calls.total() / product.decisions, "has_room": calls["has_room"] / product.decisions}


class Run(NamedTuple):
    places: list[Place | None]
    seconds: float
    """Of CPU."""
    mebibytes: float


def simulate(workload: Workload, flags: Sequence[str], folder: Path, checkout: Path | None = None) -> Run:
    """Run `simulate` with all pods pending. ``folder`` gets the input, and a ``checkout``'s bytecode."""
    documents = list(objects.cluster(workload))
    for number, pod in enumerate(workload.pods):
        name = objects.pod_name(number)
        documents += objects.claim(name, pod), objects.pod(name, pod, resourceClaimName=name)
    (file := folder / "input.json").write_text("".join(f"{json.dumps(raw)}\n" for raw in documents))
    environment = {**os.environ, "PYTHONPATH": str((checkout or ROOT) / "operator")}
    if checkout:
        environment |= {"PYTHONPYCACHEPREFIX": str(folder / "bytecode"), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, "-m", "sharing_affinity", "simulate", "-o", "json", "-f", str(file), *flags]
    done = subprocess.run(
        [sys.executable, "-c", _METER, *command], env=environment, capture_output=True, text=True, check=False
    )
    errors, _, used = done.stderr.rstrip().rpartition("\n")
    if done.returncode:
        raise ReplayError(f"simulate of {checkout or ROOT} ended with {done.returncode}: {errors}")
    output = json.loads(done.stdout)
    allocations = {claim["name"]: claim["allocation"] for claim in output["claims"]}
    places: list[Place | None] = []
    for row in output["pods"]:
        if row["reason"] not in ("Allocated", Reason.NO_NODE.value):
            raise ReplayError(f"{row['name']} was neither placed nor refused: {row['message']}")
        places.append(objects.place_of(row["node"], allocations[row["name"]]) if row["node"] else None)
    seconds, mebibytes = map(float, used.split())
    return Run(places, seconds, mebibytes)
