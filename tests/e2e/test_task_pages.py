"""The task pages with the mock drivers: commands print what the pages say, and replicas stay ready."""

import json
import re
from functools import partial

import pytest
import yaml
from harness.control_plane.history import History
from harness.control_plane.operator import STEADY_LEASE
from harness.manual.ordinary_driver import MAKE_ORDINARY, RESTORE
from harness.manual.reader import Reader
from harness.manual.transcripts import Command, Driver, sections, steps
from harness.nodes.pods import Pods, fpga_template
from harness.nodes.servers import single_replica
from harness.real_controllers.progress import is_available, refusal_of
from harness.real_controllers.record import condition, node_of, revision_of

from e2e import demo, images, local
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.installation import OPERATOR, AsPods
from e2e.product import DRIVER_NAMESPACES, NAMESPACE, ROOT, Product

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

SETTLE = "--fence-settle=1"
SLICES = "resourceslices,sharingaffinityslices"
DRIVER = ("-n", DRIVER_NAMESPACES["fpga"], "daemonset/affinity-driver-fpga")


@pytest.fixture(scope="module")
def installed(two_nodes):
    made = AsPods(two_nodes, two_nodes.node("node-a"))
    try:
        made.operators(*STEADY_LEASE, SETTLE)
        yield made
    finally:
        made.stop()
        two_nodes.kubectl("delete", "--ignore-not-found", "deviceclass", "shared-fpga.sharingaffinity.dev")


@pytest.fixture
def other(two_nodes, namespace):
    """The namespace of another team."""
    name = f"{namespace}-other"
    two_nodes.kubectl("create", "namespace", name)
    local.wait_usable(two_nodes, name)
    yield name
    two_nodes.kubectl("-n", name, "delete", "pods", "--all", timeout=120)
    two_nodes.kubectl("delete", "namespace", name, "--wait=false")


@pytest.fixture
def reader(two_nodes, installed, namespace, tmp_path):
    two_nodes.kubectl("delete", SLICES, "--all")  # `locks` would show the devices of earlier tests
    yield Reader(two_nodes, namespace, tmp_path)
    two_nodes.kubectl("uncordon", "node-a", "node-b")
    # Pods can only end while the driver runs.
    two_nodes.kubectl("-n", namespace, "delete", "deployments", "--all", "--cascade=foreground", timeout=120)
    two_nodes.kubectl("-n", namespace, "delete", "pods", "--all", timeout=120)
    for drivers in DRIVER_NAMESPACES.values():
        two_nodes.kubectl("-n", drivers, "delete", "daemonsets", "--all", "--cascade=foreground", timeout=120)
    two_nodes.kubectl("delete", f"{SLICES},sharingaffinitydrivers", "--all")


def test_pods_with_one_bitstream_open_their_fpga(two_nodes, installed, reader, namespace):
    """What profiles/fpga.py says of the mock, with its DaemonSet and unprivileged pods."""
    follow(Driver(("fpga",)), reader, installed)
    template, _ = yaml.safe_load_all((ROOT / "examples/fpga-deployment.yaml").read_text())
    two_nodes.apply({**template, "metadata": {"name": "ml-v1", "namespace": namespace}})
    kubectl = partial(two_nodes.kubectl, "-n", namespace)
    for name, claims in {"one": "a", "two": "ab", "plain": ""}.items():
        container = {
            "name": "main",
            "image": images.TEST,
            "resources": {"claims": [{"name": claim} for claim in claims]},
            "securityContext": {"runAsUser": 1000, "readOnlyRootFilesystem": True},
        }
        spec = {
            "containers": [container],
            "resourceClaims": [{"name": claim, "resourceClaimTemplateName": "ml-v1"} for claim in claims],
            "nodeSelector": {"kubernetes.io/hostname": "node-a"},
        }
        metadata = {"name": name, "namespace": namespace}
        two_nodes.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    kubectl("wait", "--for=condition=Ready", "pods", "--all", "--timeout=120s", timeout=130)

    def read(pod, path):
        return kubectl("exec", pod, "--", "/test", "open", path).strip()

    shares = [
        (claim["metadata"]["ownerReferences"][0]["name"], result["device"], result["shareID"])
        for claim in json.loads(kubectl("get", "resourceclaims", "-o", "json"))["items"]
        for result in claim["status"]["allocation"]["devices"]["results"]
    ]
    (device,) = {device for _, device, _ in shares}
    for pod, _, share in shares:
        path = kubectl("exec", pod, "--", "/test", "env", "FPGA_DEVICE_FILE").strip().partition("=")[2]
        assert read(pod, path) == "Dc" + read(pod, f"/dev/{device}") == 'Dc"' + r"\x00" * 8 + '"'
        assert read(pod, f"/run/fpga/{share}/bitstream") == r'"ml-v1\n"'
    for pod, path in (("plain", f"/dev/{device}"), ("one", f"/run/fpga/{max(shares)[2]}/bitstream")):
        with pytest.raises(ClusterError, match="no such file"):
            read(pod, path)
    node = two_nodes.node("node-a")
    folder = node.plugins / "fpga.sharingaffinity.dev/hardware" / f"{device}.shares"
    assert len(list(folder.iterdir())) == len(list(node.cdi.glob("fpga.*"))) == 3
    kubectl("delete", "pods", "--all", timeout=120)
    wait_for("nothing to remain", lambda: not folder.exists() and not list(node.cdi.glob("fpga.*")))


