"""A second kube-scheduler that is 15 s behind: it needs 0.25 s for a pod, and 60 pods fill its queue."""

import json
import threading
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from e2e.errors import ApiError
from harness.control_plane.operator import eventually
from harness.control_plane.scheduler import PICKY, second_scheduler

CYCLE, FILLERS = 0.25, 60


class _Extender(BaseHTTPRequestHandler):
    def do_POST(self):
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        time.sleep(CYCLE)
        with suppress(ConnectionError):  # the scheduler has ended
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"NodeNames": asked["NodeNames"]}).encode())

    def log_message(self, *_):
        pass


@contextmanager
def long_queue(stage, folder, priority):
    """The pods in the queue have ``priority``, and no claims."""
    stop = threading.Event()

    def fill():
        while not stop.wait(CYCLE):
            pods = stage.pods("filler")
            for pod in (bound := [pod for pod in pods if pod["spec"].get("nodeName")]):
                with suppress(ApiError):
                    stage.delete_pod(pod["metadata"]["name"])
            for _ in range(FILLERS - len(pods) + len(bound)):
                stage.add_pod(
                    "filler", templates=(), cpu="0", schedulerName=PICKY, **stage.priority(priority)
                )

    with ThreadingHTTPServer(("127.0.0.1", 0), _Extender) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        extender = {"urlPrefix": url, "filterVerb": "filter", "nodeCacheCapable": True}
        with second_scheduler(stage, folder, extenders=[extender]):
            (filler := threading.Thread(target=fill)).start()
            try:
                eventually("a full queue", lambda: len(stage.pods("filler")) >= FILLERS)
                yield
            finally:
                stop.set()
                filler.join()
        server.shutdown()
