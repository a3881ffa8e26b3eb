"""The remedies for a rollout at the lock limit. Real controllers carry them out in the rollout histories."""

import pytest
from harness.builders import objects as o
from harness.builders.rollout_dumps import rolling
from harness.engine.bounds import Bounded, bounded
from harness.engine.rollouts import recreate, unavailable

STRATEGIES = [unavailable(3), recreate(3)]


def raised(limit):
    return f"have the namespace's lock limit raised to {limit} for driver {o.DRIVER}"


@pytest.mark.parametrize(
    ("nodes", "limit", "other", "remedies"),
    [
        (2, 1, "", [raised(2), *STRATEGIES]),
        (1, 1, "", [f"add 1 clean device(s) and {raised(2)}", *STRATEGIES]),
        (1, 2, "", ["add 1 clean device(s)", *STRATEGIES]),
        (2, 0, "", [raised(2)]),
        (2, 1, "a", [raised(2)]),
        (3, 1, "c", [raised(3), *STRATEGIES]),
        (2, 1, "c", [f"add 2 clean device(s) and {raised(3)}", *STRATEGIES]),
    ],
)
def test_rollout_stalled_at_the_lock_limit_lists_only_remedies_that_help(nodes, limit, other, remedies):
    w = Bounded(bounded(), nodes)
    w.declare("Deployment", replicas=3, strategy=rolling(1, 0))
    w.fill("a", n0=3)
    w.apply(bounded(limit))
    if other:
        w.start("other", other)
    assert not w.replica("web-new", "b")
    w.wait(6)
    assert w.answers["web-new"].stall.advice.split(", or ") == remedies
    assert not w.start("after-the-rehearsals", "d")
