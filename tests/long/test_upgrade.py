"""Upgrade a release and roll it back by the steps of docs/tasks/upgrade.md, while pods use the devices."""

import functools
import json
import subprocess
import sys
from contextlib import contextmanager

import pytest
import yaml
from compatibility import manual
from harness.control_plane.history import History
from harness.machines import conda
from harness.nodes.own_nodes import own_nodes
from harness.nodes.pods import Pods
from harness.real_controllers.progress import fewest_replicas

from e2e import backends, demo, helm, product, revisions
from e2e.cluster import wait_for
from e2e.images import TEST, archives
from sharing_affinity.api.stored import moves
from sharing_affinity.runtime.leader import leader_report

pytestmark = pytest.mark.e2e

RELEASE = revisions.RELEASES[-1]
REGISTRY = "localhost/upgraded"
INSTALL = """
helm install sharing-affinity charts/sharing-affinity --namespace sharing-affinity-system --create-namespace \
  --set image.repository=$REGISTRY/operator --set-string image.tag=$TAG --set webhook.replicas=1 --wait
"""
IS_SERVED = "sharing-affinity doctor --wait | grep '^ok  *pod webhook'"
IS_ADOPTED = "kubectl wait --for=condition=Ready sad --all --timeout=2m"
GATE = "example.com/warm"
TIER = {"name": "tier", "podLabel": demo.TIER, "default": "none"}


@pytest.fixture
def cluster():
    """A cluster without the definitions, which the old chart has to install."""
    with own_nodes(backends.of_tests(), "helm") as made:
        yield made


@pytest.mark.parametrize("tool", ["kubectl", "helm", "helm3"])
def test_upgrade_and_roll_back(cluster, tool, tmp_path):
    """With helm3, Helm 3 installs, and Helm 4 does the rest."""
    old, run = prepare(cluster, tmp_path)
    preflight, with_kubectl, with_helm = manual.steps("Upgrade the operator")
    upgrade_operator = [preflight, with_kubectl if tool == "kubectl" else with_helm]
    upgrade_operator += manual.steps("Finish open moves")
    upgrade_driver = manual.steps("Upgrade a driver")
    undo_driver, undo_operator = manual.steps("Undo")[1], rollback(tool, old, with_kubectl)

    install = with_kubectl if tool == "kubectl" else INSTALL
    first_helm = conda.helm_3() if tool == "helm3" else helm.program()
    run(install, upgrade_driver[0], checkout=old, programs=[first_helm], TAG=RELEASE)
    pods = Pods(cluster, "default")
    for subnet in "ab":
        pods.start(f"keep-{subnet}", subnet)
        pods.running(f"keep-{subnet}")
    before = allocations(pods)
    assert pods.device("keep-a") != pods.device("keep-b")

    for name, scripts, operator, driver in (
        ("new-operator", upgrade_operator, "new", RELEASE),
        ("new-driver", upgrade_driver, "new", "new"),
        ("old-driver", [undo_driver], "new", RELEASE),
        ("old-operator", [undo_operator], RELEASE, RELEASE),
        ("upgraded-again", upgrade_operator + upgrade_driver, "new", "new"),
    ):
        run(*scripts)
        until_versions_are(cluster, operator, driver)
        pods.start(name, "b")
        assert_joins(pods, name, before)
    webhook = f"/apis/apps/v1/namespaces/{product.NAMESPACE}/deployments/sharing-affinity-webhook"
    assert cluster.request("GET", webhook)["spec"]["replicas"] == (2 if tool == "kubectl" else 1)

    if tool == "helm":
        run("helm uninstall sharing-affinity --namespace sharing-affinity-system --wait", INSTALL)
        pods.start("installed-again", "b")
        assert_joins(pods, "installed-again", before)
    pods.end(*pods.names())


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_upgrade_and_roll_back_with_a_label_spread_and_the_pod_webhook(cluster, tool, tmp_path):
    old, run = prepare(cluster, tmp_path)
    preflight, with_kubectl, with_helm = manual.steps("Upgrade the operator")
    if tool == "helm":
        install, upgrade = INSTALL.rstrip() + " --set podWebhook.enabled=true", with_helm
    else:
        (turn_on,) = manual.steps("Turn the webhook on", product.ROOT / "docs/tasks/pod-webhook.md")
        install = upgrade = with_kubectl + turn_on
    make_driver_ordinary(old)
    run(install, manual.steps("Upgrade a driver")[0], checkout=old, TAG=RELEASE)
    pods = Pods(cluster, "default")

    def start(name, tier, operator):
        """All pods have one subnet, so only the label keeps them apart."""
        until_versions_are(cluster, operator, RELEASE)
        run(IS_ADOPTED)
        run(IS_SERVED, PYTHONPATH=str((old if operator == RELEASE else product.ROOT) / "operator"))
        pods.start(name, "a", {demo.TIER: tier})
        pods.running(name)
        return pods.device(name)

    declare(cluster, TIER)
    online, offline = start("keep-a", "online", RELEASE), start("keep-b", "offline", RELEASE)
    before = allocations(pods)
    assert online != offline

    run(preflight, upgrade)
    assert start("upgraded", "offline", "new") == offline
    declare(cluster, TIER, allocationPolicy="Spread")
    idle = start("spread", "offline", "new")
    assert idle not in (online, offline)

    run(rollback(tool, old, install))
    second_idle = start("rolled-back", "online", RELEASE)
    assert second_idle not in (online, offline, idle)

    run(preflight, upgrade)
    declare(cluster, TIER)
    assert start("packed", "online", "new") in (online, second_idle)
    pods.undisturbed(*pods.names())
    assert allocations(pods) == before
    pods.end(*pods.names())


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_upgrade_and_roll_back_with_a_killed_rebalance(cluster, tool, tmp_path):
    """Moves are off in both versions, so only the command finishes the move."""
    tiers = {"shop": "online", "billing": "offline"}
    old, run = prepare(cluster, tmp_path)
    preflight, with_kubectl, with_helm = manual.steps("Upgrade the operator")
    install, upgrade = INSTALL.rstrip() + " --set operator.movePods=false", with_helm
    if tool == "kubectl":
        install = upgrade = with_kubectl
        with (old / "manifests/overlays/default/kustomization.yaml").open("a") as kustomization:
            kustomization.write("components: [../../components/no-moves]\n")
    make_driver_ordinary(old)
    run(install, manual.steps("Upgrade a driver")[0], checkout=old, TAG=RELEASE)
    pods = Pods(cluster, "default")

    cluster.apply(*(gated_deployment(name, tier) for name, tier in tiers.items()))
    wait_for("both pods", lambda: len(pods.names()) == 2)
    let_pods_get_ready(run)
    first = pods.names()
    assert {pods.device(name) for name in first} == {"eth1"}
    run("kubectl apply -f examples/prefer-nic-tiers.yaml", IS_ADOPTED)

    with History(cluster.kubeconfig, "default", pods=True) as history:
        run(preflight, upgrade)
        until_versions_are(cluster, "new", RELEASE)
        run("sharing-affinity doctor --wait", IS_ADOPTED)
        argv = [sys.executable, "-m", "sharing_affinity", "rebalance", f"--kubeconfig={cluster.kubeconfig}"]
        with subprocess.Popen(argv) as rebalance:
            try:
                (new,) = wait_for("a replacement", lambda: {*pods.names()} - {*first})
                pods.running(new)
            finally:
                rebalance.kill()

        run(rollback(tool, old, install))
        until_versions_are(cluster, RELEASE, RELEASE)
        run("sharing-affinity doctor --wait", IS_ADOPTED, PYTHONPATH=str(old / "operator"))
        pods.start("rolled-back", "a", {demo.TIER: tiers[new.partition("-")[0]]})
        pods.running("rolled-back")
        assert pods.device("rolled-back") == pods.device(new) != "eth1"
        pods.undisturbed(*first, new)

        if tool == "helm":  # the move is finished under either version of the operator
            run(f"{preflight.strip()} | grep '^wrong  *moves'", upgrade)
            until_versions_are(cluster, "new", RELEASE)
        let_pods_get_ready(run)
        run(manual.steps("Undo")[-1])
        wait_for("the old pod to end", lambda: not {*first} <= {*pods.names()})

    assert not history.problem
    assert [fewest_replicas(history, name, 2) for name in tiers] == [1, 1]
    assert len({*pods.names()} & {*first}) == 1
    run("kubectl wait --for=condition=PodsSeparated sad --all --timeout=2m")


