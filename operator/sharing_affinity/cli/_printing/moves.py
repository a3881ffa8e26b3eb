"""Prints the moves of ``rebalance``, and the pods that stay (`docs/schemas/rebalance.schema.json`)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Any

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.keys import some
from sharing_affinity.cli._printing import formats
from sharing_affinity.commands.rebalance.procedure import names_of
from sharing_affinity.engine.features.moves.side_by_side import Move
from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.process import tables, terminal
from sharing_affinity.simulator.preemption import pod_fields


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
    stays: dict[str, list[str]] = defaultdict(list)
    for key, reason in plan.stays.items():
        stays[reason].append("/".join(key))
    for reason, pods in stays.items():
        subject = f"Each of {len(pods)} pods ({some(pods)})" if pods[1:] else f"Pod {pods[0]}"
        print(terminal.wrap(f"{subject} stays: {reason}.", "  ", ""))
    count, (mixed, sharing) = len(plan.moves), zip(plan.before, plan.after, strict=True)
    figures = "Mixed devices: {}, then {}. Pods that share: {}, then {}.".format(*mixed, *sharing)
    summary = "1 move" if count == 1 else f"{count} moves"
    if scope.failed:
        summary += f", and failed ones of {some(sorted(map(str, scope.failed)))}"
    print(terminal.wrap(f"{summary}. {figures}"))


def _why(move: Move) -> str:
    reason = "mixed device" if move.separates else "crowded device"
    if not move.overlaps:
        reason += ", with downtime"
    return reason


def _as_json(plan: RebalancePlan, scope: Scope, *, dry_run: bool) -> dict[str, Any]:
    def devices(ids: Iterable[DeviceId]) -> list[dict[str, str]]:
        return [dict(zip(("driver", "pool", "device"), one, strict=True)) for one in ids]

    return {
        "dryRun": dry_run,
        "moves": [
            {
                **pod_fields(move.pod.key),
                "from": devices(move.source),
                "to": devices(move.destination.devices),
                "reason": "Mixed" if move.separates else "Crowded",
                "downtime": not move.overlaps,
            }
            for move in plan.moves
        ],
        "stays": [{**pod_fields(key), "reason": reason} for key, reason in plan.stays.items()],
        "failed": [{**workload._asdict(), "reason": reason} for workload, reason in scope.failed.items()],
        "mixedDevices": {"before": plan.before.mixed_devices, "after": plan.after.mixed_devices},
        "sharingPods": {"before": plan.before.sharing_pods, "after": plan.after.sharing_pods},
    }
