"""Writes ``status.devices`` of claims, in a thread of its own.

Prepare and unprepare only note which claims have changed. The thread compares the checkpoint with the claim's
status and writes the difference. A write that fails is retried, and never fails a pod.

It uses server-side apply without force, so entries of other drivers and fields that others have set stay as
they are.
"""

import re
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import override

import structlog

from affinity_driver.errors import PrepareError
from affinity_driver.events import DriverEvents
from affinity_driver.json_types import JsonObject
from affinity_driver.kube import ApiError, KubeClient
from affinity_driver.metrics import Metrics
from affinity_driver.profiles.checked import CheckedProfile
from affinity_driver.state.prepared import NodeState, Phase, PreparedClaim
from sharing_affinity.api.parsing.reader import format_time

from .resolve import claim_path
from .status import REFUSALS, identity, prepared_entries, refused_entries, timed

SETTLE = 0.1
"""Seconds between a note and its write, to combine changes that come together."""
MAX_BACKOFF = 120.0


@dataclass(frozen=True, slots=True)
class _Note:
    """A claim whose status may be out of date. ``at`` is when to look at it, in monotonic seconds."""

    namespace: str
    name: str
    at: float
    refused: tuple[PreparedClaim, PrepareError] | None = None
    failures: int = 0

    @override
    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


