"""What a drain empties: one device, or the shared devices of a node.

A node is cordoned as kubectl does it. That needs no DeviceTaintRule, also keeps replacements off the node's
other devices, and `kubectl uncordon` undoes both this drain and the `kubectl drain` that follows.
"""

from abc import ABC, abstractmethod
from dataclasses import replace
from typing import Final, override
from urllib.parse import quote

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.shell_words import word
from sharing_affinity.commands.drain import holders
from sharing_affinity.commands.drain.cordons import SERVER_DRY_RUN, Rules
from sharing_affinity.commands.drain.holders import Holder, User
from sharing_affinity.engine import Applied
from sharing_affinity.engine.loading import settle
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import MERGE_PATCH, Client
from sharing_affinity.kube.kinds import NODES, PODS, Kind
from sharing_affinity.process.command_errors import CommandError, suggestion
from sharing_affinity.simulator.simulation import Simulation

_OF_EACH_NODE: Final = ("DaemonSet ", "Node ")


class Target(ABC):
    """The device or the node of a drain. As text, it is the kind and the name."""

    kind: str
    _stored_in: Kind
    _verb: str
    """The request to the kind `_stored_in` that makes the cordon."""
    was_cordoned: bool
    uncordon_command: str
    node = ""
    """The node that the pods have to leave. Empty: they may stay on their node."""
    drained = "drained"
    next_step = ""

    def rights(self) -> list[tuple[str, Kind, str]]:
        """List the permissions that are needed to cordon the target, and to follow its cordon."""
        return [("get", self._stored_in, ""), *self.rights_to_cordon()]

    def rights_to_cordon(self) -> list[tuple[str, Kind, str]]:
        return [] if self.was_cordoned else [(self._verb, self._stored_in, "")]

    @abstractmethod
    async def cordon(self, *, dry_run: bool) -> None: ...

    @abstractmethod
    async def is_cordoned(self) -> bool: ...

    def cordon_age(self) -> float:
        """Return the seconds for which the cordon has certainly existed."""
        return 0.0

    @abstractmethod
    def simulate_cordon(self, simulation: Simulation) -> None: ...

    @abstractmethod
    def has_device(self, device: DeviceId) -> bool: ...

    @abstractmethod
    async def list_holders(self) -> list[Holder]:
        """List the claims that have to leave, without reading their pods."""

    @abstractmethod
    def has(self, holder: Holder) -> bool: ...

    def drains(self, user: User) -> bool:
        """Check whether a pod of one of the holders has to leave."""
        return True

    @abstractmethod
    def is_tolerated(self, user: User, holder: Holder) -> bool:
        """Check whether a pod or its claim tolerates the cordon."""

    @abstractmethod
    def way_back(self, user: User, holder: Holder) -> str:
        """Say why the replacement of an evicted pod can pass the cordon. Empty: it cannot."""


class DeviceTarget(Target):
    kind, _verb = "device", "create"

    def __init__(self, rules: Rules, device: DeviceName, driver: str | None) -> None:
        self._rules, self.device, self._stored_in = rules, device, rules.kind
        self._cordon = next(iter(rules.cordons(device)), None)
        self.was_cordoned = self._cordon is not None
        flag = f" --driver {driver}" if driver else ""
        self.uncordon_command = f"sharing-affinity uncordon device {device}{flag}"

    @classmethod
    async def find(cls, client: Client, name: str, driver: str | None) -> tuple[DeviceTarget, list[Holder]]:
        """Find the device ``POOL/DEVICE`` and its holders, also if its driver no longer publishes it."""
        rules = await Rules.read(client)
        everywhere = await holders.list_all(client)
        device = await rules.find_device(name, driver, (d for holder in everywhere for d in holder.devices))
        target = cls(rules, device, driver)
        return target, list(filter(target.has, everywhere))

    @override
    def __str__(self) -> str:
        return f"device {self.device}"

    @override
    async def cordon(self, *, dry_run: bool) -> None:
        self._cordon = await self._rules.cordon(self.device, dry_run=dry_run)

    @override
    async def is_cordoned(self) -> bool:
        return self._cordon is not None and await self._rules.still_cordons(self._cordon)

    @override
    def cordon_age(self) -> float:
        created = parse_time(self._cordon.meta.created) if self._cordon else None
        # Both times are in whole seconds.
        return max(self._rules.client.server_time - created - 1, 0) if created else 0.0

    @override
    def simulate_cordon(self, simulation: Simulation) -> None:
        simulation.engine.observe(
            Applied(cordon_of(self.device, self._rules.kind.group_version)), simulation.now
        )
        settle(simulation.engine)

    @override
    def has_device(self, device: DeviceId) -> bool:
        return device == self.device

    @override
    async def list_holders(self) -> list[Holder]:
        return list(filter(self.has, await holders.list_all(self._rules.client)))

    @override
    def has(self, holder: Holder) -> bool:
        return self.device in holder.devices

    @override
    def is_tolerated(self, user: User, holder: Holder) -> bool:
        return holder.tolerates_cordon

    @override
    def way_back(self, user: User, holder: Holder) -> str:
        if holder.claim.owner_pod != user.uid and not holder.injected:
            return f"it uses {holder} by name"
        return f"{holder} tolerates the cordon" if holder.tolerates_cordon else ""


