"""The real Argo CD follows docs/tasks/gitops.md, with the page's files and commands, on a real kubelet."""

import json
import re
import shutil

import pytest
import yaml
from harness.control_plane.history import History
from harness.manual.reader import Reader
from harness.manual.transcripts import File, sections, steps
from harness.nodes.own_nodes import own_nodes
from harness.real_controllers.progress import fewest_replicas
from harness.upstream import argo_cd

from e2e import images, revisions
from e2e.cluster import wait_for
from e2e.images import archives
from e2e.product import NAMESPACE, NIC_DRIVER, ROOT, Product

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

PAGE = sections((ROOT / "docs/tasks/gitops.md").read_text())
INSTALL, ADOPT = PAGE["Install with Argo CD"], PAGE["Adopt a driver with Argo CD"]
CHART = "charts/sharing-affinity"
WEB, DB = ((ROOT / f"examples/{name}.yaml").read_text() for name in ("deployment", "second-deployment"))
CONVERSION = {
    step.name: step.text
    for step in steps((ROOT / "docs/tasks/extended-resources.md").read_text())
    if isinstance(step, File)
}
FEATURES = f"""valuesObject:
        podWebhook: {{enabled: true}}
        extendedResources: {{enabled: true}}
        autoscaling: {{enabled: true, image: "{images.TEST}"}}"""


class Admin(Reader):
    """A reader whose folder is a clone of the repository that Argo CD deploys."""

    def __init__(self, cluster, folder):
        self.cluster, self.remote = cluster, folder / "cluster.git"
        super().__init__(cluster, "default", folder)
        self.check(
            f"mkdir shop; git init --bare -b main {self.remote}; git init -b main\n"
            "git config user.name admin; git config user.email admin@example.com\n"
            f"git config push.default current; git remote add origin {self.remote}"
        )

    def write(self, name, text):
        super().write(name, text.replace("https://git.example.com/cluster.git", f"file://{self.remote}"))

    def push(self, path):
        self.check(f"git add {path} && git commit -m change && git push")

    def items(self, *words):
        return json.loads(self.cluster.kubectl("get", *words, "-o", "json"))["items"]

    def pods(self, app):
        return {
            pod["metadata"]["uid"]: pod["status"]["phase"] for pod in self.items("pods", "-l", f"app={app}")
        }

    def condition(self, kind):
        (driver,) = self.items("sharingaffinitydrivers")
        return {one["type"]: one for one in driver["status"]["conditions"]}[kind]

    def until_deployed(self, *names):
        """Wait until the last commit is Synced and Healthy. A new comparison must find no difference."""
        commit = self.execute(["git", "rev-parse", "HEAD"]).stdout.strip()

        def deployed(name):
            status = argo_cd.application(self.cluster, name)["status"]
            found = (status["sync"]["status"], status["health"]["status"], status["operationState"]["phase"])
            return status["sync"]["revision"] == commit and found == ("Synced", "Healthy", "Succeeded")

        wait_for(f"{names} are deployed", lambda: all(map(deployed, names)), seconds=300, pause=1)
        assert [one for name in names for one in argo_cd.differences(self.cluster, name)] == []


@pytest.fixture
def admin(tmp_path):
    with own_nodes("local", "argo") as cluster, Product(cluster) as product, argo_cd.running(cluster):
        cluster.load(archives.application_archive(archives.OPERATOR, architecture=cluster.architecture()))
        product.install("driver-nic")
        product.driver(cluster.nodes()[0], "--no-affinity")
        cluster.apply(yaml.safe_load(CONVERSION["class.yaml"]))
        yield Admin(cluster, tmp_path)


def changed(text, old, new):
    assert old in text
    return text.replace(old, new)


def test_from_the_first_sync_past_a_typo_to_the_removal(admin):
    admin.push(CHART)
    admin.follow(changed(INSTALL, "valuesObject:", FEATURES))
    admin.until_deployed("sharing-affinity")

    # Unlike `field`, this expression fails on a claim that lacks the field.
    admin.write("shop/web.yaml", changed(WEB, "subnet: ", "subnett: "))
    admin.follow(changed(ADOPT, "field: subnet", "expression: object.subnet"))
    wait_for("the typo is reported", lambda: admin.condition("ExtractorsHealthy")["status"] == "False")
    assert admin.condition("Ready")["status"] == "True"
    admin.write("shop/web.yaml", changed(WEB, "web-subnet-a", "web-corrected"))
    admin.push("shop")
    admin.until_deployed("shop")

    add_objects_that_the_cluster_changes(admin)
    admin.until_deployed("shop", "sharing-affinity")
    remove(admin)


