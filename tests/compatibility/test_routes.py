"""The running programs answer at each HTTP route that the manual and the manifests name."""

import json
import ssl
import subprocess
import sys
import tempfile
import urllib.request

from harness.control_plane import operator, webhook
from harness.control_plane.operator import eventually

from e2e.local import free_ports

OF_EACH_PROGRAM = ("/healthz", "/readyz", "/metrics")
OF_THE_WEBHOOK = ("/drivers", "/slices")


def check_get(program, port):
    def answers(route):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{route}", timeout=30) as answer:
                return answer.status == 200
        except OSError as error:
            return getattr(error, "code", 0) == 503  # the route exists, and says "not ready"

    for route in OF_EACH_PROGRAM:
        eventually(f"{route} of the {program}", lambda route=route: answers(route))


def test_driver(control_plane):
    (port,) = free_ports(1)
    # The name of the folder has to be short enough for Unix sockets.
    with tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as root:
        argv = [sys.executable, "-m", "affinity_driver", "run", "--node-name=routes", "--no-publish"]
        argv += [f"--kubelet-root-dir={root}", f"--cdi-dir={root}/cdi", f"--metrics-port={port}"]
        with subprocess.Popen([*argv, f"--kubeconfig={control_plane.kubeconfig}"]) as driver:
            try:
                check_get("driver", port)
            finally:
                driver.kill()


def test_operator_and_webhook(control_plane):
    with operator.running(operator.install(control_plane)) as process:
        check_get("operator", process.port)
    try:
        with webhook.serving(control_plane, webhook.install(control_plane)) as process:
            check_get("webhook", process.port)
            for route in OF_THE_WEBHOOK:
                assert not review(process.admission, route)["allowed"]
    finally:
        webhook.remove(control_plane)


def review(port, route):
    """Ask about an object whose extractor does not compile."""
    kind = f"SharingAffinity{route[1:-1].title()}"
    body = {**webhook.slice_of("pool", {"key": "nonsense("}, name="nic.example.com"), "kind": kind}
    resource = {"group": "sharingaffinity.dev", "version": "v1alpha1", "resource": f"{kind.lower()}s"}
    request = {"uid": "1", "operation": "CREATE", "resource": resource, "userInfo": {}, "object": body}
    data = json.dumps({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request})
    post = urllib.request.Request(
        f"https://127.0.0.1:{port}{route}", data.encode(), {"Content-Type": "application/json"}
    )
    with urllib.request.urlopen(post, timeout=60, context=ssl._create_unverified_context()) as answer:
        return json.load(answer)["response"]
