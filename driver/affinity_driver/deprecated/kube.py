"""The credentials of c90b21c, as logins, and what its KubeClient offered."""

import ssl
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any

from sharing_affinity import kubeconfig
from sharing_affinity.deprecated.forwarding import accept_arguments, add_member, without
from sharing_affinity.kubeconfig.blocking import Login


@dataclass(frozen=True)
class _GivenTls(kubeconfig.Tls):
    given: ssl.SSLContext | None = None

    def context(self) -> ssl.SSLContext:
        assert self.given is not None
        return self.given


class Credentials(Login):
    """A login from its parts."""

    server: str
    tls: ssl.SSLContext | None
    token: str | None = None
    token_file: Path | None = None
    server_name: str | None = None

    def __init__(
        self,
        server: str,
        tls: ssl.SSLContext | None,
        token: str | None = None,
        token_file: Path | None = None,
        server_name: str | None = None,
    ) -> None:
        self.server, self.tls, self.server_name = server, tls, server_name
        self.token, self.token_file = token, token_file
        super().__init__()

    def _find(self) -> kubeconfig.Credentials:
        try:
            token = self.token_file.read_text().strip() if self.token_file else self.token
        except OSError as error:
            raise kubeconfig.AccessError(f"cannot read {error.filename}: {error.strerror}") from error
        tls = None
        if self.tls is not None:
            verify = self.tls.verify_mode != ssl.CERT_NONE
            tls = _GivenTls(verify=verify, server_name=self.server_name or "", given=self.tls)
        header = f"Bearer {token}" if token else ""
        return kubeconfig.Credentials(self.server.rstrip("/"), tls, header, lifetime=60.0)

    def bearer(self) -> str | None:
        """The token to send now."""
        scheme, _, token = self.authorization().partition(" ")
        return token if scheme == "Bearer" else None


class _Loaded(Credentials):
    """The credentials of a kubeconfig. Without one, those of the pod, whatever ``$KUBECONFIG`` says."""

    def __init__(self, path: Path | None) -> None:
        self._path = path
        Login.__init__(self)
        self.server, self.token = self.found.server, self.bearer()
        self.server_name = (self.found.tls.server_name or None) if self.found.tls else None

    def _find(self) -> kubeconfig.Credentials:
        from sharing_affinity.kubeconfig import loader  # slow to import

        if self._path is not None:
            return kubeconfig.find(str(self._path))
        try:
            return loader.of_pod(kubeconfig.SERVICE_ACCOUNT)
        except (kubeconfig.AccessError, OSError) as error:
            raise kubeconfig.AccessError(f"no --kubeconfig, and not inside a cluster: {error}") from error


def in_cluster() -> Credentials:
    """Log in with the pod's ServiceAccount. Raises AccessError."""
    return _Loaded(None)


def from_kubeconfig(path: Path) -> Credentials:
    """Log in with the current context of a kubeconfig. Raises AccessError."""
    return _Loaded(path)


def extend(kube: ModuleType) -> None:
    def date(self: Any) -> str:
        try:
            return str(self._request("GET", "/version", self._timeout).headers.get("Date", ""))
        except OSError as error:
            raise kube.ApiError(0, "", f"no answer from the API server: {error}") from error

    add_member(kube.KubeClient, "date", date, "the header Date of kube.Session.request")
    accept_arguments(
        kube.KubeClient,
        "credentials, timeout=, user_agent=",
        lambda _, named: "credentials" in named,
        lambda old: {"login": old["credentials"], **without(old, "credentials")},
        "the argument login",
    )
