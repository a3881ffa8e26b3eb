"""``sharing-affinity simulate``: show what the operator would do with the objects of a file."""

import argparse
import sys
from collections.abc import Sequence
from typing import Any

from sharing_affinity.cli._flags._engine_options import options_of as options_of
from sharing_affinity.process.command_errors import FINDINGS, GOOD, CommandError
lazy from sharing_affinity.api.keys import key_map, render, some
lazy from sharing_affinity.checks.keys.counts import counts
lazy from sharing_affinity.cli._cluster import _what_if
lazy from sharing_affinity.cli._flags import _arguments, _preemption
lazy from sharing_affinity.cli._garbage import leave_to_the_system
lazy from sharing_affinity.cli._printing import formats, plans, pods, rankings
lazy from sharing_affinity.commands.cluster import workloads
lazy from sharing_affinity.engine import Placed
lazy from sharing_affinity.process import tables
lazy from sharing_affinity.simulator import (
    controller_manager,
    findings,
    foresight,
    missing_objects,
    mixing,
    offline,
    pending,
    pod_affinity,
    relabelling,
)
lazy from sharing_affinity.simulator.files.documents import warn
lazy from sharing_affinity.simulator.simulation import Simulation

_EPILOG = """\
examples:
  sharing-affinity simulate -f objects.yaml
  sharing-affinity simulate -f nodes.yaml -R -f my-app/
  sharing-affinity simulate -f nodes.yaml -k overlays/production
  sharing-affinity simulate --cluster -f new.yaml      what if I apply this?
  sharing-affinity simulate --cluster -f new.yaml --lock-preemption=evict
  sharing-affinity simulate --cluster -f new.yaml --repack
  sharing-affinity simulate --cluster -f new.yaml --fail-on-pending      for CI

Exit code: 0 whether or not all pods were placed, 1 only with --fail-on-pending,
2 for bad input, 3 without access to the cluster.
"""


