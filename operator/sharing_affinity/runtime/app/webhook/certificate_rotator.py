"""Stores the certificate in a Secret that all replicas share, and makes the API server trust its authority.

A renewal first adds the new authority to the webhook configuration. After a short wait, so that every API
server knows the new authority, the Secret is replaced, and each replica uses the new certificate. If two
replicas renew at the same time, the resourceVersion of the Secret decides, and one of them uses the other's
certificate.

Secret and configuration are installed empty, so the webhook needs only the right to change these two.
"""

import asyncio
import base64
import binascii
import datetime
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import structlog

from sharing_affinity.kube.client import STRATEGIC_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import Kind
from sharing_affinity.runtime.app.webhook import certificates
from sharing_affinity.runtime.app.webhook.certificates import Material

SECRETS: Final = Kind("Secret", "v1", "secrets", namespaced=True)
CONFIGURATIONS: Final = Kind(
    "ValidatingWebhookConfiguration", "admissionregistration.k8s.io/v1", "validatingwebhookconfigurations"
)

log = structlog.get_logger("certificates")


class CertificateRotator:
    """Renews the webhook's certificate in its Secret, and the caBundle in the webhook configuration.

    `once` does this one time, and `run` repeats it. ``show`` is called with each new certificate, so that the
    server can use it.
    """

    def __init__(
        self,
        client: Client,
        *,
        namespace: str,
        secret: str,
        configuration: str,
        hosts: Sequence[str],
        lifetime: datetime.timedelta,
        show: Callable[[Material], None],
        wall: Callable[[], datetime.datetime],
        settle: float = 2.0,
    ) -> None:
        self._client = client
        self._secret = SECRETS.item(namespace, secret)
        self._configuration = CONFIGURATIONS.item("", configuration)
        self._hosts, self._lifetime = hosts, lifetime
        self._show, self._wall, self._settle = show, wall, settle
        self._shown: Material | None = None
        self._warn_if_missing = True

    async def run(self, period: float) -> None:
        """Renew the certificate if due and repair the caBundle, every ``period`` seconds until cancelled."""
        while True:
            await asyncio.sleep(period)
            try:
                await self.once()
            except (ApiError, NoAnswerError) as error:
                log.warning("not looked after", problem=str(error))

    async def once(self) -> None:
        """Renew the certificate in the Secret if it is due, and update the webhook configuration's caBundle.

        A certificate that has changed is passed to the callback ``show``. Raises `ApiError`, `NoAnswerError`.
        """
        material = await self._current()
        if material != self._shown:
            self._show(material)
            self._shown = material
            log.info("serving", expires=material.expires.isoformat())
        await self._trust(material.authorities)

    async def _current(self) -> Material:
        for _ in range(5):
            stored = await self._client.request("GET", self._secret)
            found = read(stored)
            why = certificates.due(found, self._hosts, self._wall(), self._lifetime)
            if found is not None and not why:
                return found
            log.info("a new certificate is needed", because=why)
            made = certificates.make(self._hosts, self._wall(), self._lifetime, found)
            await self._trust(made.authorities)
            await asyncio.sleep(self._settle)
            try:
                await self._client.request("PUT", self._secret, body={**stored, "data": data(made)})
            except ApiError as error:
                if error.status != 409:
                    raise
                continue  # another replica was faster
            return made
        raise ApiError(409, "Conflict", "the Secret of the certificate changes all the time")

    async def _trust(self, authorities: bytes) -> None:
        try:
            found = await self._client.request("GET", self._configuration)
        except ApiError as error:
            if error.status != 404:
                raise
            if self._warn_if_missing:
                log.warning(
                    "not asked by the API server: there is no configuration", path=self._configuration
                )
                self._warn_if_missing = False
            return
        await trust(self._client, found, authorities)


async def trust(client: Client, configuration: Mapping[str, Any], authorities: bytes) -> None:
    """Set the caBundle of every webhook in a ValidatingWebhookConfiguration to ``authorities``."""
    bundle = base64.b64encode(authorities).decode()
    stale = [
        {"name": webhook["name"], "clientConfig": {"caBundle": bundle}}
        for webhook in configuration.get("webhooks") or []
        if webhook["clientConfig"].get("caBundle") != bundle
    ]
    if stale:
        await client.request(
            "PATCH",
            CONFIGURATIONS.item("", configuration["metadata"]["name"]),
            params={"fieldManager": "sharing-affinity-webhook"},
            body={"webhooks": stale},
            content_type=STRATEGIC_PATCH,
        )


def read(secret: Mapping[str, Any]) -> Material | None:
    """Return the certificate, key and authorities in a Secret, or None if any is missing or not base64."""
    content = secret.get("data") or {}
    try:
        values = [
            base64.b64decode(content.get(name) or "", validate=True)
            for name in ("tls.crt", "tls.key", "ca.crt")
        ]
    except binascii.Error, ValueError:
        return None
    return Material(*values) if all(values) else None


def data(material: Material) -> dict[str, str]:
    """Return the ``data`` field of a Secret that stores the certificate, its key and the authorities."""
    parts = {"tls.crt": material.certificate, "tls.key": material.key, "ca.crt": material.authorities}
    return {name: base64.b64encode(value).decode() for name, value in parts.items()}
