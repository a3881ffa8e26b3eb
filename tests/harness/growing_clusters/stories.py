"""Draws a cluster, and the steps in which its pods come and end.

Most stories grow until packing needs exactly the GPUs that the promise covers. Some grow beyond all GPUs.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from harness.growing_clusters.packing import packed

KINDS = ("Deployment", "StatefulSet", "Job", "Pod")
KEYS = ("label", "config", "namespace", "no key")
DEFAULT = "v0"
"""The value of pods that set none, if the key is a label or a config."""


class Gpu(NamedTuple):
    node: str
    name: str
    model: str


class Workload(NamedTuple):
    """The draw counts the pods for ``model``. They are bound to it only if ``selects`` says how.

    ``asks`` says how the pods ask to be on different nodes.
    """

    name: str
    kind: str
    value: str
    shares: int = 1
    model: str = "A"
    selects: str = ""
    asks: str = ""
    priority: int = 0


class Pod(NamedTuple):
    workload: Workload
    number: int

    @property
    def name(self):
        return f"{self.workload.name}-{self.number}"


class Step(NamedTuple):
    """Pods end, the operator may restart, and then pods come all at once."""

    come: tuple[Pod, ...] = ()
    end: tuple[Pod, ...] = ()
    restarts: bool = False


@dataclass
class Story:
    """``shares`` are those of one GPU, by model. ``limit`` is `maxExtraDevices`, or None for its default.

    The ``attribute`` of a GPU names its model.
    """

    gpus: list[Gpu]
    shares: dict[str, int]
    key: str = "label"
    limit: int | str | None = None
    steps: list[Step] = field(default_factory=list)
    attribute: str = "productName"

    @property
    def pods(self):
        return [pod for step in self.steps for pod in step.come]

    @property
    def has_ends(self):
        return any(step.end for step in self.steps)

    def count(self, model):
        return sum(gpu.model == model for gpu in self.gpus)

    def most_extra(self, *models):
        if isinstance(limit := "25%" if self.limit is None else self.limit, int):
            return limit
        return sum(map(self.count, models)) * int(limit.removesuffix("%")) // 100

    def lock_of(self, workload):
        return "" if self.key == "no key" else workload.value

    def models_of(self, workload):
        wanted = [workload.model] if workload.selects else self.shares
        return [model for model in wanted if workload.shares <= self.shares[model]]


class Load:
    """Pods by model and lock, with the GPUs that they need if they are packed."""

    def __init__(self, story):
        self._story, self._sizes, self.need = story, defaultdict(Counter), Counter()

    def growth(self, workload, model, pods=1):
        """Count the further GPUs that packing needs with more pods of a workload."""
        sizes, capacity = self.sizes(workload, model), self._story.shares[model]
        more = {**sizes, workload.shares: sizes[workload.shares] + pods}
        return packed(more, capacity) - packed(sizes, capacity)

    def add(self, workload, model, pods=1):
        self.need[model] += self.growth(workload, model, pods)
        self.sizes(workload, model)[workload.shares] += pods

    def sizes(self, workload, model):
        return self._sizes[model, self._story.lock_of(workload)]


def draw(seed):
    random = Random(f"growing cluster {seed}")
    story = _cluster(random)
    values = [f"v{number}" for number in range(random.choice([2, 2, 3, 4, random.randint(2, 12)]))]
    workloads, is_overloaded = _workloads(random, story, values), random.random() < 0.1
    bounds = {model: _bound(story, model, is_overloaded) for model in story.shares}
    load, made, alive = Load(story), Counter(), []
    for wave in range(random.choice([1, 1, 1, 1, 2, 3])):
        if wave:
            story.steps.append(Step(end=(ended := _ending(random, alive))))
            alive = [pod for pod in alive if pod not in ended]
            for pod in ended:
                load.add(pod.workload, pod.workload.model, -1)
        for batch in _batches(random, _growth(random, workloads, load, bounds)):
            come = []
            for workload in batch:
                come.append(Pod(workload, made[workload]))
                made[workload] += 1
            story.steps.append(Step(tuple(come)))
            alive += come
    if random.random() < 0.2:
        story.steps.insert(random.randrange(len(story.steps)), Step(restarts=True))
    return story


def _cluster(random):
    total = 200 if random.random() < 0.02 else round(2 * 100 ** random.random())
    capacities = random.choice([[4], [4], [4], [4], [8], [4, 4], [4, 4], [4, 4], [4, 8]])
    shares = dict(zip("AB", capacities, strict=False))
    second = random.randint(1, total - 1) if "B" in shares else 0
    models, has_mixed_nodes = ["A"] * (total - second) + ["B"] * second, random.random() < 0.2
    if has_mixed_nodes:
        random.shuffle(models)
    gpus, sizes = [], random.choice([[1], [2], [4], [4], [8], [8], [1, 2, 4, 8]])
    while models:
        node, taken = f"n{len(gpus):03}", models[: random.choice(sizes)]
        taken = taken if has_mixed_nodes else [model for model in taken if model == taken[0]]
        gpus += [Gpu(node, f"gpu-{number}", model) for number, model in enumerate(taken)]
        del models[: len(taken)]
    limits = [0, 1, 3, "0%", "10%", "25%", "33%", "50%", "100%", total // 5]
    limit = random.choice(limits) if random.random() < 0.3 else None
    return Story(gpus, shares, random.choices(KEYS, [4, 3, 3, 1])[0], limit)


def _workloads(random, story, values):
    """Each trait that the promise has an exception for is absent from many stories."""
    kinds = random.choice([KINDS, KINDS, KINDS, ("Job", "Pod"), ("Deployment",)])
    sizes = random.choice([[1], [1], [1, 1, "all"], [1, 1, 2, "all"], [1, 1, 2, 4], [1, 2]])
    if max(story.shares.values()) == 4 and random.random() < 0.05:
        sizes = [1, 1, 2, 3, "all"]
    selectors = [""]
    if len(story.shares) > 1:
        is_by_node = len({(gpu.node, gpu.model) for gpu in story.gpus}) == len({g.node for g in story.gpus})
        selectors = ["cel", *["nodeSelector"] * is_by_node, *[""] * random.choice([0, 0, 1, 4])]
    wishes = random.choice([[""]] * 7 + [[""] * 6 + ["constraint", "anti-affinity"]])
    priorities, found = random.choice([[0], [0], [0, 100]]), []
    for value in values:
        for model in story.shares:
            for _ in range(random.randint(1, 3)):
                size, kind = random.choice(sizes), random.choice(kinds)
                size = story.shares[model] if size == "all" else size
                traits = random.choice(selectors), random.choice(wishes), random.choice(priorities)
                found.append(Workload(f"w{len(found)}", kind, value, size, model, *traits))
    return found


def _bound(story, model, is_overloaded):
    count = story.count(model)
    if is_overloaded:
        return count + 1 + count // 10
    promised = count - story.most_extra(model)
    return promised if promised > 0 else count


def _growth(random, workloads, load, bounds):
    """List a workload for each new pod, until no further pod fits within the bounds."""
    weights, found = {workload: random.expovariate(1) ** 2 + 0.02 for workload in workloads}, []
    first = list({workload.value: workload for workload in workloads}.values())  # no value is left out
    while weights:
        workload = first.pop() if first else random.choices([*weights], [*weights.values()])[0]
        if load.need[workload.model] + load.growth(workload, workload.model) > bounds[workload.model]:
            del weights[workload]
        else:
            load.add(workload, workload.model)
            found.append(workload)
    return found


def _batches(random, pods):
    """Order the pods, and divide them into bursts. Values that come in turn are the hardest order."""
    random.shuffle(pods)
    order = random.choice(["values", "values", "workloads", "stages", "any"])
    turns = defaultdict(random.random)
    keys = {
        "values": lambda one: (turns[one.value], turns[one]),
        "workloads": lambda one: turns[one],
        "stages": lambda one: turns[one, random.randrange(3)],
        "any": lambda _: 0,
    }
    pods.sort(key=keys[order])
    bursts = random.choice([[1], [1], [1, 1, 1, 3, 8], [2, 5, 20, 60], [len(pods) // 2 + 1]])
    while pods:
        size = random.choice(bursts)
        yield pods[:size]
        del pods[:size]


def _ending(random, alive):
    """Single pods end, as in a scale-down, or whole workloads do."""
    share, whole = random.choice([0.1, 0.3, 0.5]), defaultdict(random.random)
    by_workload = random.random() < 0.5
    return tuple(pod for pod in alive if whole[pod.workload if by_workload else pod] < share)
