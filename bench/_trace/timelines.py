"""Reads the traces that have times, and draws the nodes and the pods of one replay from them.

The traces of image generation and of services have real settings but no nodes, so the nodes are assumed.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import accumulate
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

from bench._trace.workload import (
    WHOLE,
    Case,
    DataError,
    Node,
    Pod,
    draw_nodes,
    pod_file,
    read_pods,
    read_rows,
    with_settings,
)

HOUR: Final = 3600
DAY: Final = 24 * HOUR
LOAD_SECONDS: Final = 22.7
"""The median time to load a base model in the trace of image generation."""
REQUESTS: Final = "lora_request_trace.csv"
SERVICES: Final = "disaggregated_DLRM_trace.csv"
_CLUSTERDATA: Final = "https://github.com/alibaba/clusterdata"
_OF_REQUESTS: Final = f"the folder cluster-trace-v2026-GenAI of {_CLUSTERDATA}"
_OF_SERVICES: Final = f"the folder cluster-trace-gpu-v2025 of {_CLUSTERDATA}"
BOTH_SOURCES: Final = f"{_CLUSTERDATA}: the files {REQUESTS} and {SERVICES}"
_BUSY_DAYS: Final = 13
"""So many days of the trace have over 1,000 requests."""
_SERVICE_NODE: Final = Node(128_000, 1024 * 1024, 8)
_SPARE: Final = 1.1
_MEAN_LOAD: Final = 0.88
WINDOW, _BUSY_END = 10 * DAY, 28 * DAY


class Job(NamedTuple):
    arrival: float
    """In seconds. At 0, the pod ran before the trace began."""
    seconds: float
    """How long the pod works, once its GPUs have its setting."""
    pod: Pod


class Timeline(NamedTuple):
    nodes: Sequence[Node]
    jobs: Sequence[Job]
    """In the order of their arrival."""
    seed: int = 0
    end: float = math.inf


def image_nodes(gpus: int) -> list[Node]:
    """Return nodes with four GPUs, and one with the rest."""
    return [Node(64_000, 256 * 1024, min(4, gpus - first)) for first in range(0, gpus, 4)]


def images(data: Path, seed: int, share: int, gpus: int) -> Timeline:
    """Make a pod of each request of one busy day. Its base model is its setting.

    Seeds that follow each other take different days.
    """
    days: dict[str, list[Job]] = defaultdict(list)
    for where, row in read_rows(data / REQUESTS, _OF_REQUESTS):
        try:
            created = datetime.fromisoformat(row.get("gmt_create") or "")
        except ValueError:
            raise DataError(where, "column gmt_create must have a date and a time", _OF_REQUESTS) from None
        seconds = _number(where, row, "exec_time_seconds", _OF_REQUESTS, empty=0)
        if seconds and (model := row.get("checkpoint_model_version_id")):
            arrival = 1 + HOUR * created.hour + 60 * created.minute + created.second
            days[str(created.date())].append(Job(arrival, seconds, Pod(1000, 1024, 1, share, model)))
    if not days:
        raise DataError(data / REQUESTS, "no request has a model and a duration", _OF_REQUESTS)
    busy = sorted(days.values(), key=len)[-_BUSY_DAYS:]
    return Timeline(image_nodes(gpus), sorted(busy[seed % len(busy)]), seed)


def services(data: Path, seed: int, every: int) -> Timeline:
    """Take a random n-th of the GPU pods, and a tenth more GPUs than their peak. A service is a setting."""
    jobs, end = [], 0.0
    for where, row in read_rows(data / SERVICES, _OF_SERVICES):
        if not _number(where, row, "gpu_request", _OF_SERVICES):
            continue
        cpu = round(1000 * _number(where, row, "cpu_request", _OF_SERVICES))
        memory = round(1024 * _number(where, row, "memory_request", _OF_SERVICES))
        if cpu > _SERVICE_NODE.cpu or memory > _SERVICE_NODE.memory or not row.get("app_name"):
            raise DataError(where, "a pod needs an app_name, and at most 128 cores and 1 TiB", _OF_SERVICES)
        created = _number(where, row, "creation_time", _OF_SERVICES, empty=0)
        deleted = _number(where, row, "deletion_time", _OF_SERVICES, empty=math.inf)
        jobs.append(Job(created, max(1, deleted - created), Pod(cpu, memory, 1, WHOLE, row["app_name"])))
        end = max(end, created, deleted if deleted < math.inf else 0)
    jobs = sorted(Random(seed).sample(jobs, len(jobs) // every))
    if not any(job.arrival for job in jobs):
        raise DataError(data / SERVICES, f"no pod with a GPU arrives with --every {every}", _OF_SERVICES)
    steps = sorted(step for job in jobs for step in ((job.arrival, 1), (job.arrival + job.seconds, -1)))
    peak = max(accumulate(change for _, change in steps))
    return Timeline([_SERVICE_NODE] * math.ceil(_SPARE * peak / _SERVICE_NODE.gpus), jobs, seed, end)


def read_jobs(data: Path, pod_list: str) -> list[Job]:
    """Read the GPU pods of the 2023 trace that ran for an hour or more. The others use little GPU time."""
    file, jobs = pod_file(data, pod_list), []
    for pod, (where, row) in zip(read_pods(data, pod_list), read_rows(file), strict=True):
        if pod.gpus and row.get("scheduled_time"):
            began, ended = _number(where, row, "scheduled_time"), _number(where, row, "deletion_time")
            if ended - began >= HOUR:
                jobs.append(Job(began, ended - began, pod))
    if not jobs:
        raise DataError(file, "no GPU pod has an hour between scheduled_time and deletion_time")
    return jobs


def overlaid(data: Path, case: Case, seed: int, every: int) -> Timeline:
    """Overlay random ten days of the last four weeks of the 2023 trace, until the mean load is 88 %.

    One copy of the trace would leave nearly all GPUs idle.
    """
    random = Random(seed)
    nodes, listed = draw_nodes(data, every, random), read_jobs(data, case.pod_list)
    missing = _MEAN_LOAD * WINDOW * WHOLE * sum(node.gpus for node in nodes)
    jobs: list[Job] = []
    for job, seconds in windows(listed, random):
        jobs.append(job)
        if (missing := missing - seconds * job.pod.size) <= 0:
            break
    jobs.sort(key=lambda job: job.arrival)
    assert isinstance(case.settings, int)
    pods = with_settings([job.pod for job in jobs], case.settings, random)
    return Timeline(nodes, [job._replace(pod=pod) for job, pod in zip(jobs, pods, strict=True)], seed, WINDOW)


def windows(listed: list[Job], random: Random) -> Iterator[tuple[Job, float]]:
    """Yield the pods of one random window after the other, each with its seconds in the window."""
    last = max(job.arrival + job.seconds for job in listed)
    while True:
        opening = last - random.uniform(WINDOW, _BUSY_END)
        random.shuffle(listed)
        for job in listed:
            began, ended = max(0, job.arrival - opening), job.arrival + job.seconds - opening
            if (inside := min(ended, WINDOW) - began) > 0:
                yield Job(began, ended - began, job.pod), inside


def _number(
    where: str, row: Mapping[str, str], column: str, *source: str, empty: float | None = None
) -> float:
    if row.get(column) == "" and empty is not None:
        return empty
    try:
        number = float(row.get(column) or "")
    except ValueError:
        number = math.nan
    if not 0 <= number < math.inf:
        raise DataError(where, f"column {column} must have a number of 0 or more", *source)
    return number