@dataclass(eq=False)
class StatusWriter:
    """Writes the status of claims on devices of ``pool``; ``state`` returns the prepared claims."""

    api: KubeClient
    driver: str
    pool: str
    profile: CheckedProfile
    state: Callable[[], NodeState]
    metrics: Metrics
    events: DriverEvents

    def __post_init__(self) -> None:
        self._notes: dict[str, _Note] = {}
        self._noted = threading.Condition()
        self._stopping = False
        self._throttled_until = 0.0
        self._thread = threading.Thread(target=self._run, name="status", daemon=True)
        self._log = structlog.get_logger("affinity_driver.status")

    def start(self, state: NodeState) -> None:
        """Start writing, first the status of all prepared claims."""
        for claim in state.claims.values():
            self.changed(claim.namespace, claim.name, claim.uid)
        self._thread.start()

    def stop(self, seconds: float) -> None:
        """Write what has not been tried yet, for at most this long, and stop."""
        with self._noted:
            self._stopping = True
            self._noted.notify_all()
        if self._thread.ident is not None:
            self._thread.join(seconds)

    def changed(self, namespace: str, name: str, uid: str) -> None:
        self._note(uid, _Note(namespace, name, time.monotonic() + SETTLE))

    def refused(self, claim: PreparedClaim, error: PrepareError) -> None:
        if type(error) in REFUSALS:
            note = _Note(claim.namespace, claim.name, time.monotonic() + SETTLE, (claim, error))
            self._note(claim.uid, note)

    def _note(self, uid: str, note: _Note) -> None:
        with self._noted:
            self._notes[uid] = note
            self._noted.notify_all()

    def _run(self) -> None:
        while (due := self._next()) is not None:
            uid, note = due
            try:
                outcome = self._write(uid, note)
            except ApiError as error:
                outcome = "retried"
                self._retry(uid, note, error)
            except Exception:
                outcome = "dropped"
                with suppress(Exception):  # the log's output may be what failed
                    self._log.exception("cannot write status", claim=str(note))
            self.metrics.status(outcome, len(self._notes))

    def _next(self) -> tuple[str, _Note] | None:
        """Wait for the next claim and take its note; None to stop."""
        with self._noted:
            while True:
                if self._stopping:
                    self._notes = {uid: note for uid, note in self._notes.items() if not note.failures}
                    if not self._notes:
                        return None
                now = time.monotonic()
                uid = min(self._notes, key=lambda uid: self._notes[uid].at, default=None)
                if uid is None:
                    self._noted.wait()
                    continue
                due = max(self._notes[uid].at, self._throttled_until)
                if self._stopping or due <= now:
                    return uid, self._notes.pop(uid)
                self._noted.wait(due - now)

    def _retry(self, uid: str, note: _Note, error: ApiError) -> None:
        pause = min(MAX_BACKOFF, 2.0 ** min(note.failures, 10))
        again = replace(note, at=time.monotonic() + pause, failures=note.failures + 1)
        with self._noted:
            self._notes.setdefault(uid, again)  # a newer note wins
            self._throttled_until = time.monotonic() + error.retry_after
        self._log.warning("status not written, will retry", claim=str(note), error=str(error), seconds=pause)
        # The API server refuses status.devices with 403 or, for resourceclaims/driver, with 422.
        if error.code == 403 or (error.code == 422 and "resourceclaims/driver" in error.message):
            self.events.warn(
                "StatusForbidden",
                f"driver {self.driver} may not write status.devices of claims. It needs patch on "
                f"resourceclaims/status, associated-node:patch on resourceclaims/driver for {self.driver} "
                f"(see the ClusterRole in the manifests), and a token bound to this node: {error.message}",
            )
        elif error.code in (400, 422, 500) and re.search(r"\]\.(data|networkData)\b", error.message):
            self.events.warn(
                "ProfileFailed", f"the API server refuses what report() of {self.driver} returned"
            )

    def _write(self, uid: str, note: _Note) -> str:
        """Update the status of one claim if needed; returns the outcome for metrics. Raises ApiError."""
        path = claim_path(note.namespace, note.name)
        try:
            claim = self.api.get(path)
        except ApiError as error:
            if error.code == 404:
                return "unchanged"
            raise
        status = claim.get("status") or {}
        allocation = status.get("allocation")
        entries = self._entries(uid, note)
        if claim["metadata"]["uid"] != uid or not allocation or entries is None:
            return "unchanged"  # after a deallocation the API server removes the entries
        allocated = {identity(result) for result in allocation["devices"].get("results") or ()}
        ours = (self.driver, self.pool)  # the claim may be allocated on another node by now
        existing = [e for e in status.get("devices") or () if (e["driver"], e["pool"]) == ours]
        entries = timed([e for e in entries if identity(e) in allocated], existing, format_time(time.time()))
        if {identity(e): e for e in entries} == {identity(e): e for e in existing}:
            return "unchanged"
        if note.refused is not None and entries:
            refusal = note.refused[1]
            self.events.warn_claim(claim, f"Prepare{REFUSALS[type(refusal)]}", str(refusal))
        body: JsonObject = {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceClaim",
            "metadata": {"name": note.name, "uid": uid},
            "status": {"devices": entries},
        }
        try:
            self.api.apply_status(path, body, self.driver, force=False)
        except ApiError as error:
            return self._permanent_outcome(claim, error)
        return "written"

    def _entries(self, uid: str, note: _Note) -> list[JsonObject] | None:
        """The correct entries; None during a prepare, which notes its end."""
        stored = self.state().claims.get(uid)
        if stored is not None:
            done = stored.phase is Phase.COMPLETED
            return prepared_entries(self.driver, stored, self.profile.report) if done else None
        return refused_entries(self.driver, *note.refused) if note.refused is not None else []

    def _permanent_outcome(self, claim: JsonObject, error: ApiError) -> str:
        """Report an error that a retry cannot solve. Raises the others again."""
        if error.code == 404:
            return "unchanged"
        if error.code == 409 and "conflict with" in error.message:
            self.events.warn_claim(
                claim,
                "StatusContested",
                f"driver {self.driver} does not overwrite fields in status.devices that others have set: "
                f"{error.message}. To let the driver set them, remove them with "
                "'kubectl edit --subresource=status' and restart the driver",
            )
            return "conflict"
        if error.code == 422 and "status.allocation" in error.message:
            self.events.warn_claim(
                claim,
                "StatusUnpatchable",
                f"driver {self.driver} cannot write status.devices: the API server refuses to patch a "
                "claim whose opaque parameters are not formatted as Go writes JSON. Claims made with kubectl "
                "or allocated by sharing-affinity are",
            )
            return "unpatchable"
        refused = re.findall(r'resourceclaims\.resource\.k8s\.io "([^"]+)" is forbidden', error.message)
        if error.code == 422 and refused and self.driver not in refused:
            self.events.warn_claim(
                claim,
                "StatusUnpatchable",
                f"driver {self.driver} cannot write status.devices: a patch would change the data of driver "
                f"{refused[0]}, which is not formatted as Go writes JSON with sorted keys",
            )
            return "unpatchable"
        raise error
