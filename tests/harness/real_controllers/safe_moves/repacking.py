"""Histories in which workloads with traits spread over a cluster, and then make room for other subnets.

One pod waits at a time. For some of them, no new pod of the other workloads becomes ready.
"""

import random

from harness.real_controllers import judge as general
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import moves_of
from harness.real_controllers.player import LINGER, PATIENCE, SKIPPED, Player
from harness.real_controllers.record import condition, ends, node_of, runs
from harness.real_controllers.safe_moves import judge, traits
from harness.real_controllers.steps import SMALL, App, History, Step

_GENERAL = (general.keys_never_mix, general.evictions_have_plans, general.only_whole_workloads_move)


def draw(seed):
    pick = random.Random(f"safe repacking {seed}")
    nodes = [f"n{number}" for number in range(pick.choice((4, 5, 6)))]
    steps = [Step("add_node", name) for name in nodes]
    for name in (f"app{number}" for number in range(pick.choice((2, 3, 4)))):
        kind = pick.choice(("Deployment", "Deployment", "StatefulSet"))
        app = App(
            kind, "a", pick.choice((1, 2, 3, 3, 4, 5)), 1, SMALL, False, False, 0.2, pick.choice((0, 0.5))
        )
        steps += Step("start", name, traits.with_traits(pick, name, app)), Step("until_available", name)
    for subnet in "bcdef"[: len(nodes) - 1]:
        steps.append(Step(pick.choice(("ask", "ask", "ask", "ask_in_vain")), subnet))
    return History(seed, 4, tuple(steps), node_labels=traits.node_labels(pick, nodes))


def breaches(record):
    planned = [move for move in moves_of(record) if move.plan]
    found = [(promise.__name__, one) for promise in _GENERAL for one in promise(record, planned)]
    return found + [("safe moves", Breach(text)) for span in record.spans for text in judge.breaches(span)]


class RepackingPlayer(Player):
    breaches = staticmethod(breaches)

    async def ask(self, subnet, rounds=4):
        """Start a pod that needs a clean device, and wait until some rounds of moves for it have ended."""
        since, name = await self._clock.version(), f"waiter-{subnet}"
        pinned = {"sharingaffinity.dev/do-not-move": "true"}
        await self.start(name, App("Deployment", subnet, 1, 1, SMALL, False, False, 0, 0, annotations=pinned))

        def is_served():
            return any(map(node_of, self._pods(name)))

        for _ in range(rounds):
            await self._clock.wait(LINGER, lambda: is_served() or not self._is_at_rest())
            if self._is_at_rest():
                break
            await self._clock.wait(PATIENCE, self._is_at_rest)
        if not is_served():
            await self.delete(name)
            await self._clock.wait(4)
            # The deadline of a move is in seconds, and was set when beats may have been much slower.
            await self._clock.wait(6 * PATIENCE, self._is_at_rest)
        self._record.spans.append(judge.Span(self._record, since, await self._clock.version()))
        return SKIPPED

    async def ask_in_vain(self, subnet):
        broken = {(self._namespace, name) for name in self._apps}
        self._kubelets.broken |= broken
        await self.ask(subnet, rounds=1)
        self._kubelets.broken -= broken
        for pod in self._record.before("Pod"):
            if runs(pod) and not condition(pod, "Ready"):
                await self._kubelets.report(pod, node_answers=True)
        await self._clock.wait(4)
        return SKIPPED

    def _is_at_rest(self):
        """Tell whether no move is open, and each workload that is not waiting has its pods running."""
        if self._is_moving():
            return False
        for name, app in self._apps.items():
            pods = self._record.pods(name)
            if app.subnet == "a" and (
                len(pods) != app.replicas or any(ends(one) or not runs(one) for one in pods)
            ):
                return False
        return True
