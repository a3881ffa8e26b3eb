"""Reads the trace, and draws the nodes and the pods of one replay from it.

The order of the random draws is part of the method: with another order, a seed gives other figures.
"""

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
_FOLDER: Final = f"the folder data/csv of {SOURCE}"
_LOAD: Final = 1.3
_LOAD_WITH_DEPARTURES: Final = 2.0
_HELD_LOAD: Final = 0.85
LabelKey = Literal["absent", "preferred", "required"]


class DataError(Exception):
    """A file of the trace is missing or malformed."""

    def __init__(self, where: object, problem: str, source: str = _FOLDER) -> None:
        super().__init__(f"{where}: {problem}. Get the trace from {source}")


class Node(NamedTuple):
    cpu: int
    """In millicores."""
    memory: int
    """In MiB."""
    gpus: int
    model: str = ""


class Pod(NamedTuple):
    cpu: int
    memory: int
    gpus: int
    share: int
    """What the pod takes of each of its GPUs."""
    setting: str
    """Only pods with the same setting can share a GPU."""
    models: tuple[str, ...] = ()
    """The GPU models that the pod selects. Without any, it takes every model."""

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
    models: bool = False
    """Whether the GPU models of nodes and pods count."""
    keeps_setting: bool = False
    label: LabelKey | None = None
    """The setting is a label of the pod, and no config. This says whether the driver has a key for it."""
    spreads: bool = False
    max_extra_devices: str = ""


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
    nodes = draw_nodes(data, every, random, models=case.models)
    if case.order != "random":
        nodes.sort(key=lambda node: (node.gpus, node.cpu), reverse=case.order == "largest")
    listed = read_pods(data, case.pod_list, models=case.models)
    random.shuffle(listed)
    capacity = sum(node.gpus for node in nodes)
    wanted = (_LOAD_WITH_DEPARTURES if case.departures else _LOAD) * WHOLE * capacity
    drawn = []
    for pod in chain(listed, map(random.choice, repeat(listed))):
        if (wanted := wanted - pod.size) < 0:
            break
        drawn.append(pod)
    if case.settings != "qos":
        drawn = with_settings(drawn, case.settings, random)
    pods = [pod for pod in drawn if pod.gpus or case.cpu_pods != "absent"]
    leaving = _departures(pods, _HELD_LOAD * WHOLE * capacity, random) if case.departures else {}
    return Workload(nodes, pods, case, leaving, drawn)


def draw_nodes(data: Path, every: int, random: Random, *, models: bool = False) -> list[Node]:
    nodes = sorted(read_nodes(data, models=models))[every // 2 :: every]
    if not nodes:
        raise DataError(data / NODE_LIST, f"too few nodes for --every {every}")
    random.shuffle(nodes)
    return nodes


def with_settings(pods: Sequence[Pod], count: int, random: Random) -> list[Pod]:
    """Give each pod one of so many settings, with a Zipf distribution."""
    values = range(1, count + 1)
    chosen = random.choices(values, [1 / value for value in values], k=len(pods))
    return [pod._replace(setting=f"s{value}") for pod, value in zip(pods, chosen, strict=True)]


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


def read_nodes(data: Path, *, models: bool = False) -> list[Node]:
    nodes = []
    for where, numbers, row in _rows(data / NODE_LIST, ("cpu_milli", "memory_mib", "gpu")):
        if not all(numbers):
            raise DataError(where, "a node needs CPU, memory and a GPU")
        if models and not row.get("model"):
            raise DataError(where, "column model must name the GPU model")
        cpu, memory, gpus = numbers
        nodes.append(Node(cpu, memory, gpus, row["model"] if models else ""))
    return nodes


def pod_file(data: Path, name: str) -> Path:
    return data / f"openb_pod_list_{name}.csv"


def read_pods(data: Path, name: str, *, models: bool = False) -> list[Pod]:
    """Read a list of pods, one for each row, with the QoS class as the setting."""
    file, pods = pod_file(data, name), []
    for where, numbers, row in _rows(file, ("cpu_milli", "memory_mib", "num_gpu", "gpu_milli")):
        cpu, memory, gpus, share = numbers
        if share > WHOLE or share % STEP or bool(gpus) != bool(share):
            problem = f"gpu_milli must be 0 without GPUs, and otherwise {STEP} to {WHOLE} in steps of {STEP}"
            raise DataError(where, problem)
        selected = set((row.get("gpu_spec") or "").split("|")) - {""} if models and gpus else ()
        pods.append(
            Pod(cpu, memory, gpus, share, (row.get("qos") or "none").lower(), tuple(sorted(selected)))
        )
    if not any(pod.gpus for pod in pods):
        raise DataError(file, "no pod asks for a GPU")
    return pods


def read_rows(file: Path, source: str = _FOLDER) -> list[tuple[str, dict[str, str]]]:
    """Return the position and the content of each row."""
    try:
        rows = list(csv.DictReader(file.read_text(encoding="utf-8-sig").splitlines()))
    except OSError as error:
        raise DataError(file, error.strerror or "cannot read the file", source) from None
    except UnicodeError, csv.Error:
        raise DataError(file, "not a CSV file", source) from None
    if not rows:
        raise DataError(file, "no rows", source)
    return [(f"{file}:{line}", row) for line, row in enumerate(rows, 2)]


def _rows(file: Path, columns: Sequence[str]) -> Iterator[tuple[str, list[int], dict[str, str]]]:
    """Yield the position of each row, the numbers in these columns, and the row."""
    for where, row in read_rows(file):
        for column in columns:
            if not (row.get(column) or "").isdecimal():
                raise DataError(where, f"column {column} must have a whole number")
        yield where, [int(row[column]) for column in columns], row
