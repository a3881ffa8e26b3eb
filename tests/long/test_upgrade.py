"""Upgrade each release and roll it back by the steps of docs/tasks/upgrade.md, while pods use the devices."""

import functools

import pytest
from compatibility import manual
from harness.own_nodes import own_nodes
from harness.pods import Pods

from e2e import backends, helm, product, revisions
from e2e.cluster import wait_for
from e2e.images import archives

REGISTRY = "localhost/upgraded"
INSTALL = """
helm install sharing-affinity charts/sharing-affinity --namespace sharing-affinity-system --create-namespace \
  --set image.repository=$REGISTRY/operator --set-string image.tag=$TAG --set webhook.replicas=1 --wait
"""


@pytest.fixture
def cluster():
    """A cluster without the definitions, which the old chart has to install."""
    with own_nodes(backends.of_tests(), "helm") as made:
        yield made


@pytest.mark.parametrize(
    ("tool", "release"),
    [
        *(("helm", one) for one in revisions.RELEASES),
        *((tool, revisions.RELEASES[-1]) for tool in ("kubectl", "helm3")),
    ],
)
def test_upgrade_and_roll_back(cluster, tool, release, tmp_path):
    """With helm3, Helm 3 installs, and Helm 4 does the rest."""
    old = revisions.extract(release, tmp_path)
    for tree, tag in ((old, release), (product.ROOT, "new")):
        for name, application in (("operator", archives.OPERATOR), ("driver", archives.DRIVER)):
            image = f"{REGISTRY}/{name}:{tag}"
            cluster.load(archives.application_archive(application, tree, image, cluster.architecture()))
    run = functools.partial(manual.run, cluster, programs=[helm.program()], REGISTRY=REGISTRY, TAG="new")
    preflight, with_kubectl, with_helm = manual.steps("Upgrade the operator")
    upgrade_operator = [preflight, with_kubectl if tool == "kubectl" else with_helm]
    upgrade_driver = manual.steps("Upgrade a driver") + manual.steps("Move the example FPGA driver")
    undo_driver, undo_operator = manual.steps("Undo")
    if tool == "kubectl":
        undo_operator = f"cd {old}\nTAG={release}\n{with_kubectl}"

    install = with_kubectl if tool == "kubectl" else INSTALL
    first_helm = helm.version_3() if tool == "helm3" else helm.program()
    run(install, upgrade_driver[0], checkout=old, programs=[first_helm], TAG=release)
    pods = Pods(cluster, "default")
    for subnet in "ab":
        pods.start(f"keep-{subnet}", subnet)
        pods.running(f"keep-{subnet}")
    before = allocations(pods)
    assert pods.device("keep-a") != pods.device("keep-b")

    def versions_are(operator, driver):
        wanted = {f"{REGISTRY}/operator:{operator}", f"{REGISTRY}/driver:{driver}"}
        wait_for(f"only {wanted} run", lambda: images(cluster) == wanted, 180)

    def joins(name):
        """Without the lock, the pod would get the first device, which keep-a holds."""
        pods.running(name)
        assert pods.device(name) == pods.device("keep-b")
        pods.undisturbed("keep-a", "keep-b")
        assert allocations(pods) == before

    for name, scripts, operator, driver in (
        ("new-operator", upgrade_operator, "new", release),
        ("new-driver", upgrade_driver, "new", "new"),
        ("old-driver", [undo_driver], "new", release),
        ("old-operator", [undo_operator], release, release),
        ("upgraded-again", upgrade_operator + upgrade_driver, "new", "new"),
    ):
        run(*scripts)
        versions_are(operator, driver)
        pods.start(name, "b")
        joins(name)
    webhook = f"/apis/apps/v1/namespaces/{product.NAMESPACE}/deployments/sharing-affinity-webhook"
    assert cluster.request("GET", webhook)["spec"]["replicas"] == (2 if tool == "kubectl" else 1)

    if (tool, release) == ("helm", revisions.RELEASES[-1]):
        run("helm uninstall sharing-affinity --namespace sharing-affinity-system --wait", INSTALL)
        pods.start("installed-again", "b")
        joins("installed-again")
    if release == "c90b21c":  # the wrong order delays new pods, and harms none
        run(undo_operator)
        versions_are(release, "new")
        pods.start("waiter", "b")
        wait_for("the operator refuses the pod", lambda: is_refused(cluster, "waiter"))
        assert pods.device("waiter") is None
        run(undo_driver)
        joins("waiter")
    pods.end(*pods.names())


def allocations(pods):
    claims = map(pods.claim, ("keep-a", "keep-b"))
    return [(claim["metadata"]["annotations"], claim["status"]["allocation"]) for claim in claims]


def images(cluster):
    return {
        container["image"]
        for namespace in (product.NAMESPACE, product.DRIVER_NAMESPACE)
        for pod in cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]
        for container in pod["spec"]["containers"]
    }


def is_refused(cluster, pod):
    events = cluster.request("GET", "/apis/events.k8s.io/v1/namespaces/default/events")["items"]
    found = {(e["regarding"]["name"], e.get("reportingController"), e["type"]) for e in events}
    return (pod, "sharingaffinity.dev/operator", "Warning") in found
