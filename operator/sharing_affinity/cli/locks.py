"""``sharing-affinity locks``: shows who uses each device of a cluster, or of objects in files.

The command reads the API server with the caller's own rights and derives the locks itself. So nothing has to
be installed. The output says what the caller may not see.
"""

import argparse
import contextlib
import sys
import time
from typing import Any
lazy import asyncio
lazy from dataclasses import replace

from sharing_affinity.process.command_errors import GOOD, CommandError, suggestion
lazy from sharing_affinity.api import ResourceSlice
lazy from sharing_affinity.api.extractors import check_label
lazy from sharing_affinity.api.keys import some
lazy from sharing_affinity.checks import named_holders
lazy from sharing_affinity.cli import simulate
lazy from sharing_affinity.cli._cluster import _access, _lock_pods, _outage
lazy from sharing_affinity.cli._flags import _arguments
lazy from sharing_affinity.cli._printing import formats, locks
lazy from sharing_affinity.commands.cluster import last_settings, leadership, unstarted_holders
lazy from sharing_affinity.commands.cluster.reader import ClusterReader, follow
lazy from sharing_affinity.commands.lock_view import LockView
lazy from sharing_affinity.engine import Engine
lazy from sharing_affinity.engine.idle_devices import why_idle
lazy from sharing_affinity.engine.loading import load, settle
lazy from sharing_affinity.engine.types import LockPreemption, Options
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.kube.kinds import CLASSES, FOR_LOCKS
lazy from sharing_affinity.process import terminal

