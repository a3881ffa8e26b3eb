"""An engine whose driver keeps its setting. A device is named ``node/device``."""

from harness.builders import objects as o
from harness.engine.placements import HOST, ZONE, Zones
from harness.engine.worlds import devices
from sharing_affinity.engine import Applied
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.runtime.reporting.statuses import pool_status


class Warm(Zones):
    """Nodes ``n000``, ``n001``, ... with the devices ``d0``, ``d1``, ... Each third of them is a zone."""

    def __init__(self, nodes, each=2, exclusive=False, keeps=True, **options):
        super().__init__(0, **options)
        self.each, self.exclusive, self.keeps, self.on = each, exclusive, keeps, {}
        for number in range(nodes):
            name = f"n{number:03}"
            self.show(o.node(name, {ZONE: f"z{3 * number // nodes}"}))
            self.publish(name)

    def publish(self, node, generation=1, extractors=(o.SUBNET,), names=None, taints=None):
        self.show(self.device_slice(node, generation, names, taints))
        self.show(self.metadata(node, generation, extractors))

    def device_slice(self, node, generation=1, names=None, taints=None):
        kind = {"slots": None, "allowMultipleAllocations": False} if self.exclusive else {}
        names = names or [f"d{index}" for index in range(self.each)]
        listed = [o.device(name, taints=(taints or {}).get(name, []), **kind) for name in names]
        return o.device_slice(listed, pool=node, generation=generation)

    def metadata(self, node, generation=1, extractors=(o.SUBNET,)):
        raw = o.metadata_slice(extractors, pool=node, generation=generation)
        return {**raw, "spec": {**raw["spec"], "keepsSetting": self.keeps}}

    def start(self, subnet, on=None, count=1, app="job", claim=None, **spec):
        """Place a pod and let it run. Returns its first device."""
        spec |= {"nodeSelector": {HOST: on}} if on else {}
        claim = claim or {"requests": [o.request(count=count)]}
        self.placed = self.allocate(app, subnet=subnet, claim=claim, **spec)
        raw = self.objects["Pod", *self.placed.pod]
        spec = {**raw["spec"], "nodeName": self.placed.node}
        self.show({**raw, "spec": spec, "status": {"phase": "Running"}})
        device = f"{self.placed.node}/{devices(self.placed)[0]}"
        self.on.setdefault(device, []).append(self.placed.pod[1])
        return device

    def end(self, *names):
        for name in names:
            for pod in self.on.pop(name):
                self.release(pod)

    def use(self, subnet, **spec):
        """Run a pod to its end. Returns its first device."""
        self.end(device := self.start(subnet, **spec))
        return device

    def last(self):
        """The last settings that people see, by device."""
        return {
            f"{pool.pool}/{row.device}": ",".join(value for _, value in row.last_setting)
            for pool in lock_table(self.engine.state)
            for row in pool.devices
            if row.last_setting
        }

    def views(self):
        return [
            {
                "apiVersion": "sharingaffinity.dev/v1alpha1",
                "kind": "SharingAffinityPool",
                "metadata": {"name": pool.pool},
                "spec": {"driver": pool.driver, "pool": pool.pool},
                "status": pool_status(pool),
            }
            for pool in lock_table(self.engine.state)
        ]

    def restart(self, views):
        self.engine = self.restarted().engine
        for view in views:
            assert not self.engine.observe(Applied(view), self.now).problems