@pytest.mark.parametrize("outage", ["failover", pytest.param("restart", marks=pytest.mark.long)])
def test_three_bitstreams_take_turns_on_four_fpgas_and_each_is_loaded_once(
    two_nodes, installed, reader, namespace, outage
):
    """What docs/tasks/warm-devices.md promises, on two nodes. Each pod ends before the next one starts."""
    pods, loaded = Pods(two_nodes, namespace), [f"{namespace}-{letter}" for letter in "abc"]

    def views():
        return [view.get("status", {}) for view in two_nodes.request("GET", demo.POOLS)["items"]]

    def last_settings():
        devices = (device for view in views() for device in view.get("devices", ()))
        return {device["lastSetting"]["bitstream"] for device in devices if "lastSetting" in device}

    def take_turns(*bitstreams):
        for bitstream in bitstreams:
            objects = fpga_template(bitstream), demo.pod(bitstream, bitstream, images.TEST, claim="fpga")
            for one in objects:
                one["metadata"]["namespace"] = namespace
            two_nodes.apply(*objects)
            pods.running(bitstream)
            pods.end(bitstream)

    with Product(two_nodes) as product:
        product.install("driver-fpga")
        flags = (SETTLE, "--devices=2", "--program-seconds=0", "--log-format=json")
        drivers = [product.driver(node, *flags, profile="fpga") for node in two_nodes.nodes()]
        try:
            wait_for(
                "four FPGAs", lambda: [view.get("counts", {}).get("clean") for view in views()] == [2, 2]
            )
            take_turns(*loaded)
            wait_for("the last settings", lambda: last_settings() >= set(loaded))
            before = installed.leader()
            if outage == "failover":
                installed.kill_leader()
            else:
                two_nodes.kubectl("-n", NAMESPACE, "delete", "pods", *installed.pods(NAMESPACE, OPERATOR))
            assert installed.leader() != before
            take_turns(*reversed(loaded))
        finally:
            pods.end(*pods.names())

    lines = [line for driver in drivers for line in driver.log.read_text().splitlines() if namespace in line]
    loads = [json.loads(line)["keys"]["bitstream"] for line in lines if '"programmed"' in line]
    assert sorted(loads) == loaded


def test_a_setting_changes_and_returns_while_another_team_waits(
    two_nodes, installed, reader, namespace, other
):
    text = (ROOT / "docs/tasks/change-a-setting.md").read_text()
    # The other team's pod would take the first new device.
    *story, removal = steps(text.replace("add 1 clean device", "add 2 clean device"))
    full = next(
        number for number, step in enumerate(story) if isinstance(step, Command) and "locks" in step.argv
    )
    for step in story[: full + 1]:
        follow(step, reader, installed)
    start_waiter(two_nodes, other)

    with History(two_nodes.kubeconfig, namespace, pods=True) as history:
        for step in story[full + 1 :]:
            follow(step, reader, installed)
        wait_for("the watch to see the third rollout", lambda: len(whole_revisions(history)) == 4)

    assert not history.problem
    assert whole_revisions(history) == ["proxy-subnet-a", "proxy-subnet-b"] * 2
    assert min(map(len, available(history))) == 8 - 4
    assert not any(condition(pod, "DisruptionTarget") for _, _, pod in history.events)
    assert not node_of(waiter(two_nodes, other))
    follow(removal, reader, installed)
    wait_for("the waiter to get a device at last", lambda: is_available(waiter(two_nodes, other)))


