"""Views of device taints, tolerations and DeviceTaintRules, and the rule that fences a driver."""

import sys
from dataclasses import dataclass, replace
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader


@dataclass(frozen=True, slots=True)
class Toleration:
    """A device toleration. Empty ``effect`` matches all effects; empty ``key`` with Exists matches all
    keys."""

    key: str
    operator: str
    value: str
    effect: str
    seconds: int | None = None

    def tolerates(self, taint: Taint) -> bool:
        if self.key and self.key != taint.key:
            return False
        if self.effect and self.effect != taint.effect:
            return False
        if self.operator == "Exists":
            return True
        return self.operator in ("", "Equal") and self.value == taint.value and bool(self.key)

    def as_json(self) -> dict[str, Any]:
        fields = {"key": self.key, "operator": self.operator, "value": self.value, "effect": self.effect}
        result: dict[str, Any] = {name: value for name, value in fields.items() if value}
        if self.seconds is not None:
            result["tolerationSeconds"] = self.seconds
        return result


@dataclass(frozen=True, slots=True)
class Taint:
    """A device taint. ``added`` is its timeAdded in seconds, or ``None``."""

    key: str
    value: str
    effect: str
    added: float | None = None

    @property
    def is_fence(self) -> bool:
        return self.key == names.FENCE_KEY and self.effect == names.FENCE_EFFECT

    @property
    def blocks_operator(self) -> bool:
        """Whether the taint blocks the operator too, which ignores only its own."""
        return self.blocks and not self.is_fence

    @property
    def blocks(self) -> bool:
        """Whether the taint prevents allocation. The effect None and unknown effects do not."""
        return self.effect in ("NoSchedule", "NoExecute")


FENCE: Final = Taint(names.FENCE_KEY, "", names.FENCE_EFFECT)
"""The taint of devices that the operator allocates."""


@dataclass(frozen=True, slots=True)
class TaintRule:
    """A DeviceTaintRule. Empty ``driver``, ``pool`` or ``device`` selects all. ``stable``: of version v1.

    ``taint`` is ``None`` if the rule taints no device."""

    meta: ObjectMeta
    driver: str
    pool: str
    device: str
    taint: Taint | None
    unsupported: tuple[str, ...] = ()
    stable: bool = True

    def selects(self, driver: str, pool: str, device: str) -> bool:
        return (
            (not self.driver or self.driver == driver)
            and (not self.pool or self.pool == pool)
            and (not self.device or self.device == device)
        )

    def fences(self, driver: str, pool: str, device: str) -> bool:
        """Whether the rule certainly taints a device. With unknown fields, a rule may select fewer
        devices."""
        fence = self.taint is not None and self.taint.is_fence
        return fence and not self.unsupported and self.selects(driver, pool, device)


def read_toleration(reader: Reader, unsupported: list[str]) -> Toleration:
    unsupported.extend(reader.unknown("key", "operator", "value", "effect", "tolerationSeconds"))
    seconds = reader.integer("tolerationSeconds") if reader.has("tolerationSeconds") else None
    return Toleration(
        reader.text("key"), reader.text("operator"), reader.text("value"), reader.text("effect"), seconds
    )


def read_taint(reader: Reader) -> Taint:
    return Taint(
        sys.intern(reader.text("key")),
        sys.intern(reader.text("value")),
        sys.intern(reader.text("effect")),
        reader.time("timeAdded"),
    )


def parse_taint_rule(raw: object) -> TaintRule:
    """A DeviceTaintRule of any version. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "DeviceTaintRule")
    spec = root.obj("spec")
    selector = spec.obj("deviceSelector")
    taint = spec.maybe("taint")
    unsupported = [
        *spec.unknown("deviceSelector", "taint"),
        *selector.unknown("driver", "pool", "device", "all"),
    ]
    if not spec.has("deviceSelector") and not unsupported:
        taint = None  # an empty selector selects every device, a missing one none
    if taint is not None:
        unsupported.extend(taint.unknown("key", "value", "effect", "timeAdded"))
    return TaintRule(
        meta=read_meta(root),
        driver=selector.text("driver"),
        pool=selector.text("pool"),
        device=selector.text("device"),
        taint=_rule_taint(taint, root.obj("metadata")) if taint is not None else None,
        unsupported=tuple(unsupported),
        stable=root.text("apiVersion") in ("", names.RESOURCE_API_VERSION),
    )


def _rule_taint(reader: Reader, metadata: Reader) -> Taint:
    """A restored rule has the timeAdded of its backup, but has tainted devices only since its creation."""
    taint, created = read_taint(reader), metadata.time("creationTimestamp")
    if taint.added is None or created is None:
        return taint
    return replace(taint, added=max(taint.added, created))


def is_fence_rule(rule: TaintRule) -> bool:
    """Whether this is the operator's rule for a driver, and fences all its devices."""
    return rule.meta.name == names.fence_rule(rule.driver) and rule.fences(rule.driver, "", "")


def fence_of(driver: str, uid: str) -> dict[str, Any]:
    """The DeviceTaintRule that fences all devices of a driver. It goes with the SharingAffinityDriver of this
    UID."""
    owner = {"apiVersion": names.API_VERSION, "kind": names.DRIVER_KIND, "name": driver, "uid": uid}
    return {
        "apiVersion": names.RESOURCE_API_VERSION,
        "kind": "DeviceTaintRule",
        "metadata": {
            "name": names.fence_rule(driver),
            "labels": {"app.kubernetes.io/part-of": "sharing-affinity"},
            "ownerReferences": [owner],
        },
        "spec": {
            "deviceSelector": {"driver": driver},
            "taint": {"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT},
        },
    }
