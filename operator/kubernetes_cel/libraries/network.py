"""`ip("10.0.0.1")` and `cidr("10.0.0.0/8")`: addresses and networks, by the strict rules of Go's net/netip.

No leading zeros in octets, no zones, no IPv4-mapped IPv6 addresses. A network keeps the address it was
written with: `cidr("10.1.2.3/8")` is not `cidr("10.0.0.0/8")` until `masked()`.
"""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface, ip_interface
from typing import Any, ClassVar, override

from kubernetes_cel import costs, types
from kubernetes_cel.costs import NOMINAL
from kubernetes_cel.declarations import Function, Library, Overload, member
from kubernetes_cel.errors import EvaluationError, no_such_overload
from kubernetes_cel.types import Type

IP_TYPE = types.opaque("net.IP")
CIDR_TYPE = types.opaque("net.CIDR")

_BITS = re.compile(r"(?:0|[1-9][0-9]{0,2})\Z")


@dataclass(slots=True, eq=False)
class IP:
    """An address."""

    cel_type: ClassVar[Type] = IP_TYPE
    address: IPv4Address | IPv6Address

    def cel_equal(self, other: Any) -> bool:
        """The same address; anything else cannot be compared."""
        if type(other) is not IP:
            raise no_such_overload()
        return self.address == other.address

    def cel_size(self) -> int:
        """Bytes."""
        return self.address.max_prefixlen // 8

    @override
    def __str__(self) -> str:
        return str(self.address)