@pytest.mark.parametrize("tool", ["kubectl", "helm"])
def test_upgrade_and_roll_back_with_open_moves_and_an_adoption_that_is_held_back(cluster, tool, tmp_path):
    old, run = prepare(cluster, tmp_path)
    preflight, with_kubectl, with_helm = manual.steps("Upgrade the operator")
    install, upgrade = (with_kubectl, with_kubectl) if tool == "kubectl" else (INSTALL, with_helm)
    with_moves = upgrade.replace("overlays/default", "overlays/moves").replace(
        "--wait", "--wait --set operator.movePods=true"
    )
    roll_back = manual.steps("Undo")[0], rollback(tool, old, install, revision=1)
    make_driver_ordinary(old, devices=2)
    run(install, manual.steps("Upgrade a driver")[0], checkout=old, TAG=RELEASE)
    pods = Pods(cluster, "default")

    def change_version(operator, *scripts):
        run(*scripts)
        until_versions_are(cluster, operator, RELEASE)

    def scale_shop(replicas):
        run(f"kubectl scale deployment/shop --replicas={replicas}")
        wait_for(f"{replicas} pods", lambda: len(pods.names()) == replicas)
        pods.running(*pods.names())
        let_pods_get_ready(run)

    @contextmanager
    def open_move():
        """The operator begins a move, whose new pod is not ready. It has to be finished after the block."""
        scale_shop(2)
        first = pods.names()
        assert {pods.device(name) for name in first} == {"eth1", "eth2"}
        with History(cluster.kubeconfig, "default", pods=True) as history:
            pods.start("waiting", "a", {demo.TIER: "offline"})
            (new,) = wait_for("a replacement", lambda: {*pods.names()} - {*first, "waiting"})
            pods.running(new)
            yield (*first, new)
            pods.running("waiting")
        assert not history.problem
        assert fewest_replicas(history, "shop", 2) == 2
        (stayed,) = {*pods.names()} & {*first}
        assert pods.device(stayed) == pods.device(new) != pods.device("waiting")
        pods.undisturbed(stayed, new)
        assert not cluster.kubectl("get", "pods", f"--selector={moves.LABEL}", "-o=name")
        run("kubectl wait --for=jsonpath={.status.availableReplicas}=2 deployment/shop --timeout=1m")
        pods.end("waiting")
        scale_shop(1)

    cluster.apply(gated_deployment("shop", "online"))
    scale_shop(1)
    change_version("new", preflight, upgrade)
    declare(cluster, {"name": "team", "podLabel": "example.com/team"})  # shop lacks this label
    wait_for("the adoption to be held back", lambda: "AdoptionHeldBack" in cluster.kubectl("get", "sad"), 120)
    change_version(RELEASE, *roll_back)
    run("sharing-affinity doctor --wait", PYTHONPATH=str(old / "operator"))
    assert not cluster.kubectl("get", "sad,devicetaintrules", "-o=name")
    scale_shop(2)
    scale_shop(1)

    declare(cluster, TIER, allocationPolicy="Spread")
    run(IS_ADOPTED)
    with open_move() as serving:  # as if it had begun just after preflight
        change_version("new", f"{preflight.strip()} | grep '^wrong  *moves'", upgrade)
        pods.undisturbed(*serving)
        open_gates(run)
        run(*manual.steps("Finish open moves"))

    run(preflight, with_moves)
    wait_for("a leader that moves pods", lambda: leader_moves_pods(cluster), 120)
    run(IS_ADOPTED)
    with open_move() as serving:
        change_version(RELEASE, *roll_back)
        pods.undisturbed(*serving)
        open_gates(run)


