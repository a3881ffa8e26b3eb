"""Keeps one operator running for all histories, as its Deployment would, and collects its faults."""

import asyncio
import re
from contextlib import asynccontextmanager, closing, suppress

from harness.control_plane.operator import Process, eventually
from harness.real_controllers.judge import complaints_about_log

SHIPPED = (
    "--log-level=info", "--kube-api-qps=500", "--fence-settle=0",
    # A busy machine could lose the Lease.
    "--no-leader-elect",
)  # fmt: skip
"""Flags that leave placement as it is shipped."""
QUICK = (
    *SHIPPED,
    # Replicas spread over all devices, and one namespace can have several plans.
    "--clean-reserve=0", "--spread-devices=0", "--closed-share=1",
    "--cool-down=2", "--exclusion=2",
    "--close-after=3", "--reopen-after=20", "--eviction-deadline=15",
)  # fmt: skip
"""Flags with which plans begin and end within a history."""


class Operator:
    """The log of each process goes to the cluster's logs, which a failed test keeps."""

    def __init__(self, cluster, kubeconfig, flags):
        self.faults, self._cluster = [], cluster
        self._kubeconfig, self._flags, self._lock = kubeconfig, flags, asyncio.Lock()

    def __enter__(self):
        self._start()
        return self

    def __exit__(self, *_):
        self._end(kill=False)

    @asynccontextmanager
    async def stopped(self, kill=False):
        """End the operator, and start a new one afterwards."""
        async with self._lock:
            await asyncio.to_thread(self._end, kill)
            yield
            await asyncio.to_thread(self._start)

    async def answer(self):
        """Wait until the operator grants a beat. Start it again if it has exited."""
        async with self._lock:
            with suppress(ConnectionError):
                reader, writer = await asyncio.open_connection("127.0.0.1", self._beat_port)
                with closing(writer):
                    await reader.read()
            exited = self._has_exited()
        if exited:
            async with self.stopped():
                pass

    def _has_exited(self):
        return self._process.process.poll() is not None

    def _spawn(self):
        return Process(self._kubeconfig, *self._flags, module="harness.real_controllers.launcher")

    def _start(self):
        self._process = self._spawn()
        eventually("the operator to allocate", lambda: self._process.said('"event": "allocating"'))
        self._beat_port = int(re.search(r'"beats": (\d+)', self._process.log)[1])

    def _end(self, kill):
        self._end_process(self._process, kill)

    def _end_process(self, process, kill):
        try:
            if (code := process.process.poll()) is not None:
                self.faults.append(f"the operator exited with {code}: {process.log[-2000:]}")
            elif kill:
                process.kill()
            else:
                process.stop()
        finally:
            with (self._cluster.folder / "log" / "operator.log").open("a") as file:
                print(f"--- {process.identity} {' '.join(self._flags)}", process.log, sep="\n", file=file)
        self.faults += [f"the operator logged: {line}" for line in complaints_about_log(process.lines)]
