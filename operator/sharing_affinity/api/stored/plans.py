"""The plan of a pod that waits for devices, as its condition ``sharingaffinity.dev/Preemption`` stores it.

The condition's time is the start of the plan, and its message is JSON::

    {"version":1,"node":"a","devices":[["DRIVER","POOL","DEVICE"]],"victims":["UID"],"evicted":false}

Victims are named by UID alone, because they may be in other namespaces. ``evicted``: an earlier plan has
evicted pods for this one, and no evictions are under way. A condition without devices says only that.

A plan that repacks also has ``"replicas":{"UID":3}``: the controllers of its victims, each with the number of
its pods. A version without repacking takes it for a plan that evicts, and ends it unless it would evict too.
``"together":["UID"]`` are the controllers whose pods were all on one node, and need not end up on two.
``"oneZone":["UID"]`` says the same of zones.
With ``evicted``, such a plan has failed, and keeps its devices for a replacement.

A condition is deleted with its pod, tenants cannot usually write it, and the resourceVersion orders the
writes of two leaders. kube-scheduler would clear a `nominatedNodeName`, and a separate object could outlive
the pod.

A plan names each device whose holders have to go, also if its pod does not get it. A list of claims would be
outdated after the first replacement.
"""

import json
from typing import Any, Final, NamedTuple

from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader, format_time, parse_time
from sharing_affinity.api.reasons import PREEMPTION, PlanReason

_VERSION: Final = 1


class StoredPlan(NamedTuple):
    since: float
    node: str = ""
    devices: tuple[tuple[str, str, str], ...] = ()
    victims: tuple[str, ...] = ()
    evicted: bool = False
    replicas: tuple[tuple[str, int], ...] = ()
    together: tuple[str, ...] = ()
    one_zone: tuple[str, ...] = ()

    @property
    def reason(self) -> PlanReason:
        if self.has_failed or not self.devices:
            return PlanReason.EVICTED
        if self.replicas:
            return PlanReason.REPACKING
        return PlanReason.EVICTING if self.victims else PlanReason.CLOSING

    @property
    def has_failed(self) -> bool:
        return self.evicted and bool(self.replicas)


def read_plan(condition: Reader) -> StoredPlan:
    """A plan that cannot be read may have evicted, and closes nothing."""
    since = parse_time(condition.text("lastTransitionTime")) or 0.0
    try:
        return _decode(since, Reader.document_of(json.loads(condition.text("message")), "Pod"))
    except BadObject, ValueError, TypeError, RecursionError:
        return StoredPlan(since, evicted=True)


def _decode(since: float, content: Reader) -> StoredPlan:
    if content.integer("version") != _VERSION:
        raise ValueError("unknown version")
    devices = tuple((str(a), str(b), str(c)) for a, b, c in content.data.get("devices") or ())
    victims, counts = content.texts("victims"), content.obj("replicas")
    replicas = tuple(sorted((uid, counts.integer(uid)) for uid in counts.data)) if victims else ()
    node, evicted = content.text("node"), content.flag("evicted")
    together, one_zone = content.texts("together"), content.texts("oneZone")
    return StoredPlan(since, node, devices, victims, evicted, replicas, together, one_zone)


def storing(plan: StoredPlan | None, resource_version: str) -> dict[str, Any]:
    """The strategic merge patch of a pod's status that stores a plan, or removes it."""
    condition: dict[str, Any] = {"type": PREEMPTION, "$patch": "delete"}
    if plan is not None:
        content: dict[str, Any] = {
            "version": _VERSION,
            "node": plan.node,
            "devices": plan.devices,
            "victims": plan.victims,
            "evicted": plan.evicted,
        }
        optional = {"together": plan.together, "oneZone": plan.one_zone, "replicas": dict(plan.replicas)}
        content |= {name: value for name, value in optional.items() if value}
        condition = {
            "type": PREEMPTION,
            "status": "True" if plan.devices else "False",
            "reason": plan.reason,
            "message": json.dumps(content, separators=(",", ":")),
            "lastTransitionTime": format_time(plan.since),
        }
    return {"metadata": {"resourceVersion": resource_version}, "status": {"conditions": [condition]}}
