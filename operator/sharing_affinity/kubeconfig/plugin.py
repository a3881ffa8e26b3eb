"""Runs the credential plugin (``exec``) of a kubeconfig.

The official package hides a plugin's prompts when the output is piped, and continues without credentials when
the plugin fails.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/client-go/plugin/pkg/client/auth/exec/exec.go
"""

import base64
import json
import math
import os
import shutil
import subprocess
import sys
from datetime import datetime
from typing import Any, Final, NamedTuple

from sharing_affinity.kubeconfig import schema
from sharing_affinity.kubeconfig.credentials import KubeconfigError
from sharing_affinity.kubeconfig.files import Entry, parse

PLUGIN_TIMEOUT: Final = 120.0
"""Maximum seconds for a credential plugin, which may wait for a person to log in."""

_VERSIONS: Final = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")


class Issued(NamedTuple):
    """A token, a certificate with its key, or both. ``expires`` is in seconds since the epoch."""

    token: str
    certificate: bytes
    expires: float


def run(plugin: Entry, cluster: Entry, authority: bytes) -> Issued:
    """Run a plugin. Its prompts and errors go to stderr. Raises `KubeconfigError`, `ValueError`."""
    if "command" not in plugin:
        raise ValueError("exec has no command")
    named = f"credential plugin {plugin['command']}"
    version, mode = plugin.get("apiVersion", ""), plugin.get("interactiveMode")
    if version not in _VERSIONS:
        raise KubeconfigError(f'{named}: apiVersion "{version}" is not supported; use {_VERSIONS[0]}')
    interactive = sys.stdin is not None and sys.stdin.isatty() and mode != "Never"
    if mode == "Always" and not interactive:
        raise KubeconfigError(f"{named}: interactiveMode is Always, but standard input is not a terminal")
    spec: dict[str, Any] = {"interactive": interactive}
    if "provideClusterInfo" in plugin:
        spec["cluster"] = _cluster_info(cluster, authority)
    info = {"apiVersion": version, "kind": "ExecCredential", "spec": spec}
    environment = {item["name"]: item.get("value", "") for item in plugin.get("env", ()) if "name" in item}
    program = plugin["command"]
    if sys.platform == "win32":  # subprocess finds only NAME.exe, and kubectl also NAME.cmd
        program = shutil.which(program) or program
    try:
        done = subprocess.run(
            [program, *plugin.get("args", ())],
            env={**os.environ, **environment, "KUBERNETES_EXEC_INFO": json.dumps(info)},
            stdin=None if interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            timeout=PLUGIN_TIMEOUT,
        )
    except OSError as error:
        hint = " ".join(plugin.get("installHint", "").split())
        raise KubeconfigError(f"{named}: {error.strerror}. {hint}".rstrip(". ")) from error
    except subprocess.TimeoutExpired:
        raise KubeconfigError(f"{named}: no answer in {PLUGIN_TIMEOUT:.0f} s") from None
    if done.returncode:
        raise KubeconfigError(f"{named} failed with exit code {done.returncode}")
    try:
        return _issued(schema.checked(parse(done.stdout), schema.EXEC_CREDENTIAL), version)
    except ValueError as error:
        raise KubeconfigError(f"{named} did not print an ExecCredential: {error}") from error


def _cluster_info(cluster: Entry, authority: bytes) -> Entry:
    names = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression")
    info = {name: cluster[name] for name in names if name in cluster}
    if authority:
        info["certificate-authority-data"] = base64.b64encode(authority).decode()
    extensions = {item.get("name"): item.get("extension") for item in cluster.get("extensions", ())}
    return {**info, "config": extensions.get("client.authentication.k8s.io/exec")}


def _issued(answer: Entry, version: str) -> Issued:
    if answer.get("apiVersion", version) != version:
        raise ValueError(f"apiVersion must be {version}")
    status = answer.get("status", {})
    pair = [status[name] for name in ("clientCertificateData", "clientKeyData") if name in status]
    if len(pair) == 1 or not (pair or "token" in status):
        raise ValueError("status must have a token, or a certificate with its key")
    stamp = status.get("expirationTimestamp")
    expires = datetime.fromisoformat(stamp).timestamp() if stamp else math.inf
    return Issued(status.get("token", ""), "\n".join(pair).encode(), expires)
