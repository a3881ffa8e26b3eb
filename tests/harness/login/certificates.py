"""Certificates for tests of logins, among them the imperfect ones that real clusters have."""

import datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import BestAvailableEncryption, Encoding, PrivateFormat

from e2e import pki

LOOPBACK = ("127.0.0.1", "localhost")
IDENTIFIERS = (x509.SubjectKeyIdentifier, x509.AuthorityKeyIdentifier)


def write(folder: Path) -> None:
    """Write NAME.crt and NAME.key of each certificate. NAME is its common name."""

    def issue(name: str, signer: pki.Identity | None = None, **options: Any) -> pki.Identity:
        identity = pki.sign(name, signer, is_authority=name.endswith("ca"), **options)
        identity.write(folder, name)
        return identity

    ca = issue("ca")
    issue("server", ca, hosts=LOOPBACK)
    issue("expired", ca, hosts=LOOPBACK, lifetime=datetime.timedelta(days=-1))
    issue("named", ca, hosts=["api.test"])
    issue("nameless", ca)
    alice = issue("alice", ca)
    encrypted = alice.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"phrase"))
    (folder / "encrypted.key").write_bytes(encrypted)
    issue("below-middle", issue("middle-ca", issue("other-ca")), hosts=LOOPBACK)
    issue("eks", issue("eks-ca", without=IDENTIFIERS), hosts=LOOPBACK, without=IDENTIFIERS)
    issue("microk8s", issue("microk8s-ca", without=[x509.KeyUsage]), hosts=LOOPBACK)
