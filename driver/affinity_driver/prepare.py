"""How a claim is prepared, from the kubelet's call to devices in containers.

1. Read the claim from the API server, and check that it is the one the kubelet means (`claims/resolve.py`).
2. Find its shares of our devices, with settings and affinity keys from its configs (same module).
3. Refuse it if a device is in use with other keys, or full (`state/compatibility.py`).
4. Write it to the checkpoint as Started.
5. Program its devices (`profiles/`).
6. Write its CDI file, then the checkpoint as Completed.
7. Return the CDI device names, which the kubelet passes to the container runtime.

Unprepare resets the devices that no other claim holds, and removes CDI file and checkpoint entry. It needs
no API server.

The driver can be killed at any point; the next call finishes the work. That works because the checkpoint
knows a claim before a device is programmed for it, and until its devices are reset.

Locks exclude other threads, and the other driver process during an upgrade. They are taken in this order:
the lock of the claim, for the whole operation; the lock of a device, while it is programmed or reset; the
lock of the checkpoint, only to read or change it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

import structlog

from sharing_affinity.api import Extractor

from .cdi import CdiDirectory, device_name
from .claims.resolve import Resolver, read_claim
from .claims.status_writer import StatusWriter
from .disk import Disk
from .errors import HardwareError, IncompatibleError, PrepareError
from .kube import KubeClient
from .kubeletplugin.service import ClaimRef, PreparedDevice
from .metrics import Metrics
from .profiles.base import Profile
from .state.checkpoint import CheckpointError, CheckpointFile
from .state.compatibility import check_compatible
from .state.locks import FileLocks, file_lock
from .state.prepared import NodeState, Phase, PreparedClaim

LOCK_FILE = "serialize.lock"


@dataclass(frozen=True, slots=True)
class ClaimPreparer:
    """Prepares and unprepares claims when the kubelet asks.

    ``extractors`` returns the published extractors, which the operator used for the allocation.
    """

    api: KubeClient
    resolver: Resolver
    devices: DeviceState
    extractors: Callable[[], Sequence[Extractor]]
    status: StatusWriter
    metrics: Metrics

    def prepare(self, ref: ClaimRef, seconds: float) -> Sequence[PreparedDevice]:
        """Prepare a claim; the answer to a repeated call is the same. Raises PrepareError.

        ``seconds`` is how long the kubelet still waits.
        """
        claim = read_claim(self.api, ref, seconds)  # step 1
        known = self.devices.snapshot().claims.get(ref.uid)
        wanted = self.resolver.resolve(claim, known, self.extractors)  # step 2
        try:
            prepared = self.devices.prepare(wanted)  # steps 3 to 7
        except PrepareError as error:
            if isinstance(error, IncompatibleError):
                self.metrics.rejected(error.key)
            self.status.refused(wanted, error)
            raise
        self._changed(ref)
        return prepared

    def unprepare(self, ref: ClaimRef) -> None:
        """Undo a prepare; an unknown claim is no error. Raises PrepareError."""
        self.devices.unprepare(ref.uid)
        self._changed(ref)

    def undo_stale(self, claim: PreparedClaim) -> None:
        """Undo a claim that the kubelet will not unprepare, unless it has changed. Raises PrepareError."""
        self.devices.unprepare(claim.uid, seen=claim)
        self._changed(ClaimRef(claim.namespace, claim.name, claim.uid))

    def _changed(self, ref: ClaimRef) -> None:
        self.metrics.prepared(self.devices.snapshot(), self.devices.recovered)
        self.status.changed(ref.namespace, ref.name, ref.uid)


@dataclass(eq=False)
class DeviceState:
    """The devices of this node and the claims that hold them: steps 3 to 7.

    ``directory`` holds checkpoint and lock file. ``recovered`` counts unreadable checkpoints.
    """

    directory: Path
    profile: Profile
    cdi: CdiDirectory
    boot_id: str
    disk: Disk

    def __post_init__(self) -> None:
        self._file = CheckpointFile(self.directory / "checkpoint.json", self.disk)
        self._lock_file = self.directory / LOCK_FILE
        self._claim_locks = FileLocks(self._lock_file, "claim")
        self._device_locks = FileLocks(self._lock_file, "device")
        self.recovered = 0
        self._log = structlog.get_logger("affinity_driver.state")

    def prepare(self, wanted: PreparedClaim) -> tuple[PreparedDevice, ...]:
        """Prepare a resolved claim. Raises PrepareError, and then leaves nothing behind."""
        with self._claim_locks.held(wanted.uid):
            claim = self._begin(wanted)  # steps 3 and 4
            try:
                for share in claim.shares:  # step 5
                    if not share.admin:
                        with self._device_locks.held(share.device):
                            self.profile.configure(share.device, share.keys)
                claim = self._complete(claim)  # step 6
            except Exception:
                if claim.phase is Phase.STARTED:  # a completed claim may have running containers
                    self._roll_back(claim)
                raise
            return self._answer(claim)

    def unprepare(self, uid: str, seen: PreparedClaim | None = None) -> bool:
        """Undo a claim; False if it is unknown. Raises PrepareError.

        With ``seen``, a claim that has changed since is left alone.
        """
        with self._claim_locks.held(uid):
            claim = self.snapshot().claims.get(uid)
            if seen is not None and claim != seen:
                return False
            if claim is None:
                return self.cdi.remove(uid)
            self._undo(claim)
            return True

    def start(self) -> NodeState:
        """Repair CDI files and reset unused devices, before serving. Returns the prepared claims."""
        with file_lock(self._lock_file):
            self.disk.sweep_temporaries(self.directory)
            self.cdi.sweep_temporaries()
            state = self._load()
            self._repair_cdi_files(state, contents=True)
        for device in self.profile.devices():
            lock = self._device_locks.take(device.name)
            if lock is None:
                continue  # the other driver process is working on this device
            try:
                if not self._in_use(device.name):
                    self._release(device.name)
            finally:
                os.close(lock)
        return state

    def snapshot(self) -> NodeState:
        with file_lock(self._lock_file):
            return self._load()

    def _begin(self, wanted: PreparedClaim) -> PreparedClaim:
        with file_lock(self._lock_file):
            state = self._load()
            self._repair_cdi_files(state, contents=False)
            stored = state.claims.get(wanted.uid)
            if stored is None or stored.results == wanted.results:
                return self._admit(state, wanted)
        self._log.info("claim was allocated again; undoing its previous allocation", claim=str(stored))
        self._undo(stored)
        with file_lock(self._lock_file):
            return self._admit(self._load(), wanted)

    def _admit(self, state: NodeState, wanted: PreparedClaim) -> PreparedClaim:
        """Return the claim if it is prepared, else check it and store it as Started."""
        stored = state.claims.get(wanted.uid)
        if stored is not None and stored.phase is Phase.COMPLETED:
            return stored
        capacities = {
            device.name: {name: str(value["value"]) for name, value in device.capacity.items()}
            for device in self.profile.devices()
        }
        try:
            check_compatible(state, wanted, capacities, self.cdi.driver)
        except IncompatibleError as error:
            holders = [str(state.claims[uid]) for uid in error.holders if uid in state.claims]
            self._log.warning("claim refused", claim=str(wanted), reason=str(error), holders=holders)
            if stored is not None:  # interrupted by a crash, and another claim has taken the device since
                self._file.save(state.without(wanted.uid))
            raise
        claim = replace(wanted, phase=Phase.STARTED)
        self._file.save(state.with_claim(claim))
        return claim

    def _complete(self, claim: PreparedClaim) -> PreparedClaim:
        with file_lock(self._lock_file):
            state = self._load()
            done = replace(claim, phase=Phase.COMPLETED)
            self.cdi.ensure(done, self._environment(done))
            if state.claims.get(claim.uid) != done:
                self._file.save(state.with_claim(done))
            return done

    def _answer(self, claim: PreparedClaim) -> tuple[PreparedDevice, ...]:
        return tuple(
            PreparedDevice(
                request=share.request.partition("/")[0],
                pool=share.pool,
                device=share.device,
                share_id=share.share_id,
                cdi_id=self.cdi.device_id(claim.uid, share),
            )
            for share in claim.shares
        )

    def _roll_back(self, claim: PreparedClaim) -> None:
        """Undo a failed prepare. The next call undoes what cannot be undone now."""
        try:
            self._undo(claim)
        except Exception:
            self._log.exception("cannot roll back", claim=str(claim))

    def _undo(self, claim: PreparedClaim) -> None:
        """Reset devices without another holder, and forget the claim.

        All its devices stay locked meanwhile: if two claims leave a device at once, the second resets it.
        """
        devices = sorted({share.device for share in claim.shares if not share.admin})
        with ExitStack() as locks:
            for device in devices:
                locks.enter_context(self._device_locks.held(device))
            for device in devices:
                if not self._in_use(device, besides=claim.uid):
                    self._release(device)
            with file_lock(self._lock_file):
                self.cdi.remove(claim.uid)
                self._file.save(self._load().without(claim.uid))

    def _in_use(self, device: str, besides: str | None = None) -> bool:
        return bool(self.snapshot().holders(device, besides))

    def _release(self, device: str) -> None:
        try:
            self.profile.release(device)
        except HardwareError as error:
            # A broken device must not keep its pod from terminating. The next prepare reports the error.
            self._log.error("cannot reset device", device=device, error=str(error))

    def _load(self) -> NodeState:
        """The checkpoint of this boot, recovered from CDI files if it is unreadable or missing."""
        try:
            stored = self._file.load()
        except CheckpointError as error:
            target = self._file.quarantine()
            self.recovered += 1
            stored = None
            self._log.error("checkpoint unreadable, renamed", file=str(target), error=str(error))
        if stored is None:
            state = NodeState(self.boot_id, self.cdi.recover())
            if state.claims:
                claims = [str(claim) for claim in state.claims.values()]
                self._log.warning("recovered prepared claims from CDI files", claims=claims)
        else:
            state = stored.after_reboot(self.boot_id)
        if state != stored:
            self._file.save(state)
        return state

    def _repair_cdi_files(self, state: NodeState, contents: bool) -> None:
        """Write missing CDI files and remove unknown ones; with ``contents`` also check the others."""
        files = self.cdi.claims()
        for uid in files - state.claims.keys():
            self._log.info("removing the CDI file of an unknown claim", uid=uid)
            self.cdi.remove(uid)
        for uid, claim in state.claims.items():
            if claim.phase is Phase.COMPLETED and (contents or uid not in files):
                self.cdi.ensure(claim, self._environment(claim))

    def _environment(self, claim: PreparedClaim) -> dict[str, Mapping[str, str]]:
        """The variables of each CDI device. Shares of one dedicated device have one, made for its holder."""
        shares = {device_name(claim.uid, share): share for share in reversed(claim.holders_first)}
        return {name: self.profile.environment(share) for name, share in shares.items()}
