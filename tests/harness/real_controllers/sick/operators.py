"""Keeps a leader and a standby running, so that a history can have failovers."""

import asyncio
from pathlib import Path

from e2e.cluster import Cluster
from harness.control_plane.operator import MERGE, SYSTEM, Process, eventually
from harness.real_controllers.operator import Operator
from harness.real_controllers.sick.moments import SAFE_WAIT

_LEASE = f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases/sharing-affinity-operator"
_ELECTED = ("--leader-elect", "--lease-duration=120", "--renew-deadline=100", "--retry-period=0.5")
"""A busy machine does not lose this Lease."""


class Operators(Operator):
    """After `stopped`, the standby leads."""

    def __init__(
        self, cluster: Cluster, kubeconfig: Path, flags: tuple[str, ...], schedulers: list[str]
    ) -> None:
        names = ",".join(["default-scheduler", *schedulers])
        super().__init__(
            cluster, kubeconfig, (*flags, *_ELECTED, f"--cool-down={SAFE_WAIT}", f"--scheduler-names={names}")
        )
        self._standby: Process | None = None

    def __exit__(self, *_: object) -> None:
        self._end_standby()
        super().__exit__()

    async def lose_standby(self) -> None:
        """Let the next leader be a new process, which has seen nothing of the past."""
        async with self._lock:
            await asyncio.to_thread(self._end_standby)

    def _end_standby(self) -> None:
        if self._standby:
            self._end_process(self._standby, kill=True)
            self._standby = None

    def _spawn(self) -> Process:
        standby, self._standby = self._standby, None
        return standby or super()._spawn()

    def _start(self) -> None:
        super()._start()
        standby = self._standby = super()._spawn()
        eventually("the standby to be ready", lambda: standby.get("/readyz")[0] == 200, process=standby)

    def _end(self, kill: bool) -> None:
        super()._end(kill)
        # A killed leader keeps its Lease. It writes no more, so the histories need not wait for the expiry.
        if self._cluster.request("GET", _LEASE)["spec"].get("holderIdentity") == self._process.identity:
            self._cluster.request("PATCH", _LEASE, {"spec": {"holderIdentity": ""}}, content_type=MERGE)
