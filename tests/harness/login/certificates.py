"""Certificates for tests of logins, among them the imperfect ones that real clusters have."""

from __future__ import annotations

import datetime
import ipaddress
from collections.abc import Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

LOOPBACK = (x509.IPAddress(ipaddress.ip_address("127.0.0.1")), x509.DNSName("localhost"))
PEM = serialization.Encoding.PEM


def write(folder: Path) -> None:
    """Write NAME.crt and NAME.key of each certificate. NAME is its common name."""
    keys: dict[str, ec.EllipticCurvePrivateKey] = {}

    def issue(
        name: str,
        issuer: str,
        hosts: Sequence[x509.GeneralName] = (),
        *,
        identifiers: bool = True,
        usage: bool = True,
        days: int = 1,
    ) -> None:
        key = keys[name] = ec.generate_private_key(ec.SECP256R1())
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(x509.Name.from_rfc4514_string(f"CN={name}"))
            .issuer_name(x509.Name.from_rfc4514_string(f"CN={issuer}"))
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(days=2))
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(x509.BasicConstraints(name.endswith("ca"), None), True)
        )
        if name.endswith("ca") and usage:
            signing = x509.KeyUsage(True, False, False, False, False, True, True, False, False)
            builder = builder.add_extension(signing, True)
        if identifiers:
            own = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
            signer = x509.AuthorityKeyIdentifier.from_issuer_public_key(keys[issuer].public_key())
            builder = builder.add_extension(own, False).add_extension(signer, False)
        if hosts:
            builder = builder.add_extension(x509.SubjectAlternativeName(hosts), False)
        (folder / f"{name}.crt").write_bytes(builder.sign(keys[issuer], hashes.SHA256()).public_bytes(PEM))
        write_key(name, key, serialization.NoEncryption())

    def write_key(
        name: str, key: ec.EllipticCurvePrivateKey, encryption: serialization.KeySerializationEncryption
    ) -> None:
        (folder / f"{name}.key").write_bytes(
            key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, encryption)
        )

    issue("ca", "ca")
    issue("server", "ca", LOOPBACK)
    issue("expired", "ca", LOOPBACK, days=-1)
    issue("named", "ca", [x509.DNSName("api.test")])
    issue("nameless", "ca")
    issue("alice", "ca")
    write_key("encrypted", keys["alice"], serialization.BestAvailableEncryption(b"phrase"))
    issue("other-ca", "other-ca")
    issue("middle-ca", "other-ca")
    issue("below-middle", "middle-ca", LOOPBACK)
    issue("eks-ca", "eks-ca", identifiers=False)
    issue("eks", "eks-ca", LOOPBACK, identifiers=False)
    issue("microk8s-ca", "microk8s-ca", usage=False)
    issue("microk8s", "microk8s-ca", LOOPBACK)
