"""A stand-in for an API server, which answers lists and gets from a dump.

A control plane needs minutes to store 50,000 objects, and a benchmark of a command measures no server.
Selectors are ignored, and all kinds exist.
"""

import json
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

Json = dict[str, Any]
VERSION = {"major": "1", "minor": "37", "gitVersion": "v1.37.0"}
NOT_FOUND = {"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}


class Store:
    """The objects of a dump, by the plural of their kind and by name."""

    def __init__(self, objects: Iterable[Json]) -> None:
        self._objects: dict[str, dict[tuple[str, str], Json]] = defaultdict(dict)
        for raw in objects:
            plural = raw["kind"].lower() + ("es" if raw["kind"].endswith("s") else "s")
            self._objects[plural][raw["metadata"].get("namespace", ""), raw["metadata"]["name"]] = raw

    def get(self, url: str) -> Json | None:
        """Return the answer to a GET request, or None if the object does not exist."""
        path, query = urlsplit(url).path, dict(parse_qsl(urlsplit(url).query))
        if path == "/version":
            return VERSION
        words, namespace = path.split("/")[3 if path.startswith("/api/") else 4 :], ""
        if not words:
            plurals = {*self._objects, "devicetaintrules", "sharingaffinityslices"}
            return {"resources": [{"name": plural} for plural in plurals]}
        if words[0] == "namespaces" and len(words) > 2:
            namespace, words = words[1], words[2:]
        objects = self._objects.get(words[0], {})
        if len(words) > 1:
            return objects.get((namespace, words[1]))
        items = [raw for key, raw in objects.items() if namespace in ("", key[0])]
        start = int(query.get("continue", 0))
        end = start + int(query.get("limit", len(items)))
        metadata = {"resourceVersion": "1", "continue": str(end) if end < len(items) else ""}
        return {"metadata": metadata, "items": items[start:end]}


@contextmanager
def serving(objects: Iterable[Json], kubeconfig: Path) -> Iterator[None]:
    """Serve the objects on a local port for the time of a block, and write a kubeconfig for that port."""
    store = Store(objects)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            answer = store.get(self.path)
            body = json.dumps(answer or NOT_FOUND).encode()
            self.send_response(200 if answer else 404)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        config = {
            "clusters": [{"name": "dump", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
            "contexts": [{"name": "dump", "context": {"cluster": "dump"}}],
            "current-context": "dump",
        }
        kubeconfig.write_text(json.dumps(config))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
