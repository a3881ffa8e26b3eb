"""Encodes and decodes the report that the leader stores in its Lease for commands to read.

Each renewal carries an annotation with the leader's version, the settings that affect decisions, and the
reasons why it does not allocate. So commands need no access to the operator's pods.

This costs no request, and a renewal proves that the report is current.
"""

import asyncio
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from sharing_affinity import __version__
from sharing_affinity.api import BadObject, names
from sharing_affinity.api.keys import cut
from sharing_affinity.api.parsing.reader import Reader, parse_time
from sharing_affinity.engine import Options
from sharing_affinity.engine.types import LockPreemption, ScoringStrategy
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import LEASES
from sharing_affinity.runtime.leader import lease

ANNOTATION: Final = f"{names.GROUP}/leader"
_POLL: Final = 0.25
_JUST_RENEWED: Final = 0.2
"""The share of a lease's duration within which a healthy leader renews it."""


@dataclass(frozen=True, slots=True)
class Leader:
    """The report in the operator's Lease: who holds or last held it, and with which version and settings.

    ``leads`` says that the holder was seen to be alive. ``obstacles`` are the reasons why it does not
    allocate. Of a report that lacks settings, only the ``version`` is read, so that `preflight` can name it.
    """

    identity: str = ""
    leads: bool = False
    version: str = ""
    options: Options | None = None
    obstacles: tuple[str, ...] = ()
    missing_permissions: tuple[str, ...] = ()
    repacked: tuple[int, int] = (0, 0)
    """The devices that repacking has freed under this process, and the pods that it has moved."""


def encode(
    identity: str,
    options: Options,
    obstacles: Sequence[str],
    missing_permissions: Sequence[str] = (),
    repacked: tuple[int, int] = (0, 0),
) -> dict[str, str]:
    """Return the Lease annotation with this process's version, settings and obstacles."""
    report = {
        "identity": identity,
        "version": __version__,
        "obstacles": [cut(text, 300) for text in obstacles],
        "missingPermissions": list(missing_permissions),
        "sharingAffinity": options.sharing_affinity,
        "scoring": options.scoring,
        "schedulerNames": sorted(options.scheduler_names),
        "ruleFences": options.rule_fences,
        "withholdFailing": options.withhold_failing,
        "fenceSettleSeconds": options.fence_settle,
        "coolDownSeconds": options.cool_down,
        "graceSeconds": options.grace,
        "packing": options.packing,
        "cleanReserve": options.clean_reserve,
        "mostAllocated": options.scoring_strategy is ScoringStrategy.MOST_ALLOCATED,
        "leastStranded": options.scoring_strategy is ScoringStrategy.LEAST_STRANDED,
        "lockPreemption": options.lock_preemption,
        "closeAfterSeconds": options.close_after,
        "reopenAfterSeconds": options.reopen_after,
        "closedShare": options.closed_share,
        "spreadDevices": options.spread_devices,
        "movePods": options.move_pods,
        "repack": options.repack,
        "deleteEmptyDirData": options.delete_emptydir_data,
        "repackMoves": options.repack_moves,
        "repackedDevices": repacked[0],
        "movedPods": repacked[1],
    }
    return {ANNOTATION: json.dumps(report)}


def decode(raw: Mapping[str, Any]) -> Leader:
    """Return the leader's report from a Lease. The result does not show whether the holder still leads."""
    holder = raw["spec"].get("holderIdentity") or ""
    version = ""
    try:
        report = Reader.document_of(json.loads(raw["metadata"]["annotations"][ANNOTATION]), "Lease")
        if holder not in ("", report.text("identity")):
            return Leader(holder)  # the report is that of another process
        version = report.text("version")
        options = Options(
            sharing_affinity=report.flag("sharingAffinity"),
            scoring=report.flag("scoring"),
            scheduler_names=frozenset(report.texts("schedulerNames")),
            rule_fences=report.flag("ruleFences"),
            withhold_failing=report.flag("withholdFailing"),
            fence_settle=float(report.data["fenceSettleSeconds"]),
            cool_down=float(report.data["coolDownSeconds"]),
            grace=float(report.data["graceSeconds"]),
            packing=report.flag("packing"),
            clean_reserve=float(report.data["cleanReserve"]),
            scoring_strategy=_scoring_strategy(report),
            lock_preemption=LockPreemption(report.text("lockPreemption")),
            close_after=float(report.data["closeAfterSeconds"]),
            reopen_after=float(report.data["reopenAfterSeconds"]),
            closed_share=float(report.data["closedShare"]),
            spread_devices=report.integer("spreadDevices"),
            move_pods=report.flag("movePods"),
            repack=report.flag("repack"),
            delete_emptydir_data=report.flag("deleteEmptyDirData"),
            repack_moves=report.integer("repackMoves"),
        )
        repacked = report.integer("repackedDevices"), report.integer("movedPods")
        obstacles, missing = report.texts("obstacles"), report.texts("missingPermissions")
        return Leader(holder, False, version, options, obstacles, missing, repacked)
    except BadObject, KeyError, TypeError, ValueError:
        return Leader(holder, version=version)


def _scoring_strategy(report: Reader) -> ScoringStrategy:
    if report.flag("mostAllocated"):
        return ScoringStrategy.MOST_ALLOCATED
    if report.flag("leastStranded"):
        return ScoringStrategy.LEAST_STRANDED
    return ScoringStrategy.LEAST_ALLOCATED


async def find(client: Client, namespace: str, name: str, *, quick: bool) -> Leader:
    """Return the leader's report, and whether that leader is alive.

    Waits until the Lease is renewed or has expired, because a killed leader remains its holder.

    With ``quick``, a renewal of a moment ago is enough. Raises `ApiError`, `NoAnswerError`.
    """
    first: lease.Seen | None = None
    now = asyncio.get_running_loop().time
    while (raw := await snapshot.get(client, LEASES.item(namespace, name))) is not None:
        leader, seen = decode(raw), lease.observe(first, raw, now())
        first, age = first or seen, _age(raw, client.server_time)
        if not seen.holder or max(age or 0.0, now() - seen.since) > seen.duration:
            return leader
        recent = age is not None and age <= seen.duration * _JUST_RENEWED
        if seen is not first or (quick and recent and not leader.obstacles):
            return replace(leader, leads=True)
        await asyncio.sleep(_POLL)
    return Leader()


def _age(raw: Mapping[str, Any], server_time: float) -> float | None:
    """Return the seconds since the Lease was last written, by the API server's clock, or None if unknown.

    ``renewTime`` is not used, because it comes from the leader's clock.
    """
    times = [parse_time(entry.get("time", "")) for entry in raw["metadata"].get("managedFields") or ()]
    last = max(filter(None, times), default=None)
    return server_time - last if last and server_time else None
