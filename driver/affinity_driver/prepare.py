"""How a claim is prepared, from the kubelet's call to devices in containers.

1. Read the claim from the API server, and check that it is the one the kubelet means (`claims/resolve.py`).
2. Find its shares of our devices, with settings and affinity keys from its configs (same module).
3. Refuse it if a device is in use with other keys, or full (`state/compatibility.py`).
4. Write it to the checkpoint as Started.
5. Program its devices, then set up its shares (`profiles/`).
6. Write its CDI file, then the checkpoint as Completed.
7. Return the CDI device names, which the kubelet passes to the container runtime.

Unprepare removes the shares, resets the devices that no other claim holds, and removes CDI file and
checkpoint entry. It needs no API server.

The driver can be killed at any point; the next call finishes the work. That works because the checkpoint
knows a claim before a device is programmed for it, and until its devices are reset. The device nodes and
mounts of a share are not stored: the profile is asked again whenever a CDI file is written.

Locks exclude other threads, and the other driver process during an upgrade. They are taken in this order:
the lock of the claim, for the whole operation; the lock of a device, while it or a share is changed; the
lock of the checkpoint, only to read or change it.

A share that cannot be removed keeps its claim prepared, and its pod terminating. Forgetting it would leave it
on the device for the next tenant.
"""

import os
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

import structlog

from sharing_affinity.api import Extractor

from .cdi import CdiDirectory, Files, named_shares
from .claims.resolve import Resolver, read_claim
from .claims.status_writer import StatusWriter
from .disk import Disk
from .errors import IncompatibleError, PrepareError
from .keys import KeyReader, in_force
from .kube import KubeClient
from .kubeletplugin.service import ClaimRef, PreparedDevice
from .metrics import Metrics
from .profiles.base import Profile
from .profiles.checked import CheckedProfile
from .state.checkpoint import CheckpointError, CheckpointFile
from .state.compatibility import check_compatible
from .state.locks import FileLocks, file_lock
from .state.prepared import NodeState, Phase, PreparedClaim, Share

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
    on_change: Callable[[], None] = lambda: None

    def prepare(self, ref: ClaimRef, seconds: float) -> Sequence[PreparedDevice]:
        """Prepare a claim; the answer to a repeated call is the same. Raises PrepareError.

        ``seconds`` is how long the kubelet still waits.
        """
        claim = read_claim(self.api, ref, seconds)  # step 1
        known = self.devices.snapshot().claims.get(ref.uid)
        published = cache(self.extractors)
        wanted = self.resolver.resolve(claim, known, published)  # step 2
        try:
            prepared = self.devices.prepare(wanted, () if wanted is known else published())  # steps 3 to 7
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
        self.on_change()


