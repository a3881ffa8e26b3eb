"""Blocking requests through the official client, for the driver and the cluster tool.

Answers stay raw, because the typed models drop the fields that they do not know.
"""

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import unquote, urlsplit

import urllib3
from urllib3.exceptions import HTTPError, ProtocolError
lazy from kubernetes.client.api_client import ApiClient
lazy from kubernetes.client.configuration import Configuration
lazy from kubernetes.client.exceptions import ApiException

from sharing_affinity.kubeconfig import Credentials
from sharing_affinity.kubeconfig.login import Login


class Session:
    """Connections to the server of a login. Safe for threads."""

    def __init__(self, login: Login, socket_options: Sequence[tuple[int, int, int]] | None = None) -> None:
        """Log in. Raises `AccessError`."""
        self._login, self._socket_options = login, socket_options
        found = login.blocking_credentials()
        self._opened = (found, self._open(found))

    def request(
        self,
        method: str,
        path: str,
        body: Any,
        headers: Mapping[str, str],
        timeout: tuple[float, float],
        *,
        stream: bool = False,
    ) -> urllib3.BaseHTTPResponse:
        """Send a request, and read the answer unless ``stream`` is set.

        ``body`` is sent as JSON, or unchanged if it is bytes. ``timeout`` has the seconds to connect and to
        read. After a 401 the request is repeated once with new credentials. Raises `OSError` if there is no
        answer.
        """

        def send(found: Credentials) -> urllib3.BaseHTTPResponse:
            client, url, fields = self._client(found), found.server + path, urllib3.HTTPHeaderDict(headers)
            # http.client writes headers as Latin-1, and the server reads them as UTF-8.
            fields.extend([(name, value.encode().decode("latin-1")) for name, value in found.headers])
            if isinstance(body, bytes):  # call_api accepts no JSON that is already encoded
                limits = urllib3.Timeout(connect=timeout[0], read=timeout[1])
                return client.rest_client.pool_manager.request(
                    method, url, body, headers=fields, timeout=limits
                )
            answer = client.call_api(method, url, fields, body, _request_timeout=timeout)
            if not stream or answer.status != 200:
                answer.read()
            response: urllib3.BaseHTTPResponse = answer.response
            return response

        found = self._login.blocking_credentials()
        try:
            try:
                response = send(found)
            except ProtocolError:  # the server may have closed an idle connection
                if method != "GET":  # it may have been applied
                    raise
                response = send(found)
            if response.status == 401:
                return send(self._login.blocking_credentials(rejected=found))
            return response
        except ApiException as error:  # a TLS error, in several lines
            raise ConnectionError(str(error.reason).replace("\n", ": ")) from error
        except HTTPError as error:
            raise ConnectionError(str(error)) from error

    def _client(self, found: Credentials) -> ApiClient:
        before, client = self._opened
        if (before.tls, before.proxy) != (found.tls, found.proxy):
            client = self._open(found)
            self._opened = (found, client)
        return client

    def _open(self, found: Credentials) -> ApiClient:
        proxy = urlsplit(found.proxy)
        proxy_headers = None
        if proxy.username and proxy.scheme != "socks5h":
            pair = f"{proxy.username}:{proxy.password or ''}"
            proxy_headers = urllib3.make_headers(proxy_basic_auth=unquote(pair, "latin-1"))
        client = ApiClient(
            Configuration(
                host=found.server,
                verify_ssl=found.tls is None or found.tls.verify,
                tls_server_name=(found.tls.server_name or None) if found.tls else None,
                proxy=found.proxy,
                no_proxy="",
                proxy_headers=proxy_headers,
                proxy_ssl_context=found.ssl_context,
                retries=False,
                connection_pool_maxsize=32,
                socket_options=self._socket_options,
            )
        )
        # Configuration takes no SSL context, and its own does not verify as kubectl does.
        client.rest_client.pool_manager.connection_pool_kw["ssl_context"] = found.ssl_context
        return client
