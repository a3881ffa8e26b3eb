"""The CPU time of `sharing-affinity simulate`, as a ratio against another checkout.

    python -m bench simulate --other FOLDER [--nodes 500] [--pods 5000] [--pairs 5]

Both checkouts run in turns on the same files, with this checkout's libraries. Their output has to be equal.
Each node has 8 shared NICs, and each pod has one claim.

dump:     a List as from `kubectl get -o yaml`. The pods run, and 2 % more are pending.
claims:   manifests of pending pods, each with a ResourceClaim.
template: manifests of pending pods that use 8 ResourceClaimTemplates.
"""

import argparse
import os
import re
import resource
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Any

import yaml
from harness.builders import objects
from harness.builders.apps import template

from bench._population import population
from bench.engine import CONTAINERS, VALUES, claim, cluster, plain

JSON = dict[str, Any]
ROOT = Path(__file__).parents[1]
TARGET = 1.1


def dump(nodes: int, pods: int) -> Iterator[JSON]:
    items = [*population(nodes, pods, pods), *plain(pods // 50)]
    for raw in items:
        raw["metadata"].pop("managedFields", None)  # kubectl hides them
    yield {"apiVersion": "v1", "kind": "List", "items": items}


def with_claims(nodes: int, pods: int) -> Iterator[JSON]:
    yield from cluster(nodes)
    yield from plain(pods)


def with_templates(nodes: int, pods: int) -> Iterator[JSON]:
    yield from cluster(nodes)
    yield from (template(value, claim(value, value)["spec"]) for value in VALUES)
    for index in range(pods):
        entry = {"name": "nic", "resourceClaimTemplateName": VALUES[index % len(VALUES)]}
        yield objects.pod(f"new-{index}", containers=CONTAINERS, resourceClaims=[entry])


INPUTS = {"dump": dump, "claims": with_claims, "template": with_templates}


class _AsKubectl(yaml.CSafeDumper):
    """Writes no aliases, and quotes a hash such as 12e345."""

    def ignore_aliases(self, data: object) -> bool:
        return True


_AsKubectl.add_implicit_resolver("tag:yaml.org,2002:float", re.compile(r"\d+(e\d+)?$"), list("0123456789"))


def simulate(checkout: Path, file: Path, form: str) -> tuple[float, bytes]:
    """CPU seconds and output of one run. Bytecode is kept beside the file."""
    environment = {**os.environ, "PYTHONPATH": str(checkout / "operator")}
    environment |= {"PYTHONPYCACHEPREFIX": str(file.parent / "bytecode"), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, "-m", "sharing_affinity", "simulate", "-o", form, "-f", str(file)]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, done.stdout


def main(argv: Sequence[str]) -> int:
    """Print the table. Returns 1 if the target is missed, or the outputs differ."""
    parser = argparse.ArgumentParser(
        prog="python -m bench simulate", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--other", type=Path, required=True, metavar="FOLDER", help="the other checkout")
    parser.add_argument("--nodes", type=int, default=500)
    parser.add_argument("--pods", type=int, default=5000)
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--only", nargs="+", choices=INPUTS, default=INPUTS, metavar="INPUT")
    parser.add_argument("--form", choices=("json", "table"), default="json", help="output of simulate")
    args = parser.parse_args(argv)
    if not (args.other / "operator/sharing_affinity").is_dir():
        parser.error(f"{args.other} is no checkout of this project")
    checkouts, missed = (args.other.resolve(), ROOT), []
    print(f"{'CPU seconds':12}{'MB':>5}{'other':>8}{'this':>8}{'ratio':>8}  all pairs")
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / "input.yaml"
        file.write_text(yaml.dump_all(with_claims(1, 1), Dumper=_AsKubectl))
        for checkout in checkouts:
            simulate(checkout, file, args.form)
        for name in args.only:
            file.write_text(yaml.dump_all(INPUTS[name](args.nodes, args.pods), Dumper=_AsKubectl))
            pairs = [
                [simulate(checkout, file, args.form) for checkout in checkouts] for _ in range(args.pairs)
            ]
            other, this = (median(seconds for seconds, _ in runs) for runs in zip(*pairs, strict=True))
            ratios = sorted(second[0] / first[0] for first, second in pairs)
            equal = len({output for pair in pairs for _, output in pair}) == 1
            spread = f"{ratios[0]:.2f} to {ratios[-1]:.2f}" + ("" if equal else "; the outputs differ")
            size = file.stat().st_size / 1e6
            print(f"{name:12}{size:5.0f}{other:8.1f}{this:8.1f}{median(ratios):8.2f}  {spread}", flush=True)
            if median(ratios) > TARGET or not equal:
                missed.append(name)
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
