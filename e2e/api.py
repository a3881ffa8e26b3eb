"""Plain JSON through the official client, for the cluster tool and for tests."""

import base64
import http.client
import json
import time
from pathlib import Path
from typing import Any

from e2e.errors import ApiError, ClusterError
from sharing_affinity.kubeconfig import AccessError
from sharing_affinity.kubeconfig.blocking import Session
from sharing_affinity.kubeconfig.login import Login

MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_PATCH = "application/strategic-merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"
BUSY_PAUSE = 0.1
"""``Retry-After`` counts whole seconds, and the storage of a new kind is ready long before the first."""


class ApiClient:
    """Talks to one API server as the user of one kubeconfig. Safe for threads."""

    def __init__(self, kubeconfig: Path, timeout: float = 15) -> None:
        login = Login(kubeconfig)
        try:
            found = login.blocking_credentials()
        except AccessError as error:
            raise ClusterError(str(error)) from None
        if found.tls is None:
            raise ClusterError(f"{kubeconfig}: server {found.server} is not an https address")
        self.url = found.server
        self.tls = found.tls
        self._timeout = timeout
        self._session = Session(login)

    def authority(self) -> dict[str, Any]:
        """The part of a kubeconfig's cluster entry that says whom to trust."""
        if not self.tls.verify:
            return {"insecure-skip-tls-verify": True}
        return {"certificate-authority-data": base64.b64encode(self.tls.authority.encode()).decode()}

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        content_type: str = "application/json",
        timeout: float | None = None,
    ) -> Any:
        """One call; `path` starts with `/`. Returns decoded JSON, or text where the server answers with text.

        Like kubectl, it repeats a call that gets 429 with ``Retry-After``, here for ``timeout`` seconds.
        Raises `ApiError` for a status of 400 or more and `OSError` when there is no answer.
        """
        __tracebackhide__ = True  # pytest shows the caller's line and the message
        headers = {"Accept": "application/json", "Content-Type": content_type}
        # Compact, as Go clients write it: opaque parameters are stored byte for byte, and no later
        # PATCH of the object works when they hold spaces between tokens (the server's own JSON round
        # trip removes them).
        data = None if body is None else json.dumps(body, separators=(",", ":")).encode()
        seconds = timeout or self._timeout
        deadline = time.monotonic() + seconds
        while True:
            try:
                response = self._session.request(method, path, data, headers, (seconds, seconds))
            except OSError as error:
                raise ConnectionError(f"no answer to {method} {self.url}{path}: {error}") from None
            if response.status != 429 or "Retry-After" not in response.headers or time.monotonic() > deadline:
                break
            time.sleep(BUSY_PAUSE)
        is_json = response.headers.get("Content-Type", "").startswith("application/json")
        answer = response.json() if is_json else response.data.decode()
        if response.status >= 400:
            problem = answer if isinstance(answer, dict) else {}
            reason = problem.get("reason") or http.client.responses.get(response.status, "")
            raise ApiError(response.status, reason, problem.get("message") or str(answer), f"{method} {path}")
        return answer

    def apply(self, obj: dict[str, Any], manager: str = "dra-e2e") -> dict[str, Any]:
        """Server-side apply of one object of any kind the server knows; conflicts are overridden."""
        path = f"{self.resource_path(obj)}?fieldManager={manager}&force=true"
        result: dict[str, Any] = self.request("PATCH", path, obj, content_type=APPLY_PATCH)
        return result

    def resource_path(self, obj: dict[str, Any]) -> str:
        """The path of an object. Asks the server for the name of the resource."""
        version, kind, metadata = obj["apiVersion"], obj["kind"], obj["metadata"]
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        resources = self.request("GET", root)["resources"]
        found = next((r for r in resources if r["kind"] == kind and "/" not in r["name"]), None)
        if found is None:
            raise ClusterError(f"the server has no {kind} in {version}")
        inside = f"/namespaces/{metadata.get('namespace', 'default')}" if found["namespaced"] else ""
        return f"{root}{inside}/{found['name']}/{metadata['name']}"
