"""Credentials for an API server, for every program of this project. As in kubectl, they come from the
kubeconfig of a flag, from ``$KUBECONFIG``, from ``~/.kube/config``, or from the pod of this process.

The official ``kubernetes`` package loads them. Where it differs from kubectl, kubectl is right. The package
is slow to import, so only a login imports it.

:mod:`files`, :mod:`loader` and :mod:`plugin` say which parts of the package they replace, and why.

* Empty and missing files of ``$KUBECONFIG`` are skipped, but one has to exist. A path in a kubeconfig is
  relative to that file.
* ``--as``, ``--as-uid`` and ``--as-group`` each replace their field of the kubeconfig.
* A credential plugin does not run if the user also has a token, password or certificate.
* ``tls-server-name`` and ``insecure-skip-tls-verify`` apply. The certificate authority may be an intermediate
  one, and may lack key identifiers or key usage.
* The proxy is ``proxy-url``, or else ``$HTTPS_PROXY`` or ``$HTTP_PROXY``. Messages never show its password.
  ``$NO_PROXY`` lists domains, addresses, ``host:port`` pairs and address ranges. Loopback addresses need no
  entry. Neither exception applies to ``proxy-url``.
* Credentials are read again after a 401, when they expire, and every 10 minutes. Token files and
  ServiceAccounts are read every minute.
* A missing context, an undefined user, and fields that contradict each other are errors.
"""

from dataclasses import replace
from pathlib import Path
from typing import Final

from sharing_affinity.kubeconfig import files
from sharing_affinity.kubeconfig.credentials import AccessError, Credentials, KubeconfigError
from sharing_affinity.kubeconfig.files import Entry
lazy from sharing_affinity.kubeconfig import loader

__all__ = ["AccessError", "Credentials", "Entry", "find"]

SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def find(
    kubeconfig: str | None = None, context: str | None = None, impersonation: Entry | None = None
) -> Credentials:
    """Find the credentials to use now. Raises `AccessError`.

    ``impersonation`` replaces the fields ``as``, ``as-groups`` and ``as-uid`` of the user, one by one.
    """
    try:
        if paths := files.locate(kubeconfig):
            chosen = files.select(paths, context)
            return loader.of_context(
                replace(chosen, user=loader.with_flags(chosen.user, impersonation or {}))
            )
        if context is None and (SERVICE_ACCOUNT / "token").exists():
            headers = loader.impersonation(loader.with_flags({}, impersonation or {}))
            return replace(loader.of_pod(SERVICE_ACCOUNT), impersonation=tuple(headers))
    except OSError as error:
        raise KubeconfigError(f"cannot read {error.filename}: {error.strerror}") from error
    raise AccessError("there is no ~/.kube/config; set --kubeconfig or $KUBECONFIG")