_DATA = ("json", "yaml")
_EPILOG = """\
examples:
  sharing-affinity locks                         all affinity pools
  sharing-affinity locks --node node-a -o wide   one node, with all claims
  sharing-affinity locks -n ads                  the devices of one namespace
  sharing-affinity locks --watch                 again after each change
  sharing-affinity locks -f objects.yaml         from files, without a cluster
  sharing-affinity locks --driver gpu.nvidia.com -L example.com/tier
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "locks",
        help="show which devices are locked, and by whom",
        description="Show a line for each device: its state, lock, used capacity and workloads. Notes name "
        "reserved devices, and holders that never started or do not end. With --driver, this also works "
        "before you install the operator.",
        epilog=_EPILOG,
    )
    add = parser.add_argument
    add("--driver", default="", metavar="NAME", help="show only this DRA driver, adopted or not")
    add("--node", metavar="NAME", help="show only the devices that belong to this node")
    add("--pool", metavar="[DRIVER/]POOL", help="show only this pool")
    add(
        "-L",
        "--label-columns",
        action="extend",
        type=_labels,
        default=[],
        metavar="LABEL,...",
        help="show these labels of the pods; a device whose pods differ in one is mixed (repeatable)",
    )
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument(
        "-n",
        "--namespace",
        help="show only the devices that this namespace uses or has reserved; with -f, also the namespace of "
        "objects that name none",
    )
    scope.add_argument("-A", "--all-namespaces", action="store_true", help="show all devices (the default)")
    add(
        "-w",
        "--watch",
        action="store_true",
        help="print again after each change; json: one line each, yaml: one document each",
    )
    _arguments.add_output(
        parser, wide="has whole names, all capacities and claims, and the pods of mixed devices"
    )
    _arguments.add_manifests(parser, "read these files instead of a cluster")
    _arguments.add_kubernetes_version(parser)
    _arguments.add_cluster(parser, lease=True)
    _arguments.add_rule_fences(_arguments.operator_group(parser))


def _labels(text: str) -> list[str]:
    try:
        for label in (labels := text.split(",")):
            check_label(label, has_type=False)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return labels


def run(args: argparse.Namespace) -> int:
    """Exit codes: 0 shown, 2 invalid files or unknown name, 3 no access to the cluster."""
    if args.filename:
        _from_files(args)
        return GOOD
    with contextlib.suppress(KeyboardInterrupt):
        _outage.ask(args, lambda client: _from_cluster(client, args))
    return GOOD


def _from_files(args: argparse.Namespace) -> None:
    # The engine only reads the plans that pods have stored.
    options = Options(rule_fences=args.rule_fences, lock_preemption=LockPreemption.CLOSE)
    simulation = simulate.load_files(args, options, places=False)
    engine = simulation.engine
    engine.settle()
    view = LockView(
        engine.reports.pool_users(args.driver, tuple(args.label_columns)),
        unstarted_holders.among(simulation, tuple(engine.reports.device_uses())),
        engine.reports.reserved_devices(simulation.now),
        named_holders.stuck(engine, simulation.now, simulation.shift),
        why_idle(engine, simulation.now) if args.output not in _DATA else {},
    )
    _select(view, engine, args)
    unplaced = sum(bool(pod.claims) and not simulation.settled_on(pod) for pod in simulation.pods.values())
    if unplaced and args.output not in _DATA:
        text = (
            f"{unplaced} pod(s) of the files have no devices yet, and `locks` places no pods. "
            "`simulate` shows the devices after these pods are placed."
        )
        print(terminal.wrap(text), end="\n\n")
    _show(view, engine, [], args)


async def _from_cluster(client: Client, args: argparse.Namespace) -> None:
    options = await leadership.options(client, args.lease)
    version = args.kubernetes_version or options.kubernetes_version
    fences = args.rule_fences or options.rule_fences
    namespace = args.namespace or await client.login.namespace()
    sight = await ClusterReader(client).look([*FOR_LOCKS, CLASSES], namespace)
    # Without DeviceClasses, all devices count as offered.
    sight = replace(sight, unseen=tuple(kind for kind in sight.unseen if kind.kind != CLASSES.kind))
    _access.require(sight.unseen, [kind.kind for kind in FOR_LOCKS])
    sight = await last_settings.add(client, sight)
    with_flags = replace(options, rule_fences=fences, kubernetes_version=version)
    engine, _ = load(sight.objects, with_flags, time.time())
    pods = _lock_pods.LockPods(client, namespace, engine, args.driver, args.label_columns)
    await pods.read(options)
    shown: object = None

    def show_changes() -> None:
        nonlocal shown
        settle(engine)  # pods can be read just after a claim has come, before its keys are extracted
        _select(view := pods.view(), engine, args)
        content = view.shown(args.label_columns, users=args.output not in _DATA) if args.watch else ()
        if content != shown:
            shown = content
            _show(view, engine, [*_access.as_json(sight), *pods.unseen], args)

    async def follow_locks() -> None:
        async for _ in follow(client, engine, sight.kinds, time.time(), ordinary=bool(args.driver)):
            show_changes()

    _access.warn([*_access.as_json(sight), *pods.unseen])
    show_changes()
    if args.watch:
        await asyncio.gather(follow_locks(), pods.follow(show_changes, args.lease))


def _select(view: LockView, engine: Engine, args: argparse.Namespace) -> None:
    """Apply the flags that select devices. Raises `CommandError`, unless a watch can wait for them."""

    def require(problem: str, name: str, known: list[str]) -> None:
        if not view.pools and not args.watch:
            found = f" (found: {some(known)})" if known else ""
            raise CommandError(problem + (suggestion(name, known) or found))

    pool = "pool" if args.driver else "affinity pool"
    if args.driver:
        require(f'driver "{args.driver}" has no pools', args.driver, _drivers(engine))
    if args.pool:
        require(f'{pool} "{args.pool}" not found', args.pool, view.select_pool(args.pool))
    if args.node:
        require(f'no {pool} has devices of node "{args.node}"', args.node, view.select_node(args.node))
    if args.namespace:
        view.select_namespace(args.namespace)


def _drivers(engine: Engine) -> list[str]:
    slices = dict(engine.reports.inventory().setting)["ResourceSlice"]
    return sorted({one.driver for one in slices if isinstance(one, ResourceSlice)})


def _show(view: LockView, engine: Engine, unseen: list[dict[str, Any]], args: argparse.Namespace) -> None:
    if args.watch and args.output != "json":
        print("---" if args.output == "yaml" else time.strftime("\n%H:%M:%S"))
    if args.output in _DATA:
        content = {"pools": view.as_json(), "unseen": unseen}
        sys.stdout.write(formats.as_text(content, args.output, one_line=args.watch))
    elif view.pools:
        locks.show(view, args.label_columns, wide=args.output == "wide")
    elif args.namespace and (args.driver or engine.reports.affinity_pools()):
        print(f'no devices found for namespace "{args.namespace}"')
    elif args.driver or args.pool or args.node:
        print("no such devices found")
    else:
        flags = " or ".join(f"--driver={name}" for name in _drivers(engine))
        hint = f"; to see other devices, add {flags}" if flags else ""
        print(terminal.wrap(f"no devices with sharing affinity found{hint}"))
    sys.stdout.flush()
