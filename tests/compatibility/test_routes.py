"""The running programs answer at each HTTP route of the public surface."""

import json
import ssl
import urllib.request

from harness.control_plane import operator, webhook
from harness.control_plane.operator import eventually

from e2e.local import free_ports
from tools import surface


def routes(program, method):
    found = [item.split()[-1] for item in surface.listed() if item.startswith(f"route {program} {method} ")]
    assert found
    return found


def check_get(program, port):
    def answers(route):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{route}", timeout=30) as answer:
                return answer.status == 200
        except OSError as error:
            return getattr(error, "code", 0) == 503  # the route exists, and says "not ready"

    for route in routes(program, "GET"):
        eventually(f"{route} of the {program}", lambda route=route: answers(route))


def test_driver(run_driver):
    (port,) = free_ports(1)
    run_driver(f"--metrics-port={port}")
    check_get("driver", port)


def test_operator_and_webhook(control_plane):
    with operator.running(operator.install(control_plane)) as process:
        check_get("operator", process.port)
    try:
        with webhook.serving(control_plane, webhook.install(control_plane)) as process:
            check_get("webhook", process.port)
            for route in routes("webhook", "POST"):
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
