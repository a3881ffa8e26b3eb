"""`Spread` leaves room: all pods run while they would fit, packed, into three quarters of the GPUs."""

import itertools
import subprocess
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from harness.growing_clusters import judge as judging
from harness.growing_clusters.judge import EXTRA, LAST, LOCK, MANY_GAPS, PACKS, ROOM, WAITS, judge
from harness.growing_clusters.packing import packed
from harness.growing_clusters.player import play
from harness.growing_clusters.stories import KEYS, KINDS, Gpu, Load, Pod, Step, Story, Workload, draw
from harness.plugins.sizes import first

MANY, STEP = 500, 10
SEEDS = first(2, [range(start, start + STEP) for start in range(0, MANY, STEP)])


@pytest.mark.parametrize("seeds", SEEDS, ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_spread_keeps_its_promises(seeds):
    assert {seed: broken for seed in seeds if (broken := broken_promises(draw(seed)))} == {}


def broken_promises(story):
    spread = judge(story, play(story))
    if story.has_ends:
        # Ended pods leave thin GPUs with both policies. Spread may lose its extra GPUs, and one by chance.
        pack = judge(story, play(story, "Pack"))
        more = max(ours - theirs for ours, theirs in zip(spread.waiting, pack.waiting, strict=True))
        if more > sum((story.most_extra(model) + 1) * shares for model, shares in story.shares.items()):
            return spread.broken | {"like Pack": f"{more} more pods wait"}
    return spread.broken


@pytest.mark.parametrize("part", first(1, range(4)))
def test_the_limit_holds_for_gpus_that_only_the_selectors_of_pods_tell_apart(part):
    def has_pools(story):
        is_small = len(story.gpus) <= 32 and story.shares == {"A": 4, "B": 4}
        return is_small and all(pod.workload.selects for pod in story.pods)

    for seed in range(part * 100, part * 100 + 100):
        if has_pools(story := replace(draw(seed), attribute="pool")):
            # The operator sees one model, and keeps to the limit of all GPUs too.
            assert judge(story, play(story)).broken.keys() <= {PACKS}, seed


def is_plain(story):
    """Check that the story is a small one with the default limit, for which the promise has no exception."""
    workloads = {pod.workload for pod in story.pods}
    is_simple = not story.has_ends and len(story.shares) == 1 and not any(one.asks for one in workloads)
    has_promise = story.key != "no key" and story.limit is None and _need(story) == _promised(story)
    return is_simple and has_promise and 12 <= len(story.gpus) <= 32


def _need(story):
    load = Load(story)
    for pod in story.pods:
        load.add(pod.workload, pod.workload.model)
    return {model: load.need[model] for model in story.shares}


def _promised(story):
    return {model: story.count(model) - story.most_extra(model) for model in story.shares}


@pytest.fixture(scope="module")
def plain():
    return list(itertools.islice(filter(is_plain, map(draw, range(MANY))), 10))


def test_the_judge_notices_spreading_without_a_limit(plain):
    broken = [judge(story, play(replace(story, limit="100%"))).broken for story in plain]
    assert all(EXTRA in one for one in broken)
    assert sum(WAITS in one for one in broken) >= 5


def test_the_judge_notices_packing(plain):
    assert all(PACKS in judge(story, play(story, "Pack")).broken for story in plain)


def pods(count, value="a", shares=1):
    return [Pod(Workload(f"{value}{shares}", "Job", value, shares), number) for number in range(count)]


@pytest.mark.parametrize(
    ("limit", "come", "places", "broken"),
    [
        (None, pods(3), [0, 1, 0], []),
        (None, pods(3), [0, 1, 2], [EXTRA]),
        (None, pods(2), [0, 0], [PACKS]),
        (None, pods(3), [0, 1, None], [ROOM, WAITS]),
        ("100%", pods(4), [0, 1, 2, 3], [LAST]),
        ("100%", pods(3) + pods(1, "b"), [0, 1, 2, 3], []),
        (None, pods(1) + pods(1, "b"), [0, 0], [LOCK]),
        (0, pods(5), [0] * 5, [LOCK]),
        (None, pods(3) + pods(1, "b") + pods(1, "c"), [0, 1, 2, 3, None], [EXTRA, WAITS]),
    ],
)
def test_the_judge_names_each_broken_promise(limit, come, places, broken):
    gpus = [Gpu("node", f"gpu-{number}", "A") for number in range(4)]
    story = Story(gpus, {"A": 4}, limit=limit, steps=[Step((pod,)) for pod in come])
    record = [[] if at is None else [(pod, gpus[at])] for pod, at in zip(come, places, strict=True)]
    assert [*judge(story, record).broken] == broken


def test_gaps_excuse_one_gpu_for_each_value():
    gpus = [Gpu("node", f"gpu-{number}", "A") for number in range(8)]
    come = [pod for pair in zip(pods(8, shares=2), pods(8), strict=True) for pod in pair]
    record = [[(pod, gpus[number // 2])] for number, pod in enumerate(come)]
    for count, has_many in ((12, False), (13, True)):
        story = Story(gpus, {"A": 4}, limit=0, steps=[Step((pod,)) for pod in come[:count]])
        assert (MANY_GAPS in judge(story, record[:count]).broken) is has_many


@pytest.mark.parametrize(("capacity", "sizes"), [(4, (1, 2, 3, 4)), (8, (1, 2, 4, 8))])
def test_the_judge_finds_the_tightest_packing(capacity, sizes):
    for count in range(7):
        for chosen in itertools.combinations_with_replacement(sizes, count):
            ways = {()}
            for size in chosen:
                added = (
                    (*way[:at], sum(way[at : at + 1]) + size, *way[at + 1 :])
                    for way in ways
                    for at in range(len(way) + 1)
                )
                ways = {way for way in added if max(way) <= capacity}
            assert packed(Counter(chosen), capacity) == min(map(len, ways))


def test_the_judge_imports_nothing_of_the_product():
    code = f"import sys, {judging.__name__}; sys.exit('sharing_affinity' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], cwd=Path(judging.__file__).parents[2], check=True)


def test_the_stories_are_varied_and_fill_the_promised_gpus():
    stories = [draw(seed) for seed in range(MANY)]
    workloads = {pod.workload for story in stories for pod in story.pods}
    assert {2, 200} <= {len(story.gpus) for story in stories}
    assert {2, 12} <= {len({pod.workload.value for pod in story.pods}) for story in stories}
    assert {story.key for story in stories} == {*KEYS}
    assert {(one.kind, one.selects) for one in workloads} == {
        *itertools.product(KINDS, ("", "cel", "nodeSelector"))
    }
    growing = [story for story in stories if not story.has_ends]
    assert sum(_need(story) == _promised(story) for story in growing) > 0.8 * len(growing)
