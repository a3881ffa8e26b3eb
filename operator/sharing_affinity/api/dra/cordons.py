"""The cordon of a device: a DeviceTaintRule that keeps new claims off it.

Its key is not that of the fence, so the operator respects it like any other taint. Its effect is never
NoExecute, because Kubernetes would then delete pods without regard to their PodDisruptionBudgets.
"""

from hashlib import sha256
from typing import Any, Final, NamedTuple, override

from sharing_affinity.api import names
from sharing_affinity.api.dra.taints import Taint, TaintRule

CORDON: Final = Taint(f"{names.GROUP}/cordoned", "", "NoSchedule")


class DeviceName(NamedTuple):
    """The identity of a device. As text it is ``POOL/DEVICE``."""

    driver: str
    pool: str
    device: str

    @override
    def __str__(self) -> str:
        return f"{self.pool}/{self.device}"


def cordoned_device(rule: TaintRule) -> DeviceName | None:
    """Return the device of a rule that is a cordon, whatever the name of the rule."""
    device = DeviceName(rule.driver, rule.pool, rule.device)
    taints = rule.taint is not None and (rule.taint.key, rule.taint.effect) == (CORDON.key, CORDON.effect)
    return device if taints and all(device) and not rule.unsupported else None


def cordon_of(device: DeviceName, api_version: str) -> dict[str, Any]:
    """Return the rule for a device. Its name has a hash, because pool names can be long and have slashes."""
    digest = sha256("/".join(device).encode()).hexdigest()[:10]
    return {
        "apiVersion": api_version,
        "kind": "DeviceTaintRule",
        "metadata": {
            "name": f"cordon-{device.device}-{digest}",
            "labels": {"app.kubernetes.io/part-of": "sharing-affinity"},
        },
        "spec": {"deviceSelector": device._asdict(), "taint": {"key": CORDON.key, "effect": CORDON.effect}},
    }
