"""An endpoint and proxies on loopback that record who arrives, and by which way. They serve no API."""

import contextlib
import select
import socket
import socketserver
import ssl
import threading
from collections.abc import Callable
from http.client import parse_headers
from pathlib import Path
from typing import Any, BinaryIO


class Endpoints(contextlib.ExitStack):
    """``arrived`` has one entry per request, and ``bodies`` its body. ``tunnels`` has the target and the
    credentials of each connection to a proxy. ``statuses`` are the next answers; all others are 200."""

    def __init__(self, certificates: Path) -> None:
        super().__init__()
        self._certificates = certificates
        self._port = 0
        self.arrived: list[dict[str, Any]] = []
        self.bodies: list[bytes] = []
        self.tunnels: list[tuple[str, ...]] = []
        self.statuses: list[int] = []

    def server(self, certificate: str | None = "server") -> int:
        """Start the endpoint and return its port. Proxies connect to it, whatever target a client names."""
        self._port = self._listen(self._record, certificate)
        return self._port

    def proxy(self, kind: str) -> int:
        """Start a proxy and return its port. ``kind`` is http, https or socks5."""
        return self._listen(
            self._socks if kind == "socks5" else self._connect, "server" if kind == "https" else None
        )

    def answering(self, answer: bytes) -> int:
        """Start a broken proxy, which has one answer to everything, and return its port."""
        return self._listen(lambda peer, _: peer.recv(65536) and peer.sendall(answer), None)

    def _listen(self, serve: Callable[[socket.socket, BinaryIO], object], certificate: str | None) -> int:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        if certificate:
            tls.load_cert_chain(*(self._certificates / f"{certificate}.{end}" for end in ("crt", "key")))
            tls.load_verify_locations(self._certificates / "ca.crt")
            tls.verify_mode = ssl.CERT_OPTIONAL
            tls.sni_callback = lambda peer, name, _: setattr(peer, "asked_for", name and name.lower())

        def handle(plain: socket.socket, *_: object) -> None:
            with (
                contextlib.suppress(OSError, ValueError),  # a client that gives up records nothing
                tls.wrap_socket(plain, server_side=True) if certificate else plain as peer,
                peer.makefile("rb") as stream,
            ):
                serve(peer, stream)

        server = self.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), handle))
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        return server.server_address[1]

    def _record(self, peer: socket.socket, stream: BinaryIO) -> None:
        _, path, _ = stream.readline().decode().split()
        headers = parse_headers(stream)
        self.bodies.append(stream.read(int(headers.get("Content-Length", 0))))
        certificate = peer.getpeercert() if isinstance(peer, ssl.SSLSocket) else None
        identity = ("authorization", "proxy-authorization", "impersonate-")
        self.arrived.append(
            {name: headers.get_all(name) for name in map(str.lower, headers) if name.startswith(identity)}
            | {
                "path": path.partition("?")[0],
                "certificate": certificate and certificate["subject"],
                "server name": getattr(peer, "asked_for", None),
            }
        )
        status = self.statuses.pop(0) if self.statuses else 200
        peer.sendall(
            b"HTTP/1.1 %d Recorded\r\nContent-Type: application/json\r\nContent-Length: 2\r\n"
            b"Retry-After: 0\r\nConnection: close\r\n\r\n{}" % status
        )

    def _connect(self, peer: socket.socket, stream: BinaryIO) -> None:
        _, target, _ = stream.readline().decode().lower().split()
        secrets = [value for name, value in parse_headers(stream).items() if "authorization" in name.lower()]
        self.tunnels.append((target, *secrets))
        peer.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        self._relay(peer)

    def _socks(self, peer: socket.socket, stream: BinaryIO) -> None:
        """RFC 1928, with the passwords of RFC 1929."""

        def counted() -> bytes:
            return stream.read(int.from_bytes(stream.read(1)))

        if stream.read(1) != b"\5":
            return
        secrets = []
        if 2 in counted():
            peer.sendall(b"\5\2")
            stream.read(1)
            secrets = [counted().decode(), counted().decode()]
            peer.sendall(b"\1\0")
        else:
            peer.sendall(b"\5\0")
        host = counted().decode() if stream.read(4).endswith(b"\3") else socket.inet_ntoa(stream.read(4))
        self.tunnels.append((f"{host}:{int.from_bytes(stream.read(2))}", *secrets))
        peer.sendall(b"\5\0\0\1" + bytes(6))
        self._relay(peer)

    def _relay(self, peer: socket.socket) -> None:
        with socket.create_connection(("127.0.0.1", self._port)) as server:
            other = {peer: server, server: peer}
            while True:
                for source in select.select(list(other), [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    other[source].sendall(data)