def test_the_service_of_the_pod_webhook_follows_the_leader(two_nodes, installed, reader):
    turn_on, check, undo = steps((ROOT / "docs/tasks/pod-webhook.md").read_text())
    try:
        follow(turn_on, reader, installed)
        follow(check, reader, installed)
        two_nodes.kubectl("-n", NAMESPACE, "delete", "pod", installed.leader())
        follow(check, reader, installed)
    finally:
        follow(undo, reader, installed)


def test_the_nodes_of_a_full_cluster_are_drained(two_nodes, installed, reader):
    follow(Driver(("fpga", "--devices=1")), reader, installed)
    reader.check("kubectl apply -f examples/fpga-disruption-budget.yaml; kubectl rollout status deploy/video")
    add_fpga_of_second_node(two_nodes, reader)

    reader.check("kubectl drain node-a --ignore-daemonsets --delete-emptydir-data --timeout=3m")

    moved = (
        "node-a fpga0 Clean,NodeCordoned bitstream=video ░░░░ 0/4",
        "node-b fpga0 Locked bitstream=video ██░░ 2/4 ...",
    )
    reader.check("sharing-affinity locks", ("...", *moved))
    reader.check("kubectl rollout status deploy/video --timeout=2m")


def test_no_request_fails_while_the_node_of_a_single_replica_is_drained(
    two_nodes, installed, reader, namespace
):
    kubectl = partial(two_nodes.kubectl, "-n", namespace, timeout=130)

    def replica():
        return kubectl(
            "get", "pods", "-l", "app=web", "-o=jsonpath={.items[*]['metadata.name', 'spec.nodeName']}"
        ).split()

    follow(Driver(("fpga", "--devices=1")), reader, installed)
    two_nodes.apply(*single_replica(namespace))
    kubectl("rollout", "status", "deployment/web", "--timeout=2m")
    add_fpga_of_second_node(two_nodes, reader)
    old, _ = replica()
    address = kubectl("get", "service/web", "-o=jsonpath={.spec.clusterIP}:80")
    kubectl("run", "client", f"--image={images.TEST}", "--", "ask", address)
    kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=2m")
    wait_for("the first answer", lambda: old in kubectl("logs", "client"))

    done = reader.execute(["sharing-affinity", "drain", "node", "node-a", "--timeout=3m"])

    assert done.returncode == 0, done.stdout + done.stderr
    new, node = replica()
    wait_for("further answers", lambda: kubectl("logs", "client", "--tail=50").split() == [new] * 50)
    answers = kubectl("logs", "client").splitlines()
    assert (set(answers[answers.index(old) :]), node) == ({old, new}, "node-b")


@pytest.mark.long
def test_the_page_installs_and_removes_the_example_driver(two_nodes, reader):
    text = sections((ROOT / "docs/quick-start.md").read_text())["Add simulated FPGAs"]
    add, remove = steps(text)
    reader.take(add, None)
    reader.check(
        "sharing-affinity locks", ("...", "node-a fpga0 Clean ░░░░ 0/4", "node-a fpga1 Clean ░░░░ 0/4")
    )
    reader.take(remove, None)
    assert two_nodes.kubectl("get", SLICES) == ""


@pytest.mark.long
@pytest.mark.parametrize("page", ["../troubleshooting", "files", "lock-limits", "warm-devices"])
def test_a_page_prints_what_it_says_and_undoes_it(two_nodes, installed, reader, namespace, page):
    """The steps before the driver need no cluster, and tests/unit/cli/test_examples.py runs them."""
    text = (ROOT / f"docs/tasks/{page}.md").read_text()
    (reader.folder / "dra-sharing-affinity").unlink(missing_ok=True)  # a clone can have any name
    for step in steps(text[text.index("<!-- driver:") :]):
        follow(step, reader, installed)
    assert two_nodes.kubectl("-n", namespace, "get", "deployments,pods,resourceclaimtemplates") == ""


