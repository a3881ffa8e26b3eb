"""A real kube-scheduler for one history, and the ways in which it falls behind.

Each history has a process and a scheduler name of its own, so that its delays reach no other history. The
process calls an extender in each scheduling cycle, and the API server calls a webhook for its nominations and
binds. Both change nothing. They only answer late.
"""

import asyncio
import base64
import json
import signal
import ssl
from typing import Any

from aiohttp import web

from e2e import state, thrift
from e2e.cluster import Cluster
from harness.real_controllers.record import priority_of
from harness.real_controllers.sick.steps import (
    BIND,
    CYCLE,
    NOMINATION,
    OVERTAKING,
    PAUSE,
    QUEUE,
    QUEUE_PRIORITY,
)
from harness.week.feed import insist
from sharing_affinity.kube.client import Client

Json = dict[str, Any]

_WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
_FILLERS = "/api/v1/namespaces/default/pods"
_FILLER_COUNT, _FILLER_SECONDS = 10, 0.3
"""A round of all fillers outlasts their back-off, so the queue is never without one."""
_NOMINATES = (
    "request.subResource == 'binding' || request.userInfo.username == 'system:kube-scheduler'"
    " && has(object.status.nominatedNodeName) && !has(oldObject.status.nominatedNodeName)"
)


class Scheduler:
    """``name`` is the scheduler's name, and ``namespaces`` are those of its pods."""

    def __init__(self, cluster: Cluster, client: Client, name: str, namespaces: list[str]) -> None:
        self._cluster, self._client, self._name, self._namespaces = cluster, client, name, namespaces
        self._pki = cluster.folder / "pki"
        self._gates = {how: asyncio.Event() for how in (CYCLE, NOMINATION, OVERTAKING, BIND)}

    async def start(self) -> None:
        url = await self._serve()
        await insist(self._client, "POST", _WEBHOOKS, self._webhook(url))
        config = self._cluster.folder / f"{self._name}.json"
        config.write_text(json.dumps(self._configuration(url)))
        program = state.load(self._cluster.folder).commands["scheduler"][0]
        self._process = self._cluster.enter(
            [program, f"--config={config}", "--secure-port=0"],
            thrift.environment("scheduler"),
            self._cluster.folder / "log" / f"{self._name}.log",
        )
        await self.catch_up()

    async def stop(self) -> None:
        await self.catch_up()
        await insist(self._client, "DELETE", f"{_WEBHOOKS}/{self._name}")
        exit_code = self._process.poll()
        self._process.kill()
        await asyncio.to_thread(self._process.wait)
        await self._runner.cleanup()
        assert exit_code is None, f"the kube-scheduler of {self._name} exited with {exit_code}"

    async def fall_behind(self, how: str) -> None:
        if how == PAUSE:
            self._process.send_signal(signal.SIGSTOP)
        elif how == QUEUE:
            for _ in range(_FILLER_COUNT):
                await insist(self._client, "POST", _FILLERS, self._filler())
        else:
            self._gates[how].clear()

    async def catch_up(self) -> None:
        for gate in self._gates.values():
            gate.set()
        self._process.send_signal(signal.SIGCONT)
        await insist(self._client, "DELETE", f"{_FILLERS}?labelSelector=fills%3D{self._name}")

    # --- the extender and the webhook ---

    async def _serve(self) -> str:
        app = web.Application()
        app.add_routes([web.post("/filter", self._filter), web.post("/admit", self._admit)])
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await self._runner.setup()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self._pki / "apiserver.crt", self._pki / "apiserver.key")
        await web.TCPSite(self._runner, "127.0.0.1", 0, ssl_context=tls).start()
        return f"https://127.0.0.1:{self._runner.addresses[0][1]}"

    async def _filter(self, request: web.Request) -> web.Response:
        """kube-scheduler asks when its own filters have passed. After an error, it tries the pod again."""
        asked = await request.json()
        if "fills" in asked["Pod"]["metadata"]["labels"]:
            await asyncio.sleep(_FILLER_SECONDS)
            return web.json_response({"Error": "this pod only fills the queue"})
        await self._gates[CYCLE].wait()
        return web.json_response({"NodeNames": asked["NodeNames"]})

    async def _admit(self, request: web.Request) -> web.Response:
        review = await request.json()
        asked = review.pop("request")
        if asked["subResource"] == "binding":
            await self._gates[BIND].wait()
        else:
            await self._gates[NOMINATION].wait()
            if priority_of(asked["object"]) <= QUEUE_PRIORITY:
                await self._gates[OVERTAKING].wait()
        return web.json_response(review | {"response": {"uid": asked["uid"], "allowed": True}})

    # --- objects ---

    def _configuration(self, url: str) -> Json:
        extender = {"urlPrefix": url, "filterVerb": "filter", "nodeCacheCapable": True, "httpTimeout": "1h"}
        extender |= {"enableHTTPS": True, "tlsConfig": {"caFile": str(self._pki / "ca.crt")}}
        return {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "leaderElection": {"leaderElect": False},
            "clientConnection": {"kubeconfig": str(self._pki / "scheduler.kubeconfig")},
            "podMaxBackoffSeconds": 1,
            "profiles": [{"schedulerName": self._name}],
            "extenders": [extender],
        }

    def _webhook(self, url: str) -> Json:
        authority = base64.b64encode((self._pki / "ca.crt").read_bytes()).decode()
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"]}
        own = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": self._namespaces}
        webhook = {
            "name": "late.example.com",
            "clientConfig": {"url": f"{url}/admit", "caBundle": authority},
            "rules": [rule | {"resources": ["pods/binding", "pods/status"]}],
            "namespaceSelector": {"matchExpressions": [own]},
            "matchConditions": [{"name": "binds", "expression": _NOMINATES}],
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "timeoutSeconds": 30,
            "failurePolicy": "Ignore",
        }
        return {"metadata": {"name": self._name}, "webhooks": [webhook]}

    def _filler(self) -> Json:
        return {
            "metadata": {"generateName": f"{self._name}-", "labels": {"fills": self._name}},
            "spec": {
                "schedulerName": self._name,
                "priorityClassName": f"p{QUEUE_PRIORITY}",
                "tolerations": [{"operator": "Exists"}],
                "containers": [{"name": "main", "image": "none"}],
            },
        }
