"""Plays one history of the model again, and prints all that was done."""

import argparse
import sys

from harness.closed_loop.contests import Contest
from harness.closed_loop.history import History
from harness.closed_loop.labels import Labels
from harness.closed_loop.repackings import BothKindsOfMove, Repackings
from harness.closed_loop.restarts import Restarts

KINDS = {kind.__name__: kind for kind in (History, Contest, Repackings, BothKindsOfMove, Restarts, Labels)}

parser = argparse.ArgumentParser(prog="python -m harness.closed_loop", description=__doc__)
parser.add_argument("kind", choices=KINDS)
parser.add_argument("seed", type=int)
options = parser.parse_args()
history = KINDS[options.kind](options.seed)
broken = history.play()
print("Spread" if history.spreads else "Pack", history.pace, *history.cluster.log, *broken, sep="\n")
sys.exit(bool(broken))