def rollback(tool, old, install, revision=""):
    """The steps that roll the operator back. kubectl repeats ``install`` in the release's checkout."""
    with_helm, delete_roles = manual.steps("Undo")[2:4]
    if tool == "kubectl":
        return f"cd {old}\nTAG={RELEASE}\n{install}{delete_roles}"
    return with_helm.replace("rollback sharing-affinity", f"rollback sharing-affinity {revision}")


def leader_moves_pods(cluster):
    leader = leader_report.decode(cluster.request("GET", product.LEASE))
    return leader.identity and leader.options and leader.options.move_pods


def declare(cluster, key, **fields):
    adopted = {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinityDriver",
        "metadata": {"name": product.NIC_DRIVER},
        "spec": {"sharingAffinity": [key], **fields},
    }
    cluster.kubectl("apply", "-f", "-", stdin=json.dumps(adopted))


def open_gates(run):
    gate = json.dumps({"status": {"conditions": [{"type": GATE, "status": "True"}]}})
    run(f"kubectl get pods -o name | xargs kubectl patch --subresource=status -p '{gate}'")


def let_pods_get_ready(run):
    open_gates(run)
    run("kubectl wait --for=condition=Ready pods --all --timeout=2m")


def gated_deployment(name, tier):
    labels = {"app": name, demo.TIER: tier}
    spec = demo.pod(name, "nic-a", TEST)["spec"] | {"readinessGates": [{"conditionType": GATE}]}
    return demo.deployment(name, labels, spec)


def make_driver_ordinary(tree, devices=5):
    daemonset = tree / "manifests/driver-nic/daemonset.yaml"
    driver = yaml.safe_load(daemonset.read_text())
    driver["spec"]["template"]["spec"]["containers"][0]["args"] += ["--no-affinity", f"--devices={devices}"]
    daemonset.write_text(yaml.safe_dump(driver))


def prepare(cluster, folder):
    """Load the images of the release and of this checkout. Returns the release's tree, and a shell."""
    old = revisions.extract(RELEASE, folder)
    for tree, tag in ((old, RELEASE), (product.ROOT, "new")):
        for name, application in (("operator", archives.OPERATOR), ("driver", archives.DRIVER)):
            image = f"{REGISTRY}/{name}:{tag}"
            cluster.load(archives.application_archive(application, tree, image, cluster.architecture()))
    variables = {"REGISTRY": REGISTRY, "TAG": "new"}
    return old, functools.partial(manual.run, cluster, programs=[helm.program()], **variables)


def until_versions_are(cluster, operator, driver):
    wanted = {f"{REGISTRY}/operator:{operator}", f"{REGISTRY}/driver:{driver}"}
    wait_for(f"only {wanted} run", lambda: images(cluster) == wanted, 180)


def assert_joins(pods, name, before):
    """Without the lock, the pod would get the first device, which keep-a holds."""
    pods.running(name)
    assert pods.device(name) == pods.device("keep-b")
    pods.undisturbed("keep-a", "keep-b")
    assert allocations(pods) == before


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
