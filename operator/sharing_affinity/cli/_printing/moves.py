"""Prints the moves of ``rebalance``, and the pods that stay (`docs/schemas/rebalance.schema.json`)."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any, Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.keys import some
from sharing_affinity.cli._printing import formats
from sharing_affinity.commands.rebalance.procedure import names_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.rebalancing import density
from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.process import tables, terminal
from sharing_affinity.simulator.preemption import pod_fields

_TIERS: Final = 20
"""Maximum number of rows in the table of pods per device."""


def show(plan: RebalancePlan, scope: Scope, form: str, *, dry_run: bool) -> None:
    if form in ("json", "yaml"):
        formats.write(_as_json(plan, scope, dry_run=dry_run), form)
        return
    if dry_run and plan.moves:  # a real run has told each move
        rows = (
            ("/".join(m.pod.key), names_of(m.source), names_of(m.destination.devices), _why(m))
            for m in plan.moves
        )
        tables.show("", ("POD", "FROM", "TO", "WHY"), rows)
    if dry_run and plan.unproven:
        _show_unproven(["/".join(key) for key in plan.unproven])
    _show_densities(density.changes(plan.before.densities, plan.after.densities))
    stays: dict[str, list[str]] = defaultdict(list)
    for key, reason in plan.stays.items():
        stays[reason].append("/".join(key))
    for reason, pods in stays.items():
        subject = f"Each of {len(pods)} pods ({some(pods)})" if pods[1:] else f"Pod {pods[0]}"
        print(terminal.wrap(f"{subject} stays: {reason}.", "  ", ""))
    if plan.served:
        pods = ["/".join(key) for key in plan.served]
        verb = "would start" if dry_run else "got devices"
        print(terminal.wrap(f"{len(pods)} waiting pod(s) {verb}: {some(pods)}.", "  ", ""))
    count, before, after = len(plan.moves), plan.before, plan.after
    figures = (
        f"Mixed devices: {before.mixed_devices}, then {after.mixed_devices}. "
        f"Pods that share: {before.sharing_pods}, then {after.sharing_pods}."
    )
    if before.waiting_pods or after.waiting_pods:
        figures += f" Pods that wait: {before.waiting_pods}, then {after.waiting_pods}."
    summary = "1 move" if count == 1 else f"{count} moves"
    if scope.failed:
        summary += f", and failed ones of {some(sorted(map(str, scope.failed)))}"
    print(terminal.wrap(f"{summary}. {figures}"))


def _show_unproven(pods: Sequence[str]) -> None:
    subject = f"Each of {len(pods)} pods ({some(pods)})" if pods[1:] else f"Pod {pods[0]}"
    text = (
        f"{subject} has no readiness probe. It ends when its new pod has run for "
        f"{durations.MOVE_TRIAL:.0f} seconds without a restart. "
        "If a new pod needs longer to serve, first add a probe or minReadySeconds."
    )
    print(terminal.wrap(text, "  ", ""), end="\n\n")


def _show_densities(changes: Sequence[density.Change]) -> None:
    """Print the pods per device of each tier. The driver gets a column only if there are several."""
    rows = [
        (
            one.driver,
            one.name,
            str(one.after.pods),
            f"{one.before.devices}, then {one.after.devices}",
            one.figures,
        )
        for one in changes[:_TIERS]
    ]
    first = 0 if len({one.driver for one in changes}) > 1 else 1
    if rows:
        columns = ("DRIVER", "KEYS", "PODS", "DEVICES", "PODS PER DEVICE")
        tables.show("", columns[first:], (row[first:] for row in rows))
    if changes[_TIERS:]:
        print(f"{len(changes) - _TIERS} more row(s) are shown with -o json.\n")


def _why(move: Move) -> str:
    if move.serves:
        return f"room for {'/'.join(move.serves)}"
    if move.makes_room:
        return "room for a pod of a mixed device"
    reason = "mixed device" if move.separates else "crowded device"
    if not move.overlaps:
        reason += ", with downtime"
    return reason


def _as_json(plan: RebalancePlan, scope: Scope, *, dry_run: bool) -> dict[str, Any]:
    def devices(ids: Iterable[DeviceId]) -> list[dict[str, str]]:
        return [dict(zip(("driver", "pool", "device"), one, strict=True)) for one in ids]

    def figures(one: density.Density) -> dict[str, float]:
        return {"pods": one.pods, "devices": one.devices, "podsPerDevice": round(one.pods_per_device, 2)}

    unproven = set(plan.unproven if dry_run else ())
    return {
        "dryRun": dry_run,
        "moves": [
            {
                **pod_fields(move.pod.key),
                "from": devices(move.source),
                "to": devices(move.destination.devices),
                "reason": "Waiting" if move.serves else "Mixed" if move.separates else "Crowded",
                **({"for": pod_fields(move.serves)} if move.serves else {}),
                "downtime": not move.overlaps,
                **({"trialSeconds": int(durations.MOVE_TRIAL)} if move.pod.key in unproven else {}),
            }
            for move in plan.moves
        ],
        "served": [pod_fields(key) for key in plan.served],
        "stays": [{**pod_fields(key), "reason": reason} for key, reason in plan.stays.items()],
        "failed": [{**workload._asdict(), "reason": reason} for workload, reason in scope.failed.items()],
        "mixedDevices": {"before": plan.before.mixed_devices, "after": plan.after.mixed_devices},
        "sharingPods": {"before": plan.before.sharing_pods, "after": plan.after.sharing_pods},
        "waitingPods": {"before": plan.before.waiting_pods, "after": plan.after.waiting_pods},
        "density": [
            {
                "driver": one.driver,
                "keys": dict(one.values),
                "before": figures(one.before),
                "after": figures(one.after),
            }
            for one in density.changes(plan.before.densities, plan.after.densities)
        ],
    }
