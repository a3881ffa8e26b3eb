"""Reads the trace, and draws the nodes and the pods of one replay from it.

The order of the random draws is part of the method: with another order, a seed gives other figures.
"""

from __future__ import annotations

import csv
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, repeat
from pathlib import Path
from random import Random
from typing import Final, Literal, NamedTuple

WHOLE: Final = 1000
"""The capacity of one GPU."""
STEP: Final = 10
"""Each share is a multiple of this."""
MAX_PODS: Final = 110
NODE_LIST: Final = "openb_node_list_gpu_node.csv"
SOURCE: Final = "https://github.com/hkust-adsl/kubernetes-scheduler-simulator"
_LOAD: Final = 1.3
_LOAD_WITH_DEPARTURES: Final = 2.0
_HELD_LOAD: Final = 0.85


class DataError(Exception):
    """A file of the trace is missing or malformed."""

    def __init__(self, where: object, problem: str) -> None:
        super().__init__(f"{where}: {problem}. Get the trace from the folder data/csv of {SOURCE}")


class Node(NamedTuple):
    cpu: int
    """In millicores."""
    memory: int
    """In MiB."""
    gpus: int


class Pod(NamedTuple):
    cpu: int
    memory: int
    gpus: int
    share: int
    """What the pod takes of each of its GPUs."""
    setting: str
    """Only pods with the same setting can share a GPU."""

    @property
    def size(self) -> int:
        return self.gpus * self.share


class Case(NamedTuple):
    """How to make a workload of the trace."""

    pod_list: str = "default"
    settings: int | Literal["qos"] = 1
    """The QoS class of each pod, or this many values with a Zipf distribution. The trace has no settings."""
    order: Literal["random", "smallest", "largest"] = "random"
    """The nodes that come first by name."""
    cpu_pods: Literal["absent", "claiming", "bound"] = "absent"
    """Pods without GPUs are left out, placed by the policy, or placed by the model of kube-scheduler."""
    departures: bool = False
    replicas: bool = False
    """Whether equal pods belong to one ReplicaSet, and the nodes are in three zones."""


@dataclass(frozen=True)
class Workload:
    """Nodes in the order of their names, and pods in the order of their arrival."""

    nodes: Sequence[Node]
    pods: Sequence[Pod]
    case: Case = field(default_factory=Case)
    leaving: Mapping[int, Sequence[int]] = field(default_factory=dict)
    """The numbers of the pods that leave just before a pod arrives, by the number of that pod."""
    drawn: Sequence[Pod] = ()
    """The pods, and those that the case leaves out."""

    @property
    def capacity(self) -> int:
        return WHOLE * sum(node.gpus for node in self.nodes)


def draw(data: Path, case: Case, seed: int, every: int) -> Workload:
    """Take every n-th node of each type, and shuffled pods until they ask for 130 % of the GPUs.

    With departures, they ask for 200 % in all.
    """
    random = Random(seed)
    nodes = sorted(read_nodes(data))[every // 2 :: every]
    if not nodes:
        raise DataError(data / NODE_LIST, f"too few nodes for --every {every}")
    random.shuffle(nodes)
    if case.order != "random":
        nodes.sort(key=lambda node: (node.gpus, node.cpu), reverse=case.order == "largest")
    listed = read_pods(data, case.pod_list)
    random.shuffle(listed)
    capacity = sum(node.gpus for node in nodes)
    wanted = (_LOAD_WITH_DEPARTURES if case.departures else _LOAD) * WHOLE * capacity
    drawn = []
    for pod in chain(listed, map(random.choice, repeat(listed))):
        if (wanted := wanted - pod.size) < 0:
            break
        drawn.append(pod)
    if case.settings != "qos":
        values = range(1, case.settings + 1)
        chosen = random.choices(values, [1 / value for value in values], k=len(drawn))
        drawn = [pod._replace(setting=f"s{value}") for pod, value in zip(drawn, chosen, strict=True)]
    pods = [pod for pod in drawn if pod.gpus or case.cpu_pods != "absent"]
    leaving = _departures(pods, _HELD_LOAD * WHOLE * capacity, random) if case.departures else {}
    return Workload(nodes, pods, case, leaving, drawn)


def _departures(pods: Sequence[Pod], limit: float, random: Random) -> dict[int, list[int]]:
    """Let random pods leave to hold the load. Refused pods count too, so all policies get one input."""
    leaving: dict[int, list[int]] = {}
    present: list[int] = []
    load = 0
    for number, pod in enumerate(pods):
        load += pod.size
        while load > limit and present:
            gone = present.pop(random.randrange(len(present)))
            leaving.setdefault(number, []).append(gone)
            load -= pods[gone].size
        present.append(number)
    return leaving


def read_nodes(data: Path) -> list[Node]:
    nodes = []
    for where, numbers, _ in _rows(data / NODE_LIST, ("cpu_milli", "memory_mib", "gpu")):
        if not all(numbers):
            raise DataError(where, "a node needs CPU, memory and a GPU")
        nodes.append(Node(*numbers))
    return nodes


def read_pods(data: Path, name: str) -> list[Pod]:
    """Read a list of pods, with the QoS class as the setting. Times and GPU models are ignored."""
    file, pods = data / f"openb_pod_list_{name}.csv", []
    for where, numbers, row in _rows(file, ("cpu_milli", "memory_mib", "num_gpu", "gpu_milli")):
        cpu, memory, gpus, share = numbers
        if share > WHOLE or share % STEP or bool(gpus) != bool(share):
            problem = f"gpu_milli must be 0 without GPUs, and otherwise {STEP} to {WHOLE} in steps of {STEP}"
            raise DataError(where, problem)
        pods.append(Pod(cpu, memory, gpus, share, (row.get("qos") or "none").lower()))
    if not any(pod.gpus for pod in pods):
        raise DataError(file, "no pod asks for a GPU")
    return pods


def _rows(file: Path, columns: Sequence[str]) -> Iterator[tuple[str, list[int], dict[str, str]]]:
    """Yield the position of each row, the numbers in these columns, and the row."""
    try:
        rows = list(csv.DictReader(file.read_text(encoding="utf-8-sig").splitlines()))
    except OSError as error:
        raise DataError(file, error.strerror or "cannot read the file") from None
    except (UnicodeError, csv.Error):
        raise DataError(file, "not a CSV file") from None
    if not rows:
        raise DataError(file, "no rows")
    for line, row in enumerate(rows, 2):
        for column in columns:
            if not (row.get(column) or "").isdecimal():
                raise DataError(f"{file}:{line}", f"column {column} must have a whole number")
        yield f"{file}:{line}", [int(row[column]) for column in columns], row
