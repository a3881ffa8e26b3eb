"""An engine whose driver has lock limits or accepted values."""

from harness.builders import objects as o
from harness.engine.rollouts import Rolling, nodes

OTHER = "team-other"
WRONG_BOUNDS = [
    ({"lockLimits": 2}, "spec.lockLimits"),
    ({"lockLimits": {"default": -1}}, "spec.lockLimits.default"),
    ({"lockLimits": {"default": "25%"}}, "spec.lockLimits.default"),
    ({"lockLimits": {"namespaces": {"team": 1.5}}}, "spec.lockLimits.namespaces.team"),
    ({"lockLimits": {"namespaces": {"team-*": 1}}}, "spec.lockLimits.namespaces"),
    ({"acceptedValues": {"subnett": ["a"]}}, "spec.acceptedValues"),
    ({"acceptedValues": {"subnet": []}}, "spec.acceptedValues.subnet"),
    ({"acceptedValues": {"subnet": [7]}}, "spec.acceptedValues.subnet[0]"),
    ({"acceptedValues": {"subnet": [""]}}, "spec.acceptedValues.subnet[0]"),
    ({"acceptedValues": {"subnet": ["a", "a"]}}, "spec.acceptedValues.subnet[1]"),
]
"""For a driver with the key ``subnet``, each with the field that a refusal has to name."""


def bounded(limit=None, accepted=(), extractors=(), **namespaces):
    """A SharingAffinityDriver that limits the namespace ``default``, and those that are named."""
    limits = {**namespaces, **({} if limit is None else {"default": limit})}
    spec = {"lockLimits": {"namespaces": limits}} if limits else {}
    return o.affinity_driver(
        extractors, **spec, **({"acceptedValues": {"subnet": [*accepted]}} if accepted else {})
    )


class Bounded(Rolling):
    """Nodes n0, n1 and so on, with devices of four slots."""

    def __init__(self, driver, count=4, devices=1, **options):
        names = [f"eth{number}" for number in range(devices)]
        super().__init__(*nodes(*(f"n{number}" for number in range(count)), devices=names), driver, **options)

    def held(self, namespace="default"):
        """The devices in the allocations of a namespace."""
        claims = (raw for key, raw in self.objects.items() if key[:2] == ("ResourceClaim", namespace))
        allocations = filter(None, (claim.get("status", {}).get("allocation") for claim in claims))
        return {(r["pool"], r["device"]) for one in allocations for r in one["devices"]["results"]}

    def apply(self, *raws):
        """Show objects, and wait until back-offs have ended."""
        self.show(*raws)
        self.wait(12)