@pytest.mark.long
def test_preemption_is_turned_on_and_off_on_the_quick_start(two_nodes, installed, reader, namespace):
    """The operator has the shipped flags and the pod webhook, and the shell has no $REGISTRY."""
    reader.environment.pop("REGISTRY", None)
    operator = ("-n", NAMESPACE, f"deployment/{OPERATOR}")

    def settings():
        found = json.loads(two_nodes.kubectl("get", *operator, f"clusterrole/{OPERATOR}", "-o", "json"))
        deployment, role = found["items"]
        return deployment["spec"], role["rules"]

    try:
        # In the quick start, only kubectl owns the flags and the rules. It takes them over by changing them.
        for overlay in ("evict", "quick-start"):
            reader.check(f"kubectl apply --server-side --force-conflicts -k manifests/overlays/{overlay}")
        two_nodes.kubectl("rollout", "status", *operator, timeout=240)
        before = settings()
        reader.follow((ROOT / "docs/tasks/preemption.md").read_text(), driver=lambda _: None)
        assert settings() == before
        assert two_nodes.kubectl("-n", namespace, "get", "deployments,pods,resourceclaimtemplates") == ""
    finally:
        reader.check("kubectl delete --ignore-not-found -k manifests/components/pod-webhook")
        installed.operators(*STEADY_LEASE, SETTLE)


@pytest.mark.long
def test_explain_shows_why_the_driver_refuses_a_holder(installed, reader):
    follow(Driver(("nic",)), reader, installed)
    text = (ROOT / "examples/deployment.yaml").read_text().replace("replicas: 3", "replicas: 1")
    reader.write("web.yaml", re.sub(r"( +)subnet: .*", r"\g<0>\n\1mut: 9000", text))
    reader.check("kubectl apply -f web.yaml")
    expected = (
        "Deployment .../web: 1 of 1 pods never started",
        "pod .../web-...: AlreadyAllocated on node node-a, but never started",
        "... parameters.mut: unknown field; NICConfig has mtu, pkey, subnet, vlan; ...",
    )
    reader.check("sharing-affinity explain deployment/web", expected)


@pytest.mark.long
def test_a_new_user_goes_from_page_to_page_with_an_adopted_driver(two_nodes, installed, reader, namespace):
    adoption, undo = (ROOT / "docs/tasks/drivers.md").read_text().split("\n## Undo\n")
    for step in (Driver(("nic",)), *steps(MAKE_ORDINARY + adoption)):
        follow(step, reader, installed)
    names = ("shared-devices", "change-a-setting", "lock-limits", "../troubleshooting")
    for page in (*((ROOT / f"docs/tasks/{name}.md").read_text() for name in names), undo + RESTORE):
        assert two_nodes.kubectl("get", "sharingaffinityslices") == ""
        assert two_nodes.kubectl("-n", namespace, "get", "deployments,pods,resourceclaimtemplates") == ""
        for step in steps(page):
            if not isinstance(step, Driver):
                follow(step, reader, installed)


def follow(step, reader, installed):
    def driver(profile, *flags):
        installed.driver(SETTLE, "--program-seconds=1", *flags, profile=profile)

    reader.take(step, driver)


def add_fpga_of_second_node(cluster, reader):
    everywhere = {"spec": {"template": {"spec": {"nodeSelector": None}}}}
    cluster.kubectl("patch", *DRIVER, "-p", json.dumps(everywhere))
    cluster.kubectl("rollout", "status", *DRIVER, timeout=130)
    reader.check("sharing-affinity locks", ("...", "node-b fpga0 Clean ░░░░ 0/4"))


def start_waiter(cluster, namespace):
    """Start a pod with a third subnet and the default priority, and wait until it is refused."""
    text = (ROOT / "examples/deployment.yaml").read_text().replace("subnet-a", "subnet-c")
    template, deployment = yaml.safe_load_all(text)
    spec = deployment["spec"]["template"]["spec"]
    spec["containers"][0]["image"] = images.TEST
    template["metadata"]["namespace"] = namespace
    metadata = {"name": "waiter", "namespace": namespace}
    cluster.apply(template, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    wait_for("the waiter to be refused", lambda: refusal_of(waiter(cluster, namespace)))


def waiter(cluster, namespace):
    return cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods/waiter")


def available(history):
    """Yield the available pods at the start, when there are eight, and after each change."""
    pods = {}
    for number, (_, kind, pod) in enumerate(list(history.events), 1):
        pods[pod["metadata"]["uid"]] = kind != "DELETED" and is_available(pod) and pod
        if number >= 8:
            yield list(filter(None, pods.values()))


def whole_revisions(history):
    """Return the templates that all eight replicas have had, in order."""
    found = []
    for pods in available(history):
        templates = {revision_of(pod)[1] for pod in pods}
        if len(pods) == 8 and len(templates) == 1 and found[-1:] != [*templates]:
            found += templates
    return found
