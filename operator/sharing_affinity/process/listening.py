"""Opens the listening sockets of operator, webhook and driver.

A pod has an IPv4 address, an IPv6 address or both, and the kernel of its node may have no IPv6 at all.
"""

import socket


def listen(host: str, port: int) -> socket.socket:
    """Listen on ``host``, or on all IPv4 and IPv6 addresses if ``host`` is empty. Raises OSError."""
    if not host and socket.has_dualstack_ipv6():
        return socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
    # Of a name with several addresses, IPv4 sorts first.
    family, *_, address = min(socket.getaddrinfo(host.strip("[]") or "0.0.0.0", port))
    return socket.create_server(address, family=family)
