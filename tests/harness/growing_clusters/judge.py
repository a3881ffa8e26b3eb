"""Judges where the pods of a story landed. It imports nothing of the product.

The *extra* GPUs of a model are those in use, less those that packing would need. The promises:

* `WAITS`: All pods run while they fit, packed, into the GPUs of each model less the limit.
* `EXTRA`: A pod that could join a GPU takes a clean one only if the extra GPUs stay within the limit.
* `LAST`: It also leaves the last tenth of the model's GPUs clean, and at least one.
* `PACKS`: Below the limit, it does take any other clean GPU, unless pending pods could need that. Without a
  key, neither the limit nor the tenth applies, except that a fifth may stay clean while one pod fills a
  GPU that the claim matches. A pod that accepts several models may also keep to the limit and the tenth of
  these together.
* `ROOM`: No pod waits while a GPU has room for it.
* `LOCK`: A pod gets a GPU of its model that has room, and no other value.

Each GPU beyond the limit needs one of these exceptions, which ends as soon as the extra GPUs are fewer:

* `REPLICAS`: A replica took it to reach its second or third node, while half of its GPUs stayed clean.
* `ASKED`: A pod that asks for spreading took it to reach a node with fewer pods of its workload.
* `GAPS`: The free shares of a value were in pieces too small for a pod. That excuses one GPU for each value,
  or else the judge reports `MANY_GAPS`.
* `ENDED`: Pods have ended.

A pod may wait only if its model has such a GPU, if it needs the one for `GAPS` itself, or for this reason:

* `MODELS`: Pods that accept several models have filled its model, although they would fit elsewhere.
"""

from collections import Counter, defaultdict
from typing import NamedTuple

from harness.growing_clusters.stories import Load

WAITS, EXTRA, LAST, PACKS, ROOM, LOCK, MANY_GAPS = (
    "waits", "extra", "last", "packs", "room", "lock", "many gaps",
)  # fmt: skip
REPLICAS, ASKED, GAPS, ENDED, MODELS = EXCEPTIONS = "replicas", "asked", "gaps", "ended", "models"
_REPLICA_NODES = 3


class Verdict(NamedTuple):
    """``broken`` has the first case of each broken promise. ``excused`` has the pods that waited although
    all would fit, by exception. ``beyond`` has the most GPUs of one model beyond the limit, likewise.
    ``waiting`` counts all pods without a GPU after each step."""

    broken: dict[str, str]
    excused: dict[str, set]
    beyond: Counter
    waiting: list[int]


def judge(story, record):
    cluster = _Cluster(story)
    for step, placed in zip(story.steps, record, strict=True):
        for pod in step.end:
            cluster.end(pod)
        for pod in step.come:
            cluster.come(pod)
        for pod, gpu in placed:
            cluster.place(pod, gpu)
        for pod in cluster.pending:
            cluster.judge_wait(pod)
        cluster.verdict.waiting.append(len(cluster.pending))
    return cluster.verdict


