"""``sharing-affinity explain node``: what ``kubectl drain`` would do to the pods of a node."""

import argparse
import sys

from sharing_affinity.cli._cluster import _what_if
from sharing_affinity.cli._printing import formats
from sharing_affinity.cli._printing import node_drain as printing
from sharing_affinity.commands.explain import node_drain
from sharing_affinity.process.command_errors import FINDINGS, GOOD
from sharing_affinity.simulator import foresight
from sharing_affinity.simulator.simulation import Simulation


def explain(node: str, args: argparse.Namespace, of_files: Simulation | None) -> int:
    """Print the prediction for the simulation ``of_files``, or for the cluster. Returns the exit code."""
    simulation = of_files or _what_if.load_for_drain(node, args)
    foresight.check_stored(simulation)
    content = node_drain.prediction(simulation, node)
    if args.output in ("json", "yaml"):
        sys.stdout.write(formats.as_text(content, args.output))
    else:
        printing.show(content, wide=args.output == "wide")
    return GOOD if content["drainable"] else FINDINGS
