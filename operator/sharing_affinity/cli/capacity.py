"""``sharing-affinity capacity``: what each driver has left, who waits for it, and what would help."""

import argparse
import sys
from collections.abc import Sequence
from typing import Any

from sharing_affinity.process.command_errors import GOOD
lazy from sharing_affinity.api.extractors import check_label
lazy from sharing_affinity.cli import simulate
lazy from sharing_affinity.cli._cluster import _access, _live
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import capacity as printing
lazy from sharing_affinity.cli._printing import formats
lazy from sharing_affinity.commands import capacity
lazy from sharing_affinity.commands.cluster import down_nodes, partial_view, paused_moves, workloads
lazy from sharing_affinity.commands.usage import Usage
lazy from sharing_affinity.engine import Applied
lazy from sharing_affinity.engine.reports.usage import Field, Source
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.process.command_errors import CommandError, suggestion
lazy from sharing_affinity.simulator import controller_manager, foresight, offline
lazy from sharing_affinity.simulator.files.documents import warn

_EPILOG = """\
examples:
  sharing-affinity capacity                       all drivers of the cluster
  sharing-affinity capacity --group-by namespace  the use of each team
  sharing-affinity capacity -n ads --group-by label:tier,attribute:productName
  sharing-affinity capacity --driver nic.example.com -o json
  sharing-affinity capacity -f objects.yaml       from files, without a cluster

Exit code: 0 whether or not pods wait, 2 for bad input, 3 without access to the
cluster.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "capacity",
        help="show free and stranded capacity, and what waiting pods need",
        description="Show for each driver its clean, locked and unusable devices, the capacity by lock, the "
        "waiting pods by cause, and the moves, nodes or drains that would serve them. Nothing "
        "is changed. In a cluster, the flags that imitate the operator default to its settings.",
        epilog=_EPILOG,
    )
    parser.add_argument("--driver", metavar="NAME", help="show only this DRA driver")
    parser.add_argument(
        "-n",
        "--namespace",
        default="",
        help="show only the use, locks and waiting pods of this namespace (default: all); with -f, also the "
        "namespace of objects that name none",
    )
    parser.add_argument(
        "--group-by",
        action="extend",
        type=_fields,
        default=[],
        metavar="FIELD,...",
        help="show the pods, devices and capacity in use by these fields: namespace, label:KEY of the pod, "
        "attribute:NAME of the device",
    )
    _arguments.add_output(parser, wide="shows all locks, and all pods of a drain")
    simulate.add_cluster_or_files(parser)


def _fields(text: str) -> list[Field]:
    """Parse the value of ``--group-by``."""
    fields = []
    for word in text.split(","):
        source, _, name = word.partition(":")
        if word != Source.NAMESPACE and not (name and source in (Source.LABEL, Source.ATTRIBUTE)):
            raise argparse.ArgumentTypeError(f"must be namespace, label:KEY or attribute:NAME, not {word!r}")
        if source == Source.LABEL:
            try:
                check_label(name, has_type=False)
            except ValueError as error:
                raise argparse.ArgumentTypeError(f"{name!r} {error}") from None
        fields.append(Field(Source(source), name))
    return fields


def arrange(argv: Sequence[str]) -> list[str]:
    return _arguments.files_first(argv)


def run(args: argparse.Namespace) -> int:
    # The form "wide" would make each decision rank all nodes, as for `simulate`.
    content = (_of_files if args.filename else _of_cluster)(
        argparse.Namespace(**vars(args) | {"output": None})
    )
    if args.driver:
        known = [entry["driver"] for entry in content["drivers"] if entry["driver"]]
        if args.driver not in known:
            hint = suggestion(args.driver, known)
            raise CommandError(f'driver "{args.driver}" has no devices with sharing affinity{hint}')
        content["drivers"] = [entry for entry in content["drivers"] if entry["driver"] == args.driver]
    if args.output in ("json", "yaml"):
        sys.stdout.write(formats.as_text(content, args.output))
    else:
        printing.show(content, wide=args.output == "wide")
    return GOOD


def _of_files(args: argparse.Namespace) -> dict[str, Any]:
    """Report on a dump as on its cluster. With manifests, the pods that fit are placed first."""
    simulation = simulate.load_files(args, simulate.options_of(args))
    engine, simulation.what_if = simulation.engine, bool(args.repack)
    paused_moves.of_files(simulation)
    if not simulation.is_dump:
        foresight.apply_manifests(simulation)
    devices = tuple(engine.reports.device_uses())
    usage = Usage(engine.reports, devices, args.group_by, args.namespace)
    if simulation.is_dump:
        foresight.check_stored(simulation)
        offline.settle(simulation)
    report = capacity.report(simulation, devices, args.namespace)
    usage.add_to(report)
    warn((*controller_manager.stalled(simulation), *workloads.missing(simulation), *usage.warnings))
    return {**report, "unseen": []}


def _of_cluster(args: argparse.Namespace) -> dict[str, Any]:
    simulate.options_of(args)  # a wrong flag needs no cluster

    async def load(client: Client) -> tuple[offline.Simulation, list[dict[str, Any]]]:
        _, simulation, unseen = await _live.load(client, args.namespace, args)
        simulation.what_if = bool(args.repack)
        await paused_moves.of_cluster(client, simulation)
        if "Node" in simulation.unseen:
            for raw in await down_nodes.reported(client):
                simulation.engine.observe(Applied(raw), simulation.now)
        return simulation, unseen

    simulation, unseen = _access.ask(args, load)
    _access.warn(unseen)
    warn([simulation.outage.sentence] if simulation.outage else [])
    engine = simulation.engine
    # Before the decisions: they may never come true, if no operator leads.
    devices = tuple(engine.reports.device_uses())
    usage = Usage(engine.reports, devices, args.group_by, args.namespace)
    warn(usage.warnings)
    if simulation.unseen & {partial_view.SETTINGS, *partial_view.for_placing(*simulation.pods.values())}:
        warn([f"waiting pods and drains are left out; they need ClusterRole {_access.ADMIN_ROLE}"])
        report = capacity.devices_only(simulation, devices, args.namespace)
    else:
        foresight.check_stored(simulation)
        offline.settle(simulation)
        report = capacity.report(simulation, devices, args.namespace)
    usage.add_to(report)
    return {**report, "unseen": unseen}