class _Cluster:
    def __init__(self, story):
        self.story, self.verdict = story, Verdict({}, defaultdict(set), Counter(), [])
        self.pending = {}  # and whether each has waited for a whole step
        self._gpu_of = {}
        self._holders = {gpu: [] for gpu in story.gpus}
        self._nodes = defaultdict(Counter)  # of each workload
        self._total = Counter(gpu.model for gpu in story.gpus)
        self._clean = self._total.copy()
        self._has_key = story.key != "no key"
        self._limit = {m: story.most_extra(m) if self._has_key else n for m, n in self._total.items()}
        self._running, self._drawn = Load(story), Load(story)
        self._beyond = defaultdict(list)  # the exception and the value of each GPU beyond a model's limit

    def come(self, pod):
        self.pending[pod] = False
        self._drawn.add(pod.workload, pod.workload.model)

    def end(self, pod):
        self._drawn.add(pod.workload, pod.workload.model, -1)
        if gpu := self._gpu_of.pop(pod, None):
            self._holders[gpu].remove(pod.workload)
            self._clean[gpu.model] += not self._holders[gpu]
            self._count(pod, gpu, -1, ENDED)
        else:
            del self.pending[pod]

    def place(self, pod, gpu):
        del self.pending[pod]
        room = self._room(pod.workload)
        in_use = [one for one in room if self._holders[one]]
        cause = GAPS
        if gpu not in room:
            self._break(LOCK, pod, gpu)
        elif self._holders[gpu]:
            self._judge_join(pod, gpu, [one for one in room if not self._holders[one]])
        elif in_use:
            cause = self._exception(pod.workload, gpu, in_use)
            if cause is None:
                for promise in self._against_clean(pod.workload, gpu.model):
                    self._break(promise, pod, gpu)
        self._clean[gpu.model] -= not self._holders[gpu]
        self._holders[gpu].append(pod.workload)
        self._gpu_of[pod] = gpu
        self._count(pod, gpu, 1, cause)

    def judge_wait(self, pod):
        workload, self.pending[pod] = pod.workload, True
        if room := self._room(workload):
            self._break(ROOM, pod, room[0])
        if not self._has_key or any(self._drawn.need[model] > self._promised(model) for model in self._total):
            return
        causes = set()
        for model in self.story.models_of(workload):
            growth = self._running.growth(workload, model)
            if self._running.need[model] + growth <= self._promised(model):
                has_gaps = not growth and {*+self._running.sizes(workload, model)} != {workload.shares}
                causes |= {cause for cause, _ in self._beyond[model]} or {GAPS if has_gaps else None}
        if not causes:
            has_guests = any(one.workload.model != gpu.model for one, gpu in self._gpu_of.items())
            causes = {MODELS if has_guests else None}
        for cause in causes:
            self.verdict.excused[cause].add(pod)
        if None in causes:
            self._break(WAITS, pod)

    def _promised(self, model):
        return self._total[model] - self._limit[model]

    def _last(self, model):
        return max(1, self._total[model] // 10) if self._has_key else 0

    def _extra(self, model):
        return self._total[model] - self._clean[model] - self._running.need[model]

    def _room(self, workload):
        """List the GPUs that a pod could get."""
        story, models = self.story, self.story.models_of(workload)
        return [
            gpu
            for gpu, holders in self._holders.items()
            if gpu.model in models
            if not holders or story.lock_of(holders[0]) == story.lock_of(workload)
            if sum(one.shares for one in holders) + workload.shares <= story.shares[gpu.model]
        ]

    def _against_clean(self, workload, model):
        """Yield the promises that a pod would break with a clean GPU that it does not need."""
        if self._extra(model) + 1 - self._running.growth(workload, model) > self._limit[model]:
            yield EXTRA
        if self._clean[model] <= self._last(model):
            yield LAST

    def _exception(self, workload, gpu, in_use):
        """Name the spreading over nodes for which a pod needs this clean GPU, if any."""
        nodes = self._nodes[workload]
        if min(nodes[one.node] for one in in_use) <= nodes[gpu.node]:
            return None
        if workload.asks:
            return ASKED
        models = self.story.models_of(workload)
        has_half = 2 * (sum(self._clean[m] for m in models) - 1) >= sum(self._total[m] for m in models)
        is_new_node = not nodes[gpu.node] and len(+nodes) < _REPLICA_NODES
        return (
            REPLICAS if workload.kind in ("Deployment", "StatefulSet") and is_new_node and has_half else None
        )

    def _judge_join(self, pod, gpu, clean):
        workload, nodes = pod.workload, self._nodes[pod.workload]
        if workload.asks:
            clean = [one for one in clean if nodes[one.node] <= nodes[gpu.node]]
        if not clean or self._may_hold_back(workload):
            return
        for model in {one.model for one in clean}:
            is_below = self._extra(model) < self._limit[model]
            if is_below and self._clean[model] > self._last(model) + self._awaited(model):
                self._break(PACKS, pod, gpu)

    def _may_hold_back(self, workload):
        """Check whether the GPUs of a workload's models, taken together, have no clean one to spare."""
        models = self.story.models_of(workload)
        matched = self.story.shares if workload.selects == "nodeSelector" else models
        story, running = self.story, [(pod.workload, gpu.model) for pod, gpu in self._gpu_of.items()]
        total, clean = (sum(counts[model] for model in models) for counts in (self._total, self._clean))
        if not self._has_key:
            has_whole = any(one.shares == story.shares[model] for one, model in running if model in matched)
            return has_whole and clean <= total // 5 + max(map(self._awaited, models))
        if len(models) == 1:
            return False
        load, largest = Load(story), max(models, key=story.shares.get)
        for workload, _ in running:
            load.add(workload, largest)
        return total - clean - load.need[largest] >= story.most_extra(*models) or clean <= total // 10

    def _awaited(self, model):
        """Count the clean GPUs that may be kept for pending pods. Once a pod has waited, others may pack."""
        pods = [pod for pod in self.pending if model in self.story.models_of(pod.workload)]
        if any(self.pending[pod] for pod in pods):
            return self._total[model]
        if len({pod.workload.shares for pod in pods}) > 1:
            return len(pods)
        load = Load(self.story)
        for pod in pods:
            load.add(pod.workload, model)
        return load.need[model]

    def _count(self, pod, gpu, change, cause):
        """Count a pod that came or ended. If a further GPU is beyond the limit now, ``cause`` is why."""
        workload, beyond = pod.workload, self._beyond[gpu.model]
        self._nodes[workload][gpu.node] += change
        self._running.add(workload, gpu.model, change)
        excess = max(0, self._extra(gpu.model) - self._limit[gpu.model])
        if excess < len(beyond):
            own = [one for one in beyond if one[1] == workload.value]
            beyond.remove((own or beyond)[-1])
        elif excess > len(beyond):
            beyond.append((cause, workload.value))
            count = sum(one == cause for one, _ in beyond)
            self.verdict.beyond[cause] = max(self.verdict.beyond[cause], count)
            sizes = +self._running.sizes(workload, gpu.model)
            if cause == GAPS and beyond.count(beyond[-1]) > (len(sizes) > 1):
                self._break(MANY_GAPS, pod, gpu)

    def _break(self, promise, pod, gpu=None):
        models = ", ".join(
            f"{model} has {self._clean[model]} of {total} clean and {self._extra(model)} extra"
            for model, total in self._total.items()
        )
        where = f" at {gpu.node}/{gpu.name} of {gpu.model}" if gpu else ""
        self.verdict.broken.setdefault(promise, f"pod {pod.name}{where}; {models}")
