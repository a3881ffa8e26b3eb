"""Metrics and probes over HTTP: ``/metrics``, ``/healthz`` and ``/readyz``.

The health check calls the sockets that the kubelet uses, from within the process: starting a program for
each probe takes longer than the probe.
"""

import threading
from collections.abc import Callable, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import override

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest

from sharing_affinity.process.listening import listen

from .kubeletplugin.server import call
from .kubeletplugin.sockets import LiveInstance
from .proto import dra_v1_pb2, pluginregistration_v1_pb2

Check = Callable[[], str]
"""Returns what is wrong, "" for nothing."""
PATIENCE = 30.0
"""Seconds until a silent client is disconnected, since each has a thread."""
_CALL_TIMEOUT = 5.0


def serve(
    address: str, port: int, registry: CollectorRegistry, checks: Mapping[str, Check]
) -> Callable[[], None]:
    """Serve until the returned function is called. Raises OSError if the port is in use."""

    class Handler(BaseHTTPRequestHandler):
        timeout = PATIENCE

        def do_GET(self) -> None:
            path = self.path.partition("?")[0]
            if path == "/metrics":
                self._answer(200, CONTENT_TYPE_LATEST, generate_latest(registry))
            elif path in checks:
                problem = checks[path]()
                self._answer(503 if problem else 200, "text/plain", (problem or "ok").encode())
            else:
                self._answer(404, "text/plain", b"/metrics, /healthz or /readyz")

        def _answer(self, code: int, kind: str, body: bytes) -> None:
            self.send_response(code)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        @override
        def log_message(self, format: str, *arguments: object) -> None:
            """Log nothing."""

    server = ThreadingHTTPServer((address, port), Handler, bind_and_activate=False)
    server.socket.close()  # its own socket is for IPv4 only
    server.socket = listen(address, port)
    server.daemon_threads = True
    thread = threading.Thread(target=server.serve_forever, name="http", daemon=True)
    thread.start()

    def stop() -> None:
        server.shutdown()
        server.server_close()
        thread.join(timeout=5)

    return stop


def call_driver(instance: LiveInstance) -> None:
    """Call GetInfo, and NodePrepareResources without claims. Raises grpc.RpcError."""
    call(instance.registrar, pluginregistration_v1_pb2, "Registration", "GetInfo", _CALL_TIMEOUT)
    call(instance.endpoint, dra_v1_pb2, "DRAPlugin", "NodePrepareResources", _CALL_TIMEOUT)