class NodeTarget(Target):
    """The devices that the operator allocates: those of a node, and those that its pods reach elsewhere.

    As in ``kubectl drain``, the pods of DaemonSets stay, because their replacements would return.
    """

    kind, _verb, _stored_in = "node", "patch", NODES
    drained = "drained of pods with shared devices"

    def __init__(self, client: Client, name: str, simulation: Simulation) -> None:
        nodes, pools = simulation.engine.reports.nodes, simulation.engine.reports.pools.values()
        if name not in nodes:
            raise CommandError(f'node "{name}" not found{suggestion(name, list(nodes))}')
        self._client, self.node, self._path = client, name, NODES.item("", quote(name, safe=""))
        self._shared = {pool.id for pool in pools if pool.affinity}
        self._local = {pool.id for pool in pools if pool.node_name == name}
        self._pods: set[str] = set()
        self.was_cordoned = nodes[name].unschedulable
        self.uncordon_command = f"kubectl uncordon {word(name)}"
        self.next_step = f"to evict its other pods, run `kubectl drain {word(name)} --ignore-daemonsets`"

    @override
    def __str__(self) -> str:
        return f"node {self.node}"

    @override
    async def cordon(self, *, dry_run: bool) -> None:
        body, params = {"spec": {"unschedulable": True}}, SERVER_DRY_RUN if dry_run else None
        await self._client.request("PATCH", self._path, body=body, params=params, content_type=MERGE_PATCH)

    @override
    async def is_cordoned(self) -> bool:
        node = await snapshot.get(self._client, self._path)
        return node is None or bool(node["spec"].get("unschedulable"))  # a deleted node gets no pod either

    @override
    def simulate_cordon(self, simulation: Simulation) -> None:
        if node := simulation.engine.reports.nodes.get(self.node):
            simulation.engine.take("Node", replace(node, unschedulable=True), simulation.now)

    @override
    def has_device(self, device: DeviceId) -> bool:
        return device[:2] in self._local

    @override
    async def list_holders(self) -> list[Holder]:
        everywhere = await holders.list_all(self._client)
        pods = await snapshot.read(self._client, [PODS], f"spec.nodeName={self.node}")
        self._pods.update(pod["metadata"]["uid"] for pod in pods)
        return list(filter(self.has, everywhere))

    @override
    def has(self, holder: Holder) -> bool:
        claim = holder.claim
        # A record also shows the devices of a driver that has stopped publishing them.
        if claim.record is None and self._shared.isdisjoint(device[:2] for device in holder.devices):
            return False
        if claim.allocation is not None and claim.allocation.node == self.node:
            return True
        return any(map(self.has_device, holder.devices)) or not self._pods.isdisjoint(claim.reserved_for)

    @override
    def drains(self, user: User) -> bool:
        return user.node in ("", self.node) and not user.controller.startswith(_OF_EACH_NODE)

    @override
    def is_tolerated(self, user: User, holder: Holder) -> bool:
        return user.tolerates_node_cordon

    @override
    def way_back(self, user: User, holder: Holder) -> str:
        return "it tolerates the cordon of a node" if user.tolerates_node_cordon else ""
