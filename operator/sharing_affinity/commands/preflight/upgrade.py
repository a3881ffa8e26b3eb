"""The checks of ``sharing-affinity preflight`` for a cluster in which the operator already runs."""

from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Final

from sharing_affinity.api.keys import some
from sharing_affinity.checks import sizes
from sharing_affinity.checks.findings import WRONG, CheckResult
from sharing_affinity.checks.snapshot import Snapshot, load
from sharing_affinity.commands.cluster import holder_pods, leadership
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine import Options
from sharing_affinity.engine.features.moves.unfinished import FINISH_MOVES
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLASSES, FOR_LOCKS, LEASES, TEMPLATES
from sharing_affinity.runtime.leader import leader_report
from sharing_affinity.runtime.moves.owner import released_pods

_TOO_OLD: Final = frozenset({"", "0.1.0.dev0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"})
"""The operator versions that cannot be upgraded directly. The first releases reported no version."""


async def operator_version(client: Client, lease: str | None) -> AsyncIterator[CheckResult]:
    """Yield a finding if the installed operator is so old that it needs an intermediate release first."""
    if lease == "" or not (
        raw := await snapshot.get(client, LEASES.item(*await leadership.locate(client, lease)))
    ):
        return
    # A Lease outlasts its installation, and has no holder while the operator is stopped.
    leader = leader_report.decode(raw)
    if leader.version in _TOO_OLD and await leadership.is_installed(client):
        yield CheckResult(
            "version",
            WRONG,
            f"the operator has version {leader.version or '0.1.0'}, and an upgrade needs 0.8.0 or newer",
            "upgrade to 0.8.0 first, with the manual and the command line of that version",
        )


async def open_moves(client: Client) -> AsyncIterator[CheckResult]:
    """Yield a finding if a move is open. An operator without the right to move could not end it."""
    if names := sorted("/".join(pod.key) for pod in await released_pods(client)):
        found = f"the move of pod {some(names)} is open, and an operator with moves off cannot finish it"
        yield CheckResult("moves", WRONG, found, f"before you upgrade, run `{FINISH_MOVES}`")


async def size_limits(reader: ClusterReader) -> AsyncIterator[CheckResult]:
    """Yield findings for the pods and claims that exceed the size limits of this version."""
    objects = await reader.read(replace(kind, optional=True) for kind in (*FOR_LOCKS, CLASSES, TEMPLATES))
    engine, _ = load(objects, Options())
    if not engine.reports.affinity_pools():
        return
    for pod in await holder_pods.read_all(reader):
        engine.take("Pod", pod)
    for finding in sizes.exceeded(Snapshot(engine, objects)):
        yield replace(finding, code=sizes.CODE)