def test_all_stays_synced_while_rebalance_moves_a_pod(admin):
    admin.push(CHART)
    admin.follow(changed(INSTALL, "valuesObject:", FEATURES))
    admin.until_deployed("sharing-affinity")
    # Argo CD compares every 10 seconds, so it sees the released pod.
    admin.write("shop/web.yaml", changed(WEB, "replicas: 3", "replicas: 3\n  minReadySeconds: 25"))
    admin.follow(re.sub(r"sharingAffinity:\n.*", "sharingAffinity: []", ADOPT))
    admin.until_deployed("shop")
    driver = admin.folder / "shop/driver.yaml"
    driver.write_text(driver.read_text() + "  allocationPolicy: Spread\n")
    admin.push("shop")
    admin.until_deployed("shop")
    before = admin.pods("web")

    with (
        History(admin.cluster.kubeconfig, "default", pods=True) as pods,
        History(admin.cluster.kubeconfig, "argocd", path=f"{argo_cd.API}/applications") as applications,
    ):
        moves = json.loads(admin.execute(["sharing-affinity", "rebalance", "-o", "json"]).stdout)["moves"]
        admin.until_deployed("shop")

    assert len(before.keys() - admin.pods("web").keys()) == len(moves) == 1
    assert fewest_replicas(pods, "web", 3) == 3
    assert {one["status"]["sync"]["status"] for _, _, one in applications.events} == {"Synced"}


def add_objects_that_the_cluster_changes(admin):
    """Push a claim, a converted Deployment, a converted pod and a node group."""
    admin.write("shop/proxy.yaml", CONVERSION["proxy.yaml"])
    pod = yaml.safe_load((admin.folder / "shop/proxy.yaml").read_text())["spec"]["template"]["spec"]
    claim = next(yaml.safe_load_all(WEB))["spec"]["spec"]
    objects = [
        {"apiVersion": version, "kind": kind, "metadata": {"name": "bare"}, "spec": spec}
        for version, kind, spec in (("v1", "Pod", pod), ("resource.k8s.io/v1", "ResourceClaim", claim))
    ]
    admin.write("shop/bare.yaml", yaml.safe_dump_all(objects))
    admin.check("cp examples/node-group-cluster-autoscaler.yaml shop/group.yaml")
    admin.push("shop")


def remove(admin):
    """Follow "Undo", and the steps of the page that it names. Running pods continue, and new ones start."""
    running = admin.pods("web")
    out_of_git, delete_operator = steps(PAGE["Undo"])
    page = sections((ROOT / "docs/tasks/uninstall.md").read_text())["Remove sharing affinity"]
    _, close, give_back, _, cleanup, definitions, reopen = page.split("\n### ")

    admin.check(f"git rm shop/group.yaml\n{out_of_git.text}")
    assert f"SharingAffinityDriver/{NIC_DRIVER}" in argo_cd.differences(admin.cluster, "shop")
    admin.follow(close + give_back)
    admin.until_deployed("shop")
    admin.check(delete_operator.text)
    admin.follow(cleanup + definitions + reopen)
    admin.check("kubectl delete pod bare")

    # kube-scheduler no longer compares settings, so the new pods have the same subnet.
    admin.write("shop/db.yaml", changed(DB, "subnet-b", "subnet-a"))
    admin.push("shop")
    admin.until_deployed("shop")
    assert list(admin.pods("db").values()) == ["Running"] * 2
    assert admin.pods("web") == running
    kinds = (
        "crds,devicetaintrules,deviceclasses,clusterroles,flowschemas,prioritylevelconfigurations,"
        "validatingadmissionpolicies,mutatingadmissionpolicies,"
        "validatingwebhookconfigurations,mutatingwebhookconfigurations,deployments,leases"
    )
    left = [one["metadata"]["name"] for one in admin.items(kinds, "--all-namespaces")]
    assert [name for name in left if "sharing" in name and "nic" not in name] == []


def test_an_upgrade_from_the_last_release_keeps_the_adoption_and_its_pods(admin, tmp_path_factory):
    old = revisions.extract(revisions.RELEASES[-1], tmp_path_factory.mktemp("release"))
    # Between two releases, both charts name the same tag.
    image = f"{images.OPERATOR.rpartition(':')[0]}:released"
    admin.cluster.load(
        archives.application_archive(archives.OPERATOR, old, image, admin.cluster.architecture())
    )
    about = old / CHART / "Chart.yaml"
    about.write_text(yaml.safe_dump(yaml.safe_load(about.read_text()) | {"appVersion": "released"}))

    def push_chart(root):
        shutil.rmtree(admin.folder / CHART)
        shutil.copytree(root / CHART, admin.folder / CHART)
        admin.push(CHART)

    def running_images():
        pods = admin.items("pods", "-n", NAMESPACE, "--field-selector=status.phase=Running")
        return {pod["spec"]["containers"][0]["image"] for pod in pods}

    push_chart(old)
    doctor = "sharing-affinity doctor --wait"  # today's command is for today's chart
    admin.follow(changed(changed(INSTALL, "valuesObject:", FEATURES), doctor, ""))
    admin.until_deployed("sharing-affinity")
    assert running_images() == {image}
    admin.write("shop/web.yaml", WEB)
    admin.follow(ADOPT)
    admin.until_deployed("shop")
    (web,) = admin.items("deployments")
    assert web["metadata"]["creationTimestamp"] >= admin.condition("Ready")["lastTransitionTime"]
    running = admin.pods("web")

    push_chart(ROOT)
    admin.until_deployed("sharing-affinity")
    wait_for("the old replicas are gone", lambda: running_images() == {images.OPERATOR})
    admin.check(doctor)
    admin.write("shop/db.yaml", DB)
    admin.push("shop")
    admin.until_deployed("shop", "sharing-affinity")
    assert list(admin.pods("db").values()) == ["Running"] * 2
    assert admin.pods("web") == running