@dataclass(slots=True, eq=False)
class CIDR:
    """A network as it was written: an address and a prefix length."""

    cel_type: ClassVar[Type] = CIDR_TYPE
    written: IPv4Interface | IPv6Interface

    @property
    def prefix(self) -> int:
        """The length of the prefix in bits."""
        return self.written.network.prefixlen

    def cel_equal(self, other: Any) -> bool:
        """The same address and length; anything else cannot be compared."""
        if type(other) is not CIDR:
            raise no_such_overload()
        return self.written == other.written

    def cel_size(self) -> int:
        """Bytes of the prefix."""
        return -(-self.prefix // 8)

    @override
    def __str__(self) -> str:
        return str(self.written)


def _address(text: str) -> IPv4Address | IPv6Address:
    if "%" in text:
        raise ValueError("zone value is not allowed")
    if ":" not in text:
        return IPv4Address(text)
    address = IPv6Address(text)
    if address.ipv4_mapped is not None:
        raise ValueError("IPv4-mapped IPv6 address is not allowed")
    return address


def parse_ip(text: str) -> IP:
    """`ip(text)`"""
    try:
        return IP(_address(text))
    except ValueError as e:
        raise EvaluationError(f'IP Address "{text}" parse error during conversion from string: {e}') from None


def parse_cidr(text: str) -> CIDR:
    """`cidr(text)`"""
    address, _, bits = text.rpartition("/")
    try:
        if not _BITS.match(bits):
            raise ValueError("a network ends with / and the length of its prefix")
        return CIDR(ip_interface((_address(address), int(bits))))
    except ValueError as e:
        problem = "network address parse error during conversion from string"
        raise EvaluationError(f'"{text}": {problem}: {e}') from None


def _valid(parse: Any) -> Any:
    def check(text: str) -> bool:
        try:
            parse(text)
        except EvaluationError:
            return False
        return True

    return check


def _contains(network: CIDR, ip: IP) -> bool:
    return ip.address in network.written.network


def _contains_network(network: CIDR, inner: CIDR) -> bool:
    return network.prefix <= inner.prefix and inner.written.ip in network.written.network


def _masked(network: CIDR) -> CIDR:
    return CIDR(ip_interface(network.written.network))


def _is_mask(network: CIDR) -> bool:
    return network.written.ip == network.written.network.network_address


def _is_link_local_multicast(ip: IP) -> bool:
    if ip.address.version == 4:
        return int(ip.address) >> 8 == 0xE00000
    return int(ip.address) >> 112 & 0xFF0F == 0xFF02


def _is_global_unicast(ip: IP) -> bool:
    """Private addresses are: only those with a special role are not."""
    at = ip.address
    special = at.is_multicast or at.is_unspecified or at.is_loopback or at.is_link_local
    return not special and at != IPv4Address("255.255.255.255")


def _of_ip(name: str, id_: str, result: Type, impl: Any) -> Function:
    return Function(name, (member(id_, (IP_TYPE,), result, impl),), cost=NOMINAL)


_S, _B = types.string, types.bool_

LIBRARY = Library(
    "kubernetes.net",
    functions=(
        Function(
            "ip",
            (
                Overload("string_to_ip", (_S,), IP_TYPE, parse_ip),
                member("cidr_ip", (CIDR_TYPE,), IP_TYPE, lambda network: IP(network.written.ip)),
            ),
            cost=costs.IP,
        ),
        Function("isIP", (Overload("is_ip", (_S,), _B, _valid(parse_ip)),), cost=costs.PARSE_ARGUMENT),
        Function(
            "ip.isCanonical",
            (Overload("ip_is_canonical", (_S,), _B, lambda text: str(parse_ip(text)) == text),),
            cost=costs.CANONICAL,
        ),
        _of_ip("family", "ip_family", types.int_, lambda ip: ip.address.version),
        _of_ip("isUnspecified", "ip_is_unspecified", _B, lambda ip: ip.address.is_unspecified),
        _of_ip("isLoopback", "ip_is_loopback", _B, lambda ip: ip.address.is_loopback),
        _of_ip("isLinkLocalMulticast", "ip_is_link_local_multicast", _B, _is_link_local_multicast),
        _of_ip("isLinkLocalUnicast", "ip_is_link_local_unicast", _B, lambda ip: ip.address.is_link_local),
        _of_ip("isGlobalUnicast", "ip_is_global_unicast", _B, _is_global_unicast),
        Function(
            "string",
            (
                Overload("ip_to_string", (IP_TYPE,), _S, str),
                Overload("cidr_to_string", (CIDR_TYPE,), _S, str),
            ),
        ),
        Function(
            "cidr", (Overload("string_to_cidr", (_S,), CIDR_TYPE, parse_cidr),), cost=costs.PARSE_ARGUMENT
        ),
        Function("isCIDR", (Overload("is_cidr", (_S,), _B, _valid(parse_cidr)),), cost=costs.PARSE_ARGUMENT),
        Function(
            "containsIP",
            (
                member(
                    "cidr_contains_ip_string",
                    (CIDR_TYPE, _S),
                    _B,
                    lambda network, text: _contains(network, parse_ip(text)),
                ),
                member("cidr_contains_ip_ip", (CIDR_TYPE, IP_TYPE), _B, _contains),
            ),
            cost=costs.CONTAINS_IP,
        ),
        Function(
            "containsCIDR",
            (
                member(
                    "cidr_contains_cidr_string",
                    (CIDR_TYPE, _S),
                    _B,
                    lambda network, text: _contains_network(network, parse_cidr(text)),
                ),
                member("cidr_contains_cidr", (CIDR_TYPE, CIDR_TYPE), _B, _contains_network),
            ),
            cost=costs.CONTAINS_CIDR,
        ),
        Function(
            "prefixLength",
            (member("cidr_prefix_length", (CIDR_TYPE,), types.int_, lambda n: n.prefix),),
            cost=NOMINAL,
        ),
        Function("masked", (member("cidr_masked", (CIDR_TYPE,), CIDR_TYPE, _masked),), cost=NOMINAL),
        Function("isMask", (member("cidr_is_mask", (CIDR_TYPE,), types.bool_, _is_mask),), cost=NOMINAL),
    ),
    types=(IP_TYPE, CIDR_TYPE),
)
