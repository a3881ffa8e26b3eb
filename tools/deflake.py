"""Repeat the tests with shuffled modules while all cores are busy, until a round fails.

The seed of a round decides the order of the modules, the examples of hypothesis, random names, and the
order of sets.
"""

import argparse
import os
import random
import shlex
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from e2e import interrupts
from tools import run_tests

#: Also ends if its parent is killed.
BURN = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): pass"


@contextmanager
def load() -> Iterator[None]:
    """Keep all cores busy."""
    with ExitStack() as stack:
        for _ in os.sched_getaffinity(0):
            command = [sys.executable, "-c", BURN, str(os.getpid())]
            stack.callback(stack.enter_context(subprocess.Popen(command, process_group=0)).kill)
        yield


def play(seed: int, stages: str, arguments: Sequence[str]) -> bool:
    """Run one round, and return whether it has passed."""
    seeded = [f"--shuffle={seed}", f"--hypothesis-seed={seed}", *arguments]
    command = ["-m", "tools.run_tests", f"--stages={stages}", "--", *seeded]
    return run_tests.python(*command, PYTHONHASHSEED=str(seed % 2**32), E2E_SEED=str(seed)) == 0


def repeat(first: int, rounds: int, stages: str, arguments: Sequence[str]) -> int:
    """Run rounds with consecutive seeds, and return the exit code."""
    for number, seed in enumerate(range(first, first + rounds), 1):
        print(f"\n=== round {number} of {rounds}, seed {seed}", flush=True)
        if not play(seed, stages, arguments):
            given = {"SEED": str(seed), "ROUNDS": "1", "STAGES": stages, "ARGS": shlex.join(arguments)}
            words = (f"{name}={shlex.quote(value)}" for name, value in given.items() if value)
            print(f"\nround {number} has failed; to repeat it: make deflake {' '.join(words)}")
            return 1
    print(f"\n{rounds} round(s) passed, from seed {first}")
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="make deflake", description=__doc__.splitlines()[0])
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the first round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--stages", default="")
    parser.add_argument("arguments", nargs="*", metavar="-- ARGS", help="passed on to pytest")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("ROUNDS must be at least 1")
    run_tests.pick(options.stages)
    interrupts.end_in_order()
    try:
        with load():
            return repeat(options.seed, options.rounds, options.stages, options.arguments)
    except KeyboardInterrupt:
        print("\ninterrupted")
        return 130


if __name__ == "__main__":
    sys.exit(main())
