"""Shows what the judge finds: `python -m harness.growing_clusters SEED`, or `FIRST-LAST`.

For one seed, it prints where the pods land. A story that breaks a promise is first cut down to the pods that
matter. For a range, it prints how often each exception makes a pod wait, beside `Pack`.
"""

import sys
from dataclasses import replace

from harness.growing_clusters.judge import EXCEPTIONS, judge
from harness.growing_clusters.player import play
from harness.growing_clusters.stories import Step, draw


def shrunk(story, promise):
    """Remove pods for as long as the story still breaks a promise."""
    record = play(story)
    ends = (replace(story, steps=story.steps[:count]) for count in range(1, len(story.steps) + 1))
    story = next(one for one in ends if promise in judge(one, record[: len(one.steps)]).broken)
    size = len(story.pods)
    while size := size // 2:
        pods = story.pods
        for first in reversed(range(0, len(pods), size)):
            smaller = _without(story, set(pods[first : first + size]))
            if promise in judge(smaller, play(smaller)).broken:
                story = smaller
    return story


def _without(story, pods):
    def kept(listed):
        return tuple(pod for pod in listed if pod not in pods)

    steps = (Step(kept(step.come), kept(step.end), step.restarts) for step in story.steps)
    return replace(story, steps=[step for step in steps if any(step)])


def show(story):
    if broken := judge(story, play(story)).broken:
        story = shrunk(story, next(iter(broken)))
    print(f"key: {story.key}, maxExtraDevices: {story.limit}, shares: {story.shares}")
    nodes = dict.fromkeys(gpu.node for gpu in story.gpus)
    print("nodes:", *("".join(gpu.model for gpu in story.gpus if gpu.node == node) for node in nodes))
    print(*dict.fromkeys(pod.workload for pod in story.pods), sep="\n")
    for step, placed in zip(story.steps, record := play(story), strict=True):
        words = [*["restart"] * step.restarts, *(f"{pod.name} ends" for pod in step.end)]
        words += [f"{pod.name} gets {gpu.node}/{gpu.name}" for pod, gpu in placed]
        words += [f"{pod.name} waits" for pod in step.come if pod not in dict(placed)]
        print(" ", ", ".join(words))
    verdict = judge(story, record)
    for cause, pods in verdict.excused.items():
        print(f"{len(pods)} pods wait, with the exception: {cause}")
    for promise, case in verdict.broken.items():
        print(f"breaks {promise}: {case}")


def tally(seeds):
    stories = {seed: draw(seed) for seed in seeds}
    print(f"{len(stories)} clusters, {sum(len(story.pods) for story in stories.values())} pods")
    for policy in ("Spread", "Pack"):
        verdicts = {seed: judge(story, play(story, policy)) for seed, story in stories.items()}
        for cause in (*EXCEPTIONS, None):
            waits = {seed: len(one.excused[cause]) for seed, one in verdicts.items() if one.excused[cause]}
            most = max(one.beyond[cause] for one in verdicts.values())
            print(
                f"{policy}, {cause or 'no exception'}: {sum(waits.values())} pods wait "
                f"in {len(waits)} clusters {[*waits][:5]}; at most {most} GPUs beyond the limit"
            )
        for seed, verdict in verdicts.items():
            if policy == "Spread" and verdict.broken:
                print(f"seed {seed} breaks {verdict.broken}")


if __name__ == "__main__":
    first, _, last = sys.argv[1].partition("-")
    if last:
        tally(range(int(first), int(last) + 1))
    else:
        show(draw(int(first)))
