"""The result of a login, in a form that any HTTP library can use."""

import re
import ssl
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, override

LIFETIME: Final = 600.0
_CERTIFICATE: Final = re.compile(r"-----BEGIN CERTIFICATE-----[\w+/=\s]+-----END CERTIFICATE-----", re.ASCII)


class AccessError(Exception):
    """There are no usable credentials. The message is for the person who started the process."""


class KubeconfigError(AccessError):
    """The kubeconfig, or a file that it names, cannot be used. The text says why."""


class _Context(ssl.SSLContext):
    """Applies ``tls-server-name`` to every handshake. kopf and the SOCKS connector have no option for it."""

    server_name = ""

    @override
    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        return super().wrap_bio(*args, **self._named(options))

    @override
    def wrap_socket(self, *args: Any, **options: Any) -> ssl.SSLSocket:
        return super().wrap_socket(*args, **self._named(options))

    def _named(self, options: dict[str, Any]) -> dict[str, Any]:
        return {**options, "server_hostname": self.server_name} if self.server_name else options


@dataclass(frozen=True, slots=True)
class Tls:
    """The client certificate, and the authority to verify the server, in PEM. Without ``authority``, that of
    the system is used."""

    authority: str = ""
    verify: bool = True
    server_name: str = ""
    certificate: bytes = field(default=b"", repr=False)

    def context(self) -> ssl.SSLContext:
        """Create an SSL context that verifies as Go does. Raises `AccessError` if a certificate cannot be
        used."""
        context = _Context(ssl.PROTOCOL_TLS_CLIENT)
        context.server_name = self.server_name
        # Without VERIFY_X509_STRICT, which Python has by default. It refuses the authorities of older
        # EKS and MicroK8s clusters.
        context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST | ssl.VERIFY_X509_PARTIAL_CHAIN
        context.hostname_checks_common_name = False
        part = "certificate-authority"
        try:
            if not self.verify:
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            elif self.authority:
                # The ssl module takes only ASCII, and bundles have comments in any language.
                context.load_verify_locations(cadata="\n".join(_CERTIFICATE.findall(self.authority)))
            else:
                context.load_default_certs()
            part = "client-certificate and client-key"
            if self.certificate:
                # The ssl module reads key pairs only from files, and on Windows only from closed ones.
                with tempfile.TemporaryDirectory() as private:
                    pair = Path(private, "pair.pem")
                    pair.write_bytes(self.certificate)
                    context.load_cert_chain(pair, password=_refuse_password)
        except (OSError, ValueError) as error:
            raise KubeconfigError(
                f"the certificates of the kubeconfig cannot be used: {part}: {error}"
            ) from error
        return context


def _refuse_password() -> str:
    raise ValueError("an encrypted key is not supported")


@dataclass(frozen=True, slots=True)
class Credentials:
    """The address of the server, and how to authenticate. ``authorization`` is the complete header."""

    server: str
    tls: Tls | None = None
    authorization: str = field(default="", repr=False)
    proxy: str = field(default="", repr=False)
    """The URL from the kubeconfig or the environment. It can contain a password."""
    namespace: str = "default"
    lifetime: float = LIFETIME
    """Seconds until the credentials should be read again."""
    impersonation: tuple[tuple[str, str], ...] = ()
    ssl_context: ssl.SSLContext | None = field(default=None, repr=False, compare=False)
    """The context for ``tls``, which `Login` adds."""

    @property
    def headers(self) -> list[tuple[str, str]]:
        """The headers of every request. A name can occur more than once."""
        authorization = [("Authorization", self.authorization)] if self.authorization else []
        return [*authorization, *self.impersonation]
