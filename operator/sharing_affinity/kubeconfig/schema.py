"""The fields that a login reads, and the types and combinations that kubectl refuses.

The official loader checks neither. It would take ``insecure-skip-tls-verify: "false"`` for true.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/client-go/tools/clientcmd/validation.go
"""

from collections.abc import Collection
from typing import Any, Final

_CLUSTER: Final = {
    "server": str,
    "certificate-authority": str,
    "certificate-authority-data": str,
    "insecure-skip-tls-verify": bool,
    "tls-server-name": str,
    "proxy-url": str,
    "disable-compression": bool,
    "extensions": [{"name": str, "extension": object}],
}
_USER: Final = {
    "client-certificate": str,
    "client-certificate-data": str,
    "client-key": str,
    "client-key-data": str,
    "token": str,
    "tokenFile": str,
    "username": str,
    "password": str,
    "as": str,
    "as-uid": str,
    "as-groups": [str],
    "as-user-extra": {"*": [str]},
    "auth-provider": {"name": str, "config": {"id-token": str}},
    "exec": {
        "apiVersion": str,
        "command": str,
        "args": [str],
        "env": [{"name": str, "value": str}],
        "installHint": str,
        "interactiveMode": str,
        "provideClusterInfo": bool,
    },
}
KUBECONFIG: Final = {
    "current-context": str,
    "contexts": [{"name": str, "context": {"cluster": str, "user": str, "namespace": str}}],
    "clusters": [{"name": str, "cluster": _CLUSTER}],
    "users": [{"name": str, "user": _USER}],
}
EXEC_CREDENTIAL: Final = {
    "apiVersion": str,
    "status": {"token": str, "clientCertificateData": str, "clientKeyData": str, "expirationTimestamp": str},
}

_EXCLUSIVE: Final = (
    ("certificate-authority", "certificate-authority-data", "insecure-skip-tls-verify"),
    ("client-certificate", "client-certificate-data"),
    ("client-key", "client-key-data"),
    ("token", "username"),
    ("tokenFile", "username"),
    ("exec", "auth-provider"),
)
_TYPES: Final = {dict: "a mapping", list: "a list", str: "a string", bool: "true or false"}


def checked(value: Any, shape: Any, path: str = "") -> Any:
    """Return the fields of ``value`` that ``shape`` knows and that are not empty. Raises `ValueError` for a
    wrong type. Messages never quote a value, because it can be a secret."""
    if shape is object:
        return value
    expected = shape if isinstance(shape, type) else type(shape)
    if value is None:
        return expected()
    if not isinstance(value, expected):
        raise ValueError(f"{path.lstrip('.') or 'the document'} must be {_TYPES[expected]}")
    if isinstance(value, list):
        return [checked(item, shape[0], f"{path}[{index}]") for index, item in enumerate(value)]
    if isinstance(value, dict):
        fields = {
            str(name): checked(item, inner, f"{path}.{name}")
            for name, item in value.items()
            if item is not None and (inner := shape.get(name) or shape.get("*"))
        }
        # An empty way to log in is an error later, not an anonymous user.
        return {name: item for name, item in fields.items() if item or name in ("exec", "auth-provider")}
    return value


def check_combination(fields: Collection[str]) -> None:
    """Raise `ValueError` if these fields of a cluster and a user contradict each other."""
    for group in _EXCLUSIVE:
        if len(present := [name for name in group if name in fields]) > 1:
            raise ValueError(f"{' and '.join(present)} cannot be used together")
    for name in ("as-uid", "as-groups", "as-user-extra"):
        if name in fields and "as" not in fields:
            raise ValueError(f'{name} needs a user name in "as"')
