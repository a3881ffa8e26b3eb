"""The conversion of extended resources on a real control plane, and pods that ask for such resources."""

import json
import random
import ssl
import threading
from base64 import b64encode
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from e2e import local
from e2e.cluster import wait_for
from e2e.errors import ApiError
from e2e.names import fresh_namespace
from e2e.product import MANIFESTS
from harness.control_plane.operator import MERGE, Site, eventually
from harness.login import certificates
from sharing_affinity.api.names import EXTENDED_RESOURCES_LABEL as LABEL
from sharing_affinity.api.sharing.extended_resources import implicit_name

COMPONENT = MANIFESTS / "components/extended-resources"
CLASSES = "/apis/resource.k8s.io/v1/deviceclasses"
CONVERT, KEEP = {LABEL: "convert"}, {LABEL: "keep"}
NEW_PODS = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}


def turn_on(cluster):
    cluster.kubectl("apply", "--server-side", "--force-conflicts", "-k", str(COMPONENT))


def turn_off(cluster):
    cluster.kubectl("delete", "--ignore-not-found", "-k", str(COMPONENT))


@contextmanager
def turned_on(cluster):
    """The component alone. `label` waits until it is in force."""
    turn_on(cluster)
    try:
        yield cluster
    finally:
        turn_off(cluster)


def label(cluster, device_class, namespace="default"):
    """Opt a class in, and wait until new pods are converted."""
    cluster.request(
        "PATCH", f"{CLASSES}/{device_class}", {"metadata": {"labels": CONVERT}}, content_type=MERGE
    )
    wait_for("the conversion", lambda: converts(cluster, device_class, namespace))


def converts(cluster, device_class, namespace="default"):
    probe = pod("probe", container({implicit_name(device_class): 1}))
    return "resourceClaims" in dry_run(cluster, namespace, probe)["spec"]


def dry_run(cluster, namespace, body):
    return cluster.request("POST", f"/api/v1/namespaces/{namespace}/pods?dryRun=All", body)


def apply(site, body, *flags):
    site.cluster.kubectl("apply", *flags, "--namespace", site.namespace, "-f", "-", stdin=json.dumps(body))
    return site.get_pod(body["metadata"]["name"])


def selector_of(site):
    return {"matchLabels": {"kubernetes.io/metadata.name": site.namespace}}


def container(limits, name="main", **fields):
    limits = {resource: str(amount) for resource, amount in limits.items()}
    return {"name": name, "image": "none", "resources": {"limits": limits}, **fields}


def pod(name, *containers, labels=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels or {}},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": list(containers), **spec},
    }


def random_pod(seed, resources):
    """Up to four init containers and sidecars, and up to three containers. One needs a device."""
    rng = random.Random(seed)

    def limits():
        return {name: rng.choice((0, 1, 1, 2, 3)) for name in resources if rng.random() < 0.45}

    inits = [
        container(limits(), f"init-{n}", **rng.choice(({}, {}, {"restartPolicy": "Always"})))
        for n in range(rng.randrange(5))
    ]
    ordinary = [container(limits(), f"main-{n}") for n in range(rng.randint(1, 3))]
    rng.choice([*inits, *ordinary])["resources"]["limits"][rng.choice(resources)] = "1"
    return pod(f"pod-{seed}", *ordinary, initContainers=inits)


def templates_of(stored_pod):
    return [entry["resourceClaimTemplateName"] for entry in stored_pod["spec"].get("resourceClaims", ())]


@contextmanager
def site_of(cluster):
    """A site with a namespace of its own, where the fixtures do not reach."""
    name = fresh_namespace()
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    local.wait_usable(cluster, name)
    site = Site(cluster, name)
    try:
        yield site
    finally:
        site.close()
        cluster.kubectl("delete", "namespace", name, "--wait=false", "--ignore-not-found")


@contextmanager
def patching_pods(site, folder, patch, **fields):
    """A webhook on loopback answers each new pod of the site with the JSON patch ``patch(pod)``."""
    called = threading.Event()

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self):
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            called.set()
            text = json.dumps(patch(review["request"]["object"]))
            change = {"patchType": "JSONPatch", "patch": b64encode(text.encode()).decode()}
            review["response"] = {"uid": review.pop("request")["uid"], "allowed": True, **change}
            body = json.dumps(review).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    certificates.write(folder)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.crt", folder / "server.key")
    with ThreadingHTTPServer(("127.0.0.1", 0), Webhook) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        authority = b64encode((folder / "ca.crt").read_bytes()).decode()
        webhook = {
            "name": "patch.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{server.server_port}/", "caBundle": authority},
            "rules": [NEW_PODS],
            "namespaceSelector": selector_of(site),
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            **fields,
        }
        path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
        site.create_cluster(path, {"metadata": {"name": site.namespace}, "webhooks": [webhook]})
        probe = pod("probe", container({}), labels=fields.get("objectSelector", {}).get("matchLabels"))
        try:
            eventually(
                "the webhook", lambda: dry_run(site.cluster, site.namespace, probe) and called.is_set()
            )
            yield
        finally:
            server.shutdown()


class Resource:
    """A further DeviceClass of a site's driver, with an extended resource and perhaps a subnet."""

    def __init__(self, site, word="nic", subnet=None, *, labelled=True, name="", **spec):
        self.site, self.device_class = site, f"{word}-{site.tag}.example.com"
        self.name = name or f"example.com/{word}-{site.tag}"
        spec |= {
            "selectors": [{"cel": {"expression": f'device.driver == "{site.driver}"'}}],
            "extendedResourceName": self.name,
            "config": site.claim_spec(subnet)["devices"].get("config", []),
        }
        site.create_cluster(CLASSES, {"metadata": {"name": self.device_class}, "spec": spec})
        if labelled:
            label(site.cluster, self.device_class, site.namespace)

    def stored(self):
        return self.site.cluster.request("GET", f"{CLASSES}/{self.device_class}")

    def change(self, **patch):
        self.site.cluster.request("PATCH", f"{CLASSES}/{self.device_class}", patch, content_type=MERGE)

    def pod(self, name, amount=1, **fields):
        return pod(name, container({self.name: amount}), **fields)

    def run(self, name, amount=1, **fields):
        return self.site.cluster.request("POST", self.site.path("pod"), self.pod(name, amount, **fields))

    def template_name(self, amount=1):
        return f"extended-{amount}.{self.device_class}"

    def template(self, amount=1):
        try:
            return self.site.cluster.request("GET", f"{templates(self.site)}/{self.template_name(amount)}")
        except ApiError as error:
            if error.status != 404:
                raise
            return None


def templates(site):
    return f"/apis/resource.k8s.io/v1/namespaces/{site.namespace}/resourceclaimtemplates"


def claim_of(site, name):
    """The first claim of a pod, once it is generated."""
    status = eventually("the claim", lambda: site.get_pod(name)["status"]["resourceClaimStatuses"][0])
    return site.get_claim(status["resourceClaimName"])


def device_of(site, name):
    site.until_bound(name)
    return site.allocation(claim_of(site, name)["metadata"]["name"])[1]
