"""A control plane that logs its writes, and whose etcd can answer late."""

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from bench._overload.scenarios import Scenario
from e2e import local, state
from e2e.cluster import Cluster

_AUDITED: Final = {
    "level": "Metadata",
    "verbs": ["create", "update", "patch"],
    "resources": [
        {"group": "", "resources": ["pods/status", "pods/binding"]},
        {"group": "resource.k8s.io", "resources": ["resourceclaims", "resourceclaims/status"]},
    ],
    "omitStages": ["RequestReceived"],
}


class Write(NamedTuple):
    user: str
    verb: str
    seconds: float


@dataclass
class Plane:
    cluster: Cluster
    etcd_delay: float = 0

    def writes(self, prefix: str) -> list[Write]:
        """List the writes to pods and claims whose names have this prefix, also refused ones."""
        found = []
        for entry in map(json.loads, (self.cluster.folder / "audit.log").read_text().split("\n")[:-1]):
            if entry["objectRef"].get("name", "").startswith(prefix):
                began = datetime.fromisoformat(entry["requestReceivedTimestamp"])
                took = datetime.fromisoformat(entry["stageTimestamp"]) - began
                user = entry["user"]["username"].rpartition(":")[2]
                found.append(Write(user, entry["verb"], took.total_seconds()))
        return found


@asynccontextmanager
async def started(scenario: Scenario) -> AsyncIterator[Plane]:
    """Run a control plane. This event loop may carry etcd's traffic, so it must never wait for a request."""
    name = f"overload-{os.getpid()}"
    async with AsyncExitStack() as stack:
        plane = Plane(local.up(local.Options(name=name, nodes=0, default_controller_qps=scenario.quiet)))
        stack.callback(plane.cluster.down)
        known = state.load(folder := plane.cluster.folder)
        known.commands["scheduler"] += limits(scenario)
        policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [_AUDITED]}
        (folder / "audit.json").write_text(json.dumps(policy))
        flags = known.commands["apiserver"]
        flags += [f"--audit-policy-file={folder}/audit.json", f"--audit-log-path={folder}/audit.log"]
        if scenario.etcd_delay:
            index = next(index for index, flag in enumerate(flags) if flag.startswith("--etcd-servers="))
            head, _, port = flags[index].rpartition(":")
            relay = await asyncio.start_server(partial(_relay, plane, int(port)), "127.0.0.1", 0)
            stack.callback(relay.close)
            flags[index] = f"{head}:{relay.sockets[0].getsockname()[1]}"
        known.save(folder)
        plane.cluster = local.attach(name)
        for component in ("apiserver", "controller-manager", "scheduler"):
            await asyncio.to_thread(plane.cluster.restart, component, kill9=True)
        yield plane


def limits(scenario: Scenario) -> list[str]:
    """Return the flags for kube-scheduler and operator. A burst is twice the limit, as by default."""
    return [f"--kube-api-qps={scenario.qps}", f"--kube-api-burst={2 * scenario.qps}"]


async def _relay(
    plane: Plane, port: int, requests: asyncio.StreamReader, client: asyncio.StreamWriter
) -> None:
    late: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

    async def receive() -> None:
        while data := await answers.read(1 << 18):
            late.put_nowait((time.monotonic() + plane.etcd_delay, data))

    async def deliver() -> None:
        while True:
            due, data = await late.get()
            await asyncio.sleep(due - time.monotonic())
            client.write(data)

    with closing(client), suppress(OSError, asyncio.CancelledError):
        answers, etcd = await asyncio.open_connection("127.0.0.1", port)
        answering = asyncio.gather(receive(), deliver(), return_exceptions=True)
        try:
            while data := await requests.read(1 << 18):
                etcd.write(data)
        finally:
            etcd.close()
            answering.cancel()
            await answering
