"""The services for the kubelet on real Unix sockets, with a scripted plugin behind them."""

import threading
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from affinity_driver.errors import ClaimChangedError, ConfigError, IncompatibleError
from affinity_driver.kubeletplugin.registrar import Registrar
from affinity_driver.kubeletplugin.server import UnixServer
from affinity_driver.kubeletplugin.service import ClaimRef, DRAPlugin, PreparedDevice


class Scripted:
    """A plugin whose claims do what their names say: ``slow``, ``reject``, ``gone``, ``odd``, ``crash``.
    One thing at a time happens to a claim, as in ``DeviceState``.
    """

    def __init__(self) -> None:
        self.go_on = threading.Event()
        self.calls: list[tuple[str, str]] = []
        self.prepared: set[str] = set()
        self._claims: dict[str, threading.Lock] = defaultdict(threading.Lock)

    def prepare(self, claim: ClaimRef, seconds: float) -> Sequence[PreparedDevice]:
        with self._claims[claim.uid]:
            return self._prepare(claim, seconds)

    def _prepare(self, claim: ClaimRef, seconds: float) -> Sequence[PreparedDevice]:
        self.calls.append(("prepare", claim.uid))
        assert seconds > 0
        if claim.name == "slow":
            self.go_on.wait()
        if claim.name == "reject":
            raise IncompatibleError("device eth1 is in use", "subnet")
        if claim.name == "gone":
            raise ClaimChangedError("claim does not exist any more")
        if claim.name == "odd":
            raise ConfigError("parameters.\ud800" + "x" * 9999)
        if claim.name == "crash":
            raise ZeroDivisionError("oops")
        self.prepared.add(claim.uid)
        return [PreparedDevice("nic", "node-a", "eth1", f"share-{claim.uid}", f"k/c={claim.uid}")]

    def unprepare(self, claim: ClaimRef) -> None:
        with self._claims[claim.uid]:
            self.calls.append(("unprepare", claim.uid))
            self.prepared.discard(claim.uid)
            if claim.name == "crash":
                raise ZeroDivisionError("oops")


class Seen:
    """Records the service's calls to its observer."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, str]] = []

    def call(self, operation: str, outcome: str, seconds: float) -> None:
        self.calls.append((operation, outcome))


class Served:
    """A registrar and a service on sockets of their own, and a registered kubelet."""

    def __init__(self, root: Path) -> None:
        self.plugin, self.seen = Scripted(), Seen()
        self.service = DRAPlugin(self.plugin, self.seen.call, margin=0.2)
        self.registered = threading.Event()
        self.refusals: list[str] = []
        registry = root / "reg"
        registry.mkdir()
        endpoint = root / "dra.sock"
        self.registrar = Registrar(
            "nic.example.com", endpoint, ["v1.DRAPlugin"], self.registered.set, self.refusals.append
        )
        self.servers = [
            UnixServer(endpoint, self.service.handlers(), 64),
            UnixServer(registry / "x-reg.sock", self.registrar.handlers(), 4),
        ]
        self.registry = registry

    def start(self) -> None:
        for server in self.servers:
            server.start()

    def stop(self) -> None:
        self.plugin.go_on.set()
        for server in self.servers:
            server.stop(1)