def add_parser(subparsers: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    parser = subparsers.add_parser(
        "simulate",
        help="place the pods of files, and change nothing",
        description="Place the pending pods of files, and the pods of their workloads, as the operator "
        "would. No cluster is needed. With --cluster, the flags that imitate the operator default to its "
        "settings.",
        epilog=_EPILOG,
    )
    _arguments.add_manifests(parser, "objects to read")
    parser.add_argument(
        "--cluster",
        action="store_true",
        help="read the cluster, and take the files as applied to it; nothing is written",
    )
    parser.add_argument(
        "--fail-on-pending",
        action="store_true",
        help="exit with 1 if a pod would be refused or stay pending, or if a rollout stops or can stop",
    )
    parser.add_argument(
        "-n",
        "--namespace",
        help="namespace of objects that name none (default: default; with --cluster that of the context)",
    )
    _arguments.add_output(parser, wide="shows why each node won")
    _arguments.add_cluster(parser, lease=True)
    add_engine(parser)
    parser.set_defaults(scheduler_names=None, extractor_errors=None)


def arrange(argv: Sequence[str]) -> list[str]:
    return _arguments.files_first(argv)


def add_cluster_or_files(parser: argparse.ArgumentParser) -> None:
    """Add the flags of a command that decides on files, or on a cluster with the settings of its operator."""
    _arguments.add_manifests(parser, "read these files instead of a cluster")
    _arguments.add_cluster(parser, lease=True)
    add_engine(parser)
    parser.set_defaults(scheduler_names=None, extractor_errors=None)


def add_engine(parser: argparse.ArgumentParser) -> None:
    """Add the flags of the operator that affect decisions."""
    group = _arguments.operator_group(parser)
    _arguments.add_gates(group)
    _arguments.add_scoring(group)
    _arguments.add_schedulers(group)
    _arguments.add_extractor_errors(group)
    _arguments.add_rule_fences(group)
    _preemption.add_mode(group)
    _arguments.add_kubernetes_version(parser)


def load_files(args: argparse.Namespace, options: Any, *, places: bool = True) -> Any:
    """Load the files that the flags name, for a report. ``places``: the command places their pods."""
    simulation = _load(args, options, places=places, trusts_dumps=True)
    warn(map(str, findings.for_report(simulation)))
    leave_to_the_system(simulation)
    return simulation


def _load(
    args: argparse.Namespace, options: Any, *, places: bool = True, trusts_dumps: bool = False
) -> Simulation:
    given = {
        "recursive": args.recursive,
        "namespace": args.namespace or "",
        "version": args.kubernetes_version,
    }
    simulation = offline.load(args.filename, options, trusts_dumps=trusts_dumps, **given)
    warn(missing_objects.warnings(simulation) if places else ())
    warn(missing_objects.claims_of_running_pods(simulation))
    return simulation


def run(args: argparse.Namespace) -> int:
    _arguments.require_files(args)
    if args.cluster:
        simulation = _what_if.load(args)
    else:
        if args.context or args.kubeconfig or _arguments.impersonation(args):
            warn(["no cluster is read without --cluster"])
        simulation = _load(args, options_of(args))
    foresight.check_stored(simulation)
    offline.run(simulation)
    stalled, shortfall = list(controller_manager.stalled(simulation)), list(offline.shortfall(simulation))
    warn((*stalled, *workloads.missing(simulation), *shortfall, *pod_affinity.doubts(simulation)))
    warn(relabelling.warnings(simulation))
    _show(simulation, args, _check(simulation))
    if args.fail_on_pending:
        _fail_on_pending(simulation, len(stalled), bool(shortfall))
    return GOOD


def _check(simulation: Simulation) -> dict[str, Any]:
    """Print the warnings of the checks. Returns their fields of the answer."""
    snapshot, found = findings.of_simulation(simulation)
    for one in found:
        if one.code == "MixedDevices" and one.subject:  # `locks` cannot show simulated pods
            lines = mixing.lines(snapshot.locks[one.subject.name], only_required=True)
            warn(f"{line} [{one.code}]" for line in lines)
        else:
            warn([str(one)])
    keys = [
        {"driver": samples.driver.meta.name, "key": one.key, "source": one.source, **one.claims._asdict()}
        for samples in snapshot.samples
        for one in counts(samples)
    ]
    return {"keys": keys, "warnings": [one.as_json() for one in found]}


def _fail_on_pending(simulation: Simulation, stalled: int, fewer_in_turn: bool) -> None:
    waiting, unchecked = (["/".join(key) for key in keys] for keys in pending.find(simulation))
    sys.stdout.flush()
    if unchecked:
        warn([f"not checked, because the operator would not place them: pod(s) {some(unchecked)}"])
    problems = [f"{len(waiting)} pod(s) would stay pending: {some(waiting)}"] if waiting else []
    problems += [f"{stalled} rollout(s) stop or can stop"] if stalled else []
    problems += ["pods can stay pending if the workloads start in turn"] if fewer_in_turn else []
    if failed := simulation.failed:
        problems.append(f"{len(failed)} object(s) would be refused or would not work: {some(failed)}")
    if problems:
        raise CommandError("; ".join(problems), FINDINGS)


def _show(simulation: Simulation, args: argparse.Namespace, checked: dict[str, Any]) -> None:
    content = simulation.as_json() | {name: rows for name, rows in checked.items() if rows}
    if args.output in ("json", "yaml"):
        formats.write(content, args.output)
        return
    if args.cluster:
        content = _what_if.of_pending_pods(simulation, content)
    pods.show(simulation, content["pods"], wide=args.output == "wide")
    plans.show(content["pods"])
    plans.show_moves(simulation.moves)
    tables.show(
        "Claims",
        ("CLAIM", "DEVICES"),
        ((f"{c['namespace']}/{c['name']}", _devices(c["allocation"])) for c in content["claims"]),
    )
    _show_devices(content["devices"])
    if keys := checked["keys"]:
        columns = ("DRIVER", "KEY", "READS", "WITH VALUE", "WITH DEFAULT", "WITHOUT")
        tables.show("Claims of each key", columns, (tuple(map(str, key.values())) for key in keys))
    if (starts := content.get("starts")) and any(starts.values()):
        print(f"Changes of setting: {starts['cold']}. Warm starts: {starts['warm']}.\n")
    for key, decision in simulation.decisions.items():
        if isinstance(decision, Placed) and args.output == "wide":
            rankings.show("/".join(key), decision.node, decision.ranking)


def _show_devices(devices: Sequence[Any]) -> None:
    settings = {"LOCK": "lock"}
    if any("lastSetting" in device for device in devices):
        settings["LAST SETTING"] = "lastSetting"
    rows = (
        (
            d["driver"],
            d["pool"],
            d["device"],
            plans.state(d, d.get("taints", ())),
            *(_lock(d.get(field)) for field in settings.values()),
        )
        for d in devices
    )
    tables.show("Devices", ("DRIVER", "POOL", "DEVICE", "STATE", *settings), rows)


def _devices(allocation: Any) -> str:
    if not allocation:
        return "-"
    return ", ".join(f"{r['pool']}/{r['device']}" for r in allocation["devices"]["results"])


def _lock(lock: Any) -> str:
    return render(key_map(lock)) if lock else "-"
