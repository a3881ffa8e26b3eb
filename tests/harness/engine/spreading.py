"""An engine with GPUs whose driver has `allocationPolicy: Spread`."""

from collections import Counter

from harness.builders import gpus
from harness.builders import objects as o
from harness.engine.placements import Zones
from harness.engine.worlds import devices

SPREAD = {"allocationPolicy": "Spread"}
WHOLE = [o.request(slots="4")]
JOB = {"restartPolicy": "Never"}
CARD, HALF = ([o.request(selectors=[o.cel(f'device.attributes["{o.DRIVER}"].parts == {n}')])] for n in (2, 1))


class Gpus(Zones):
    """Nodes ``n000``, ... of an adopted driver, with the devices ``d0``, ... of four slots."""

    def __init__(self, nodes, each, keys=(), device=None, labels=None, spec=SPREAD, **options):
        super().__init__(0, **options)
        self.claims = Counter()
        self.show(o.affinity_driver(keys, **spec))
        for name in (f"n{number:03}" for number in range(nodes)):
            listed = [(device or o.device(slots="4")) | {"name": f"d{index}"} for index in range(each)]
            listed = [one | {"taints": [o.FENCE]} for one in listed]
            self.show(o.node(name, labels), o.device_slice(listed, pool=name))

    def start(self, count=1, subnet="A", app="job", requests=None, **spec):
        """Start pods one after the other. Returns the devices of all."""
        claim, found = {"requests": requests} if requests else {}, []
        for _ in range(count):
            self.placed = self.allocate(app, subnet=subnet, claim=claim, **spec)
            found += [f"{self.bind(self.placed)}/{device}" for device in devices(self.placed)]
        self.claims.update(found)
        return found

    def queue(self, count=1, subnet="A", requests=None, **spec):
        claim = {"requests": requests} if requests else {}
        return [self.pod("queued", subnet, claim=claim, **spec) for _ in range(count)]

    def waiting_after_all_turns(self, names):
        self.turns()
        return [name for name in names if not self.engine.state.pinned_if_whole(("default", name))]

    def crowds(self):
        return sorted(self.claims.values(), reverse=True)


def nodes_of(found):
    return {device.partition("/")[0] for device in found}


def asks(count=1, **amounts):
    return [o.request(count=count, **({"capacity": {"requests": amounts}} if amounts else {}))]


class Cards(Gpus):
    """The node ``n000`` has each card whole, as ``d0``, and in the halves ``d0-a`` and ``d0-b``."""

    def __init__(self, cards, keys=(), **options):
        super().__init__(0, 0, keys, **options)
        self.show(o.node("n000"), *halved(cards))


def halved(cards, pool="n000"):
    def counters(parts):
        return {part: {"value": "1"} for part in parts}

    def device(card, parts):
        name, use = card + f"-{parts}" * (len(parts) == 1), {"counterSet": card, "counters": counters(parts)}
        return o.device(name, "4", attributes={"parts": {"int": len(parts)}}, consumesCounters=[use])

    names = [f"d{number}" for number in range(cards)]
    listed = [device(card, parts) for card in names for parts in ("ab", "a", "b")]
    return gpus.slices(listed, [{"name": card, "counters": counters("ab")} for card in names], pool)
