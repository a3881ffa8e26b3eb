"""An engine with `Spread` and moves on, whose GPUs are in use."""

from copy import deepcopy

from harness.builders import objects as o
from harness.builders.running import LABEL, TIER, dump, find
from harness.engine.worlds import World, devices
from sharing_affinity.engine import Placed, durations


class Spread(World):
    """A cluster in use. Its moves are planned, but nobody carries them out."""

    def __init__(self, *gpus, kinds=None, pods=None, per_node=8, move_pods=True, **options):
        self.dump = dump(*gpus, policy="Spread", keys=[TIER], kinds=kinds, pods=pods, per_node=per_node)
        super().__init__(*self.dump, scoring=True, move_pods=move_pods, **options)

    def add(self, name, tier="late", namespace="default", **spec):
        pod = o.pod(name, namespace=namespace, **spec)
        pod["metadata"]["labels"][LABEL] = tier
        self.show(o.claim(name, namespace=namespace), pod)

    def scale_up(self, model):
        pod = deepcopy(find(self.dump, "Pod", model))
        pod["metadata"] |= {"name": "further", "uid": "further"}
        del pod["spec"]["nodeName"]
        pod["status"] = {"resourceClaimStatuses": [{"name": "nic", "resourceClaimName": "further"}]}
        owner = {"apiVersion": "v1", "kind": "Pod", "name": "further", "uid": "further", "controller": True}
        self.show(o.claim("further", ownerReferences=[owner]), pod)
        decision = self.decide("further")
        return devices(decision) if isinstance(decision, Placed) else []

    def moves(self, after=durations.TAKE_BACK_RETRY):
        self.now += after
        list(self.engine.run_until_settled(self.now, self.new_uuid))
        moves = self.engine.take_back.take_moves()
        self.engine.take_back.end_round()
        return moves