@dataclass(eq=False)
class DeviceState:
    """The devices of this node and the claims that hold them: steps 3 to 7.

    ``directory`` holds checkpoint and lock file. ``recovered`` counts unreadable checkpoints.
    """

    directory: Path
    profile: Profile | CheckedProfile
    cdi: CdiDirectory
    boot_id: str
    disk: Disk

    def __post_init__(self) -> None:
        self._profile = CheckedProfile.of(self.profile)
        self._file = CheckpointFile(self.directory / "checkpoint.json", self.disk)
        self._lock_file = self.directory / LOCK_FILE
        self._claim_locks = FileLocks(self._lock_file, "claim")
        self._device_locks = FileLocks(self._lock_file, "device")
        self._keys = KeyReader()
        self.recovered = 0
        self._log = structlog.get_logger("affinity_driver.state")

    def prepare(
        self, wanted: PreparedClaim, published: Sequence[Extractor] = ()
    ) -> tuple[PreparedDevice, ...]:
        """Prepare a claim that was resolved with the ``published`` extractors.

        Raises PrepareError, and then leaves nothing behind.
        """
        with self._claim_locks.held(wanted.uid):
            self._repair_cdi_files(contents=False)
            claim = self._begin(wanted, published)  # steps 3 and 4
            try:
                for share in claim.shares:  # step 5
                    if not share.admin:
                        with self._device_locks.held(share.device):
                            self._profile.configure(share.device, self._profile.shown(share).keys)
                files = {}
                for name, share in self._shares(claim).items():
                    with self._device_locks.held(share.device):
                        files[name] = self._profile.prepare_share(share, name)
                claim = self._complete(claim, files)  # step 6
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
            state = self._storing_defaults(self._load())
        self._repair_cdi_files(contents=True)
        for device in self._profile.devices():
            lock = self._device_locks.take(device.name)
            if lock is None:
                continue  # the other driver process is working on this device
            try:
                if not self._in_use(device.name):
                    with suppress(PrepareError):  # the other devices work
                        self._profile.release(device.name)
            finally:
                os.close(lock)
        return state

    def snapshot(self) -> NodeState:
        with file_lock(self._lock_file):
            return self._load()

    def _begin(self, wanted: PreparedClaim, published: Sequence[Extractor]) -> PreparedClaim:
        stored = None
        try:
            with file_lock(self._lock_file):
                state = self._load()
                stored = state.claims.get(wanted.uid)
                if stored is None or stored.results == wanted.results:
                    return self._admit(state, wanted, published)
        except IncompatibleError:
            if stored is not None:  # interrupted by a crash or a reboot, and it does not fit any more
                self._roll_back(stored)
            raise
        self._log.info("claim was allocated again; undoing its previous allocation", claim=str(stored))
        self._undo(stored)
        with file_lock(self._lock_file):
            return self._admit(self._load(), wanted, published)

    def _admit(
        self, state: NodeState, wanted: PreparedClaim, published: Sequence[Extractor]
    ) -> PreparedClaim:
        """Return the claim if it is prepared, else check it and store it as Started."""
        stored = state.claims.get(wanted.uid)
        if stored is not None and stored.phase is Phase.COMPLETED:
            return stored
        capacities = {
            device.name: {name: str(value["value"]) for name, value in device.capacity.items()}
            for device in self._profile.devices()
        }
        try:
            check_compatible(self._with_all_keys(state, published), wanted, capacities, self.cdi.driver)
        except IncompatibleError as error:
            holders = [str(state.claims[uid]) for uid in error.holders if uid in state.claims]
            self._log.warning("claim refused", claim=str(wanted), reason=str(error), holders=holders)
            raise
        claim = replace(wanted, phase=Phase.STARTED)
        self._file.save(state.with_claim(claim))
        return claim

    def _storing_defaults(self, state: NodeState) -> NodeState:
        """Store the defaults that older claims get in this version. A later version may have other ones."""
        extractors, claims = self._profile.extractors(), {}
        for uid, claim in state.claims.items():
            shares = (
                replace(one, default_keys=self._keys.completed(one, extractors).default_keys)
                for one in claim.shares
            )
            claims[uid] = replace(claim, shares=tuple(shares))
        if claims != state.claims:
            self._file.save(state := replace(state, claims=claims))
        return state

    def with_old_defaults(self, published: Sequence[Extractor]) -> set[str]:
        """Find the devices with a claim that relies on a default which has changed since."""
        extractors, found = in_force(published, self._profile.extractors()), set()
        for share in (*claim.shares for claim in self.snapshot().claims.values()):
            if not share.default_keys:
                continue
            today = self._keys.completed(replace(share, default_keys={}), extractors).all_keys
            if any(today.get(name, value) != value for name, value in share.default_keys.items()):
                found.add(share.device)
        return found

    def _with_all_keys(self, state: NodeState, published: Sequence[Extractor]) -> NodeState:
        """Give older claims today's keys. Only defaults are stored, so a rollback finds its own keys."""
        extractors = in_force(published, self._profile.extractors())
        claims = {
            uid: replace(claim, shares=tuple(self._keys.completed(one, extractors) for one in claim.shares))
            for uid, claim in state.claims.items()
        }
        return replace(state, claims=claims)

    def _complete(self, claim: PreparedClaim, files: Files) -> PreparedClaim:
        with file_lock(self._lock_file):
            state = self._load()
            done = replace(claim, phase=Phase.COMPLETED)
            environment = {
                name: self._profile.environment(share, required=not files.get(name))
                for name, share in named_shares(claim).items()
            }
            self.cdi.ensure(done, environment, files)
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
        """Remove the shares, reset devices without another holder, and forget the claim.

        All its devices stay locked meanwhile: if two claims leave a device at once, the second resets it.
        """
        self._remove_shares(claim)
        devices = sorted({share.device for share in claim.shares if not share.admin})
        with ExitStack() as locks:
            for device in devices:
                locks.enter_context(self._device_locks.held(device))
            for device in devices:
                if not self._in_use(device, besides=claim.uid):
                    self._profile.release(device)
            with file_lock(self._lock_file):
                self.cdi.remove(claim.uid)
                self._file.save(self._load().without(claim.uid))

    def _shares(self, claim: PreparedClaim) -> dict[str, Share]:
        """The shares that the profile sets up, by name."""
        return named_shares(claim) if self._profile.sets_up_shares else {}

    def _remove_shares(self, claim: PreparedClaim) -> None:
        """Remove all shares that can be removed, then raise the first error."""
        shares = self._shares(claim)
        if shares and claim.phase is Phase.COMPLETED:
            with file_lock(self._lock_file):  # or the next process would set them up again
                self._file.save(self._load().with_claim(replace(claim, phase=Phase.STARTED)))
        errors = []
        for name, share in reversed(shares.items()):
            try:
                with self._device_locks.held(share.device):
                    self._profile.unprepare_share(share, name)
            except PrepareError as error:
                errors.append(error)
        if errors:
            raise errors[0]

    def _in_use(self, device: str, besides: str | None = None) -> bool:
        return bool(self.snapshot().holders(device, besides))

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

    def _repair_cdi_files(self, contents: bool) -> None:
        """Write missing CDI files and remove unknown ones; with ``contents`` also check the others."""
        with file_lock(self._lock_file):
            state, written = self._load(), self.cdi.claims()
            for uid in written - state.claims.keys():
                self._log.info("removing the CDI file of an unknown claim", uid=uid)
                self.cdi.remove(uid)
        for uid, claim in state.claims.items():
            if claim.phase is Phase.COMPLETED and (contents or uid not in written):
                try:
                    self._restore(claim)
                except PrepareError as error:
                    self._log.error("cannot repair CDI file", claim=str(claim), error=str(error))

    def _restore(self, claim: PreparedClaim) -> None:
        """Set up the shares of a completed claim again, and write its CDI file. Waits for no other work."""
        shares = self._shares(claim)
        devices = {(self._device_locks, share.device) for share in shares.values()}
        with ExitStack() as held:
            for locks, key in ((self._claim_locks, claim.uid), *devices):
                if (lock := locks.take(key)) is None:
                    return
                held.callback(os.close, lock)
            if self.snapshot().claims.get(claim.uid) == claim:
                files = {name: self._profile.prepare_share(share, name) for name, share in shares.items()}
                self._complete(claim, files)
