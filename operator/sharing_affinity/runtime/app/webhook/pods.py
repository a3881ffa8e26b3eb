"""The pod webhook, which lets the operator allocate before kube-scheduler tries a pod.

kube-scheduler silently waits until a pod's status names its generated claims. This webhook delays that one
write of kube-controller-manager (:mod:`delayed_pods`), and always allows it.

Only the leader knows its decisions, so it serves the webhook itself. It labels its pod for the Service, and
makes the API server trust a certificate that it makes for its term.

kube-scheduler writes each refusal inside its only scheduling loop, so failed attempts delay all pods. A
scheduling gate would set `PodScheduled=False`, outlast an outage, and need the right to patch all pods. An
operator that binds pods would be a second scheduler.
"""

import asyncio
import datetime
import ssl
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import msgspec
import structlog
from aiohttp import web

from sharing_affinity.api import names
from sharing_affinity.kube.client import MERGE_PATCH
from sharing_affinity.kube.kinds import POD_WEBHOOK, PODS
from sharing_affinity.process.listening import listen
from sharing_affinity.runtime import delayed_pods
from sharing_affinity.runtime.app.webhook import certificates
from sharing_affinity.runtime.app.webhook.certificate_rotator import CONFIGURATIONS, trust
from sharing_affinity.runtime.app.webhook.server import LARGEST, load
from sharing_affinity.runtime.replica import Replica

LEADER_LABEL: Final = f"{names.GROUP}/leader"
LIFETIME: Final = datetime.timedelta(days=3650)
LOOK: Final = 0.5
"""Seconds between two checks of whether this replica still has to serve the pod webhook."""
RETRY, REPAIR = 2.0, 10.0
"""Seconds until the leader label and the caBundle are checked again: after a failure, and after a success."""

log = structlog.get_logger("pod-webhook")


class _Metadata(msgspec.Struct):
    namespace: str = ""
    name: str = ""
    uid: str = ""


class _Object(msgspec.Struct):
    metadata: _Metadata


class _Request(msgspec.Struct):
    uid: str
    object: _Object


class _Review(msgspec.Struct):
    """The few fields of an AdmissionReview that the webhook reads. A full review has the whole pod twice."""

    request: _Request


class PodWebhook:
    """The leader's HTTPS admission server that delays a new pod until the operator has decided on its claims.

    It never refuses a pod. Create it inside the replica's event loop.
    """

    def __init__(self, replica: Replica) -> None:
        self._replica, self._client, self._namespace = replica, replica.client, replica.settings.namespace
        host = f"{POD_WEBHOOK}.{self._namespace}.svc"
        self._material = certificates.make([host], datetime.datetime.now(datetime.UTC), LIFETIME)

    async def serve(self, is_wanted: Callable[[], bool]) -> None:
        """Serve the pod webhook while ``is_wanted()``, and keep its caBundle and this pod's leader label set.

        A failed set-up is logged and retried.
        """
        app = web.Application(client_max_size=LARGEST)
        app.router.add_post("/pods", self._delay)
        app.router.add_post("/doctor", _refuse_probe)
        # Outlast each delay: aiohttp logs an exception if a request ends just as this time is up.
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=2 * delayed_pods.TOTAL)
        await runner.setup()
        due, problem = 0.0, ""
        try:
            while is_wanted():
                if time.monotonic() >= due:
                    try:
                        await self._set_up(runner)
                        due, problem = time.monotonic() + REPAIR, ""
                    except Exception as error:  # also an edited configuration must not stop allocation
                        if problem != repr(error):
                            log.warning("the pod webhook is not set up", problem=repr(error))
                        due, problem = time.monotonic() + RETRY, repr(error)
                await asyncio.sleep(LOOK)
        finally:
            log.info("no longer serving the pod webhook")
            await runner.cleanup()

    async def _set_up(self, runner: web.AppRunner) -> None:
        configuration = await self._client.request("GET", CONFIGURATIONS.item("", POD_WEBHOOK))
        port = configuration["webhooks"][0]["clientConfig"]["service"]["port"]
        if all(address[1] != port for address in runner.addresses):
            host = self._replica.settings.http.rpartition(":")[0]
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            load(context, self._material)
            await web.SockSite(runner, listen(host, port), ssl_context=context).start()
            log.info("serving the pod webhook", port=port)
        await trust(self._client, configuration, self._material.authorities)
        await self._take_label()

    async def _take_label(self) -> None:
        """Move the leader label to this replica's pod.

        A previous leader that died may still have the label.
        """
        own, pods = self._replica.identity.partition("_")[0], replace(PODS, within=self._namespace)
        found = await self._client.request("GET", pods.path, params={"labelSelector": LEADER_LABEL})
        for name in sorted({pod["metadata"]["name"] for pod in found["items"]} ^ {own}):
            patch = {"metadata": {"labels": {LEADER_LABEL: "true" if name == own else None}}}
            path = PODS.item(self._namespace, name, "status")  # which the operator may patch anyway
            await self._client.request("PATCH", path, body=patch, content_type=MERGE_PATCH)

    async def _delay(self, request: web.Request) -> web.Response:
        began, review = time.monotonic(), await _read(request)
        pod = review.object.metadata
        result = await self._replica.controller.delayed_pods.wait((pod.namespace, pod.name), pod.uid)
        self._replica.metrics.pod_delay_seconds.labels(result).observe(time.monotonic() - began)
        return _answer(review, allowed=True)


async def _refuse_probe(request: web.Request) -> web.Response:
    """Deny the dry-run probe of ``doctor``. Only a denial proves that the API server reaches the leader."""
    return _answer(await _read(request), allowed=False)


async def _read(request: web.Request) -> _Request:
    try:
        return msgspec.json.decode(await request.read(), type=_Review).request
    except ValueError as error:
        raise web.HTTPBadRequest(text=f"not an AdmissionReview: {error}") from error


def _answer(request: _Request, *, allowed: bool) -> web.Response:
    review: dict[str, Any] = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}
    return web.json_response(review | {"response": {"uid": request.uid, "allowed": allowed}})
