"""Prepared claims and their shares of devices; pure.

The affinity lock of a device is not stored: it follows from the keys of the shares that hold the device. A
share with admin access holds nothing.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import override

from affinity_driver.json_types import JsonObject


class Phase(StrEnum):
    """How far a claim is prepared. It holds its devices in both phases."""

    STARTED = "Started"
    """The devices may be half programmed. After a crash they are programmed again or reset."""
    COMPLETED = "Completed"
    """The devices are programmed and the CDI file exists."""


@dataclass(frozen=True, slots=True)
class Share:
    """One allocation result, with the affinity keys and settings from the claim's configs."""

    request: str
    pool: str
    device: str
    share_id: str | None
    keys: Mapping[str, str]
    settings: JsonObject
    consumed: Mapping[str, str] = field(default_factory=dict)
    admin: bool = False
    default_keys: Mapping[str, str] = field(default_factory=dict)
    """Private: the optional keys that have their default. A profile gets them as a part of ``keys``.

    They are stored apart, because a driver version without these keys refuses every claim that lacks one of
    the ``keys`` of a holder.
    """

    @property
    def all_keys(self) -> dict[str, str]:
        return {**self.keys, **self.default_keys}

    @property
    def lock(self) -> Mapping[str, str]:
        """The keys as the operator's lock names them: defaults only if there is nothing else."""
        return self.keys or self.default_keys

    @property
    def result(self) -> tuple[str, str, str, str | None]:
        """The allocation result, without what follows from configs."""
        return (self.request, self.pool, self.device, self.share_id)


@dataclass(frozen=True, slots=True)
class PreparedClaim:
    uid: str
    namespace: str
    name: str
    phase: Phase
    shares: tuple[Share, ...]

    @override
    def __str__(self) -> str:
        return f"{self.namespace}/{self.name} ({self.uid})"

    @property
    def results(self) -> set[tuple[str, str, str, str | None]]:
        """The allocation it was prepared for; a claim can be deallocated and allocated again."""
        return {share.result for share in self.shares}

    @property
    def holders_first(self) -> tuple[Share, ...]:
        """The shares, those with admin access last."""
        return tuple(sorted(self.shares, key=lambda share: share.admin))


@dataclass(frozen=True, slots=True)
class NodeState:
    """All claims on this node by UID, and the boot ID under which they were prepared."""

    boot_id: str
    claims: Mapping[str, PreparedClaim] = field(default_factory=dict)

    def with_claim(self, claim: PreparedClaim) -> NodeState:
        return replace(self, claims={**self.claims, claim.uid: claim})

    def without(self, uid: str) -> NodeState:
        return replace(self, claims={key: value for key, value in self.claims.items() if key != uid})

    def holders(self, device: str, besides: str | None = None) -> list[tuple[PreparedClaim, Share]]:
        """The shares that hold ``device``, except those of claim ``besides``."""
        return [
            (claim, share)
            for uid, claim in self.claims.items()
            if uid != besides
            for share in claim.shares
            if share.device == device and not share.admin
        ]

    def after_reboot(self, boot_id: str) -> NodeState:
        """After a reboot all claims keep their devices, but must be prepared again."""
        if boot_id == self.boot_id:
            return self
        claims = {uid: replace(claim, phase=Phase.STARTED) for uid, claim in self.claims.items()}
        return NodeState(boot_id, claims)
