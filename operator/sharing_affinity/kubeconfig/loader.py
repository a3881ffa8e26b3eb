"""Turns a context or a ServiceAccount into credentials, with the loaders of the official package.

The kubeconfig loader does not get these fields:

* Inline certificates and keys. It would keep them in temporary files, which a killed process leaves behind.
* ``exec``. See `plugin`.
* ``auth-provider``. It would renew an OIDC token without verifying the certificate of the issuer.
"""

import base64
import json
import os
import re
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final
from urllib.parse import quote

from kubernetes.client.configuration import Configuration
from kubernetes.config import ConfigException
from kubernetes.config.incluster_config import InClusterConfigLoader
from kubernetes.config.kube_config import KubeConfigLoader

from sharing_affinity.kubeconfig import addresses, plugin, schema
from sharing_affinity.kubeconfig.credentials import LIFETIME, AccessError, Credentials, KubeconfigError, Tls
from sharing_affinity.kubeconfig.files import Context, Entry

TOKEN_FILE_LIFETIME: Final = 60.0
_WITHHELD: Final = frozenset(
    {"certificate-authority-data", "client-certificate-data", "client-key-data", "exec", "auth-provider"}
)


def of_pod(folder: Path) -> Credentials:
    """Log in with the ServiceAccount that is mounted at ``folder``. Raises `KubeconfigError`, `OSError`."""
    if not os.environ.get("KUBERNETES_SERVICE_HOST"):
        raise KubeconfigError("this pod does not know the API server: KUBERNETES_SERVICE_HOST is not set")
    loaded = Configuration()
    environment = {"KUBERNETES_SERVICE_PORT": "443", **os.environ}
    try:
        InClusterConfigLoader(folder / "token", folder / "ca.crt", environ=environment).load_and_set(loaded)
        return Credentials(
            loaded.host,
            Tls((folder / "ca.crt").read_text(errors="replace")),
            _authorization(loaded),
            addresses.proxy(loaded.host, None, os.environ),
            (folder / "namespace").read_text().strip(),
            TOKEN_FILE_LIFETIME,
        )
    except (ConfigException, ValueError) as error:
        raise KubeconfigError(f"cannot log in with the ServiceAccount in {folder}: {error}") from error


def of_context(context: Context) -> Credentials:
    """Log in as the user of a context. Raises `KubeconfigError`, `OSError`."""
    cluster, user = context.cluster, context.user
    try:
        schema.check_combination({*cluster, *user})
        server = addresses.server(cluster["server"])
        found = Credentials(
            server,
            proxy=addresses.proxy(server, cluster.get("proxy-url"), os.environ),
            namespace=context.namespace,
            impersonation=tuple(impersonation(user)),
        )
        if server.startswith("https:"):  # kubectl sends no credentials without TLS
            found = _authenticated(found, cluster, user)
        for name, value in found.headers:
            if re.search(r"[\x00-\x1f\x7f]", value):
                raise ValueError(f"the value for the header {name} has a line break or a control character")
    except (ConfigException, ValueError) as error:
        raise KubeconfigError(f"{context.source} is not a valid kubeconfig: {error}") from error
    return found


def _authenticated(found: Credentials, cluster: Entry, user: Entry) -> Credentials:
    authority = _pem(cluster, "certificate-authority")
    if certificate := _pem(user, "client-certificate"):
        certificate += b"\n" + _pem(user, "client-key")
    loaded = _load(cluster, user)
    authorization = _authorization(loaded)
    lifetime = TOKEN_FILE_LIFETIME if "tokenFile" in user else LIFETIME
    issued = None
    if "auth-provider" in user and not authorization:
        issued = _oidc(user["auth-provider"])
    elif "exec" in user and not authorization and not certificate:
        issued = plugin.run(user["exec"], cluster, authority)
    if issued is not None:
        authorization = f"Bearer {issued.token}" if issued.token else ""
        certificate = certificate or issued.certificate
        # At least a second: with a wrong clock, every request would run the plugin.
        lifetime = min(lifetime, max(1.0, issued.expires - time.time()))
    tls = Tls(
        authority.decode(errors="replace"), loaded.verify_ssl, loaded.tls_server_name or "", certificate
    )
    return replace(found, tls=tls, authorization=authorization, lifetime=lifetime)


def _load(cluster: Entry, user: Entry) -> Configuration:
    cluster, user = ({name: entry[name] for name in entry.keys() - _WITHHELD} for entry in (cluster, user))
    user = {"password": "", **user}
    if "tokenFile" in user and os.access(user["tokenFile"], os.R_OK):
        user.pop("token", None)  # the loader prefers the token, kubectl the file
    if "username" in user:  # the loader encodes them as Latin-1, kubectl as UTF-8
        user |= {name: user[name].encode().decode("latin-1") for name in ("username", "password")}
    content = {
        "contexts": [{"name": "chosen", "context": {"cluster": "chosen", "user": "chosen"}}],
        "clusters": [{"name": "chosen", "cluster": cluster}],
        "users": [{"name": "chosen", "user": user}],
    }
    loaded = Configuration()
    KubeConfigLoader(content, "chosen").load_and_set(loaded)
    if "tokenFile" in user and not _authorization(loaded):
        raise KubeconfigError(f"tokenFile {user['tokenFile']} is empty")
    return loaded


def _authorization(loaded: Configuration) -> str:
    """Return the header, without the white space that the loaders keep from a token file."""
    scheme, _, secret = loaded.api_key.get("BearerToken", "").partition(" ")
    secret = secret.strip().removeprefix("Bearer ")
    return f"{scheme.capitalize()} {secret}" if secret else ""


def _pem(owner: Entry, name: str) -> bytes:
    """Read a certificate or key from the entry, or from the file that it names. Empty if there is neither."""
    if name in owner:
        if not (content := Path(owner[name]).read_bytes()):
            raise KubeconfigError(f"{name} {owner[name]} is empty")
        return content
    try:
        return base64.b64decode("".join(owner.get(f"{name}-data", "").split()), validate=True)
    except ValueError:
        raise ValueError(f"{name}-data is not base64") from None


def _oidc(provider: Entry) -> plugin.Issued:
    if (name := provider.get("name")) != "oidc":
        raise KubeconfigError(f"auth-provider {name} is not supported; use a credential plugin (exec)")
    token = provider.get("config", {}).get("id-token", "")
    try:
        expires = float(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"])
    except LookupError, TypeError, ValueError:
        expires = 0.0
    if expires <= time.time():
        raise KubeconfigError(
            "auth-provider oidc: the id-token is missing, invalid or expired, and renewing it is not "
            "supported; run `kubectl version` to renew it, or use a credential plugin (exec)"
        )
    return plugin.Issued(token, b"", expires)


def with_flags(user: Entry, flags: Entry) -> Entry:
    """Apply the flags for impersonation. Raises `AccessError`, which blames them and not the kubeconfig."""
    if flags and "as" not in {*user, *flags}:
        raise AccessError("--as-group and --as-uid need --as")
    if not all(value.isprintable() for _, value in impersonation(flags)):
        raise AccessError("--as, --as-group and --as-uid cannot have a line break or a control character")
    return {**user, **flags}


def impersonation(user: Entry) -> Iterator[tuple[str, str]]:
    if "as" in user:
        yield "Impersonate-User", user["as"]
    if "as-uid" in user:
        yield "Impersonate-Uid", user["as-uid"]
    for group in user.get("as-groups", ()):
        yield "Impersonate-Group", group
    for key, values in user.get("as-user-extra", {}).items():
        for value in values:
            yield f"Impersonate-Extra-{quote(key, safe='')}", value
