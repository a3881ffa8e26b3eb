"""A user with the role ``edit`` in one namespace corrects mistakes without an administrator."""

import copy
import json
import re

import pytest
from compatibility import schemas
from harness.control_plane.operator import MERGE, Site, command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities

from e2e import local

pytestmark = pytest.mark.integration

GROUP = "nic.sharingaffinity.dev"
SUBNET = {"name": "subnet", "apiGroup": GROUP, "kind": "NICConfig", "expression": "parameters.subnet"}
RUNNING = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


class Tenant:
    """All requests have the rights of one role in the site's namespace, which a group gives."""

    def __init__(self, site, role):
        self.site, group = site, f"may-{role}"
        self.flags = ("--as=alice", f"--as-group={group}", "-n", site.namespace)
        binding = ("rolebinding", role, f"--clusterrole={role}", f"--group={group}")
        site.cluster.kubectl("create", *binding, "-n", site.namespace)
        eventually("the role", lambda: "yes" in self.kubectl("auth", "can-i", "list", "events", check=False))

    def kubectl(self, *words, **options):
        return self.site.cluster.kubectl(*words, *self.flags, **options)

    def explain(self, *words):
        return command(self.site.cluster.kubeconfig, *self.flags, "explain", *words)

    def answer(self, pod):
        done = self.explain("pod", pod, "-o", "json")
        schemas.validator("explain").validate(content := json.loads(done.stdout))
        assert (content["reported"], done.returncode) == (True, 0 if content["node"] else 1)
        return content

    def template(self, name, claim):
        self._write("resource.k8s.io/v1", "ResourceClaimTemplate", name, spec=claim)

    def deploy(self, name):
        labels = {"app": name}
        pod = {
            "containers": [{"name": "main", "image": "none"}],
            "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": name}],
        }
        template = {"metadata": {"labels": labels}, "spec": pod}
        self._write("apps/v1", "Deployment", name, selector={"matchLabels": labels}, template=template)

    def _write(self, version, kind, name, **spec):
        raw = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.kubectl("replace", "--force", "--validate=false", "-f", "-", stdin=json.dumps(raw))


def new_pod(site, app, old=""):
    def names():
        pods = site.cluster.request("GET", f"{site.path('pod')}?labelSelector=app%3D{app}")["items"]
        return {pod["metadata"]["name"] for pod in pods} - {old}

    return eventually(f"a pod of {app}", names).pop()


def start(site, pod):
    site.until_bound(pod)
    site.cluster.request("PATCH", site.path("pod", pod, "status"), RUNNING, content_type=MERGE)


@pytest.fixture
def teams():
    """Two namespaces with one driver, on a control plane that has Deployments."""
    with cluster_with_priorities() as (cluster, kubeconfig):
        for name in ("team-a", "neighbour"):
            cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
            local.wait_usable(cluster, name)
        neighbour = copy.copy(site := Site(cluster, "team-a"))
        neighbour.namespace = "neighbour"
        yield kubeconfig, site, neighbour


def test_mistakes_are_explained_and_corrected_with_the_role_edit(teams):
    kubeconfig, site, neighbour = teams
    site.publish(site.node("n1"), ("eth1", "eth2", "eth3"), extractors=[SUBNET])
    site.declare(lockLimits={"default": 1}, acceptedValues={"subnet": ["blue", "green", "red"]})
    alice, blue = Tenant(site, "edit"), site.claim_spec("blue")
    field = f'field "subnet" in a config of kind NICConfig (API group {GROUP}) for driver {site.driver}'
    misspelt = {"apiVersion": f"{GROUP}/v1", "kind": "NICConfig", "subent": "blue"}
    mistakes = {
        "no-value": (site.claim_spec(None), [field], blue),
        "misspelt": (site.claim_spec(config=misspelt), [field, 'is not read; did you mean "subnet"?'], blue),
        "not-accepted": (site.claim_spec("bleu"), ["subnet is not accepted", "blue"], blue),
        "many-locks": (site.claim_spec("green"), ["lock limit", "use the values of a locked device"], blue),
        "large-share": (
            site.claim_spec("blue", slots=15),
            ["insufficient slots for request", "requested 15, available 12", "at most 12"],
            site.claim_spec("blue", slots=12),
        ),
    }

    def theirs():
        return neighbour.get_pod("payroll"), neighbour.get_claim("payroll")

    with running(kubeconfig, "--fence-settle=0"):
        neighbour.run("payroll", "red")
        start(neighbour, "payroll")
        eventually("the end of its condition", lambda: not neighbour.condition_of("payroll"))
        eventually("its node to be kept", lambda: neighbour.get_pod("payroll")["metadata"]["annotations"])
        before = theirs()
        for name, (wrong, says, right) in mistakes.items():
            alice.template(name, wrong)
            alice.deploy(name)
            pod = new_pod(site, name)
            eventually("the answer", lambda pod=pod: site.events(pod) and site.condition_of(pod))
            explained = alice.explain(f"deployment/{name}")
            assert explained.returncode == 1, explained.stderr
            for text in (alice.kubectl("describe", "pod", pod), explained.stdout + explained.stderr):
                print(text)
                words = " ".join(text.lower().split())
                assert [part for part in says if part.lower() not in words] == []
                assert not any(part in words for part in ("payroll", "neighbour", "sharing-affinity-view"))
            alice.template(name, right)
            alice.kubectl("rollout", "restart", f"deployment/{name}")
            start(site, new_pod(site, name, old=pod))
            eventually("the end of the rollout", lambda pod=pod: site.gone(pod))
            healthy = alice.explain(f"deployment/{name}")
            assert healthy.returncode == 0
            assert re.search(rf"/eth\d +{site.driver} +subnet=blue +unknown ", healthy.stdout), healthy.stdout
            assert theirs() == before


def test_explain_names_the_pods_that_predate_a_corrected_template(site):
    alice = Tenant(site, "edit")
    alice.template("nic", site.claim_spec("bleu"))
    site.pod("db-0", resourceClaims=[{"name": "c0", "resourceClaimTemplateName": "nic"}])
    eventually("its claim", lambda: site.get_pod("db-0")["status"].get("resourceClaimStatuses"))
    for subnet, changed in (("bleu", False), ("blue", True)):
        alice.template("nic", site.claim_spec(subnet))
        assert ("delete or recreate pod db-0" in alice.explain("pod", "db-0").stderr) is changed


def test_with_view_the_answer_comes_from_pod_claims_and_events(kubeconfig, site):
    site.publish(node := site.node("n1"), ["eth1"])
    alice = Tenant(site, "view")

    def cause(pod):
        return (alice.answer(pod)["finding"] or {}).get("cause")

    site.run("holder", "a")
    assert cause("holder") == "UNANSWERED"
    with running(kubeconfig, "--fence-settle=0", "--pod-conditions=false"):
        site.until_bound("holder")
        site.run("waiter", "b")
        site.run("gated", schedulingGates=[{"name": "example.com/gate"}])
        site.pod("claimless")
        site.pod("no-template", resourceClaims=[{"name": "c0", "resourceClaimTemplateName": "absent"}])
        causes = [*map(cause, ("holder", "gated", "claimless", "no-template"))]
        assert causes == ["BOUND", "GATED", "MISSING_CLAIM", "MISSING_TEMPLATE"]

        eventually("the Event", lambda: site.events("waiter"))
        answer = alice.answer("waiter")
        assert answer["reason"] == "FailedAffinityAllocation"
        assert "locked to other values" in answer["message"]
        assert "For details" not in answer["message"]
        table = alice.explain("pods")
        assert (table.returncode, table.stdout.count(site.namespace), table.stderr.count("\n")) == (1, 4, 1)
        assert alice.explain("pod", "waiter", "--lock-preemption=evict").returncode == 3

        site.delete_pod("holder")
        site.until_bound("waiter")
        answer = alice.answer("waiter")
        assert answer["node"] == node
        assert [(one["device"], one["setting"]) for one in answer["devices"]] == [("eth1", {"subnet": "b"})]


def test_a_tenant_sees_its_own_neighbours_and_no_figure_that_lacks_the_others(teams, tmp_path):
    kubeconfig, site, neighbour = teams
    site.publish(site.node("n1"), ["eth1"], slots=4, extractors=[SUBNET])
    alice = Tenant(site, "view")

    def sharing(done):
        schemas.validator("explain").validate(content := json.loads(done.stdout))
        (device,) = content["devices"]
        return device["capacity"], [one["name"] for one in device["neighbours"]]

    def dump(kubectl, *words):
        (path := tmp_path / "dump.yaml").write_text(kubectl("get", *words, "-o", "yaml"))
        return "-f", str(path)

    def as_administrator(*words):
        return command(site.cluster.kubeconfig, "-n", site.namespace, "explain", *words)

    with running(kubeconfig, "--fence-settle=0"):
        for team, pod in ((neighbour, "payroll"), (site, "web"), (site, "worker")):
            team.run(pod, "red")
            start(team, pod)
        kinds = "nodes,deviceclasses,resourceslices,sharingaffinityslices,resourceclaims,pods"
        for source in ((), dump(site.cluster.kubectl, kinds, "-A")):
            whole = {"slots": {"consumed": "3", "total": "4"}}, ["payroll", "worker"]
            assert sharing(as_administrator("pod", "web", *source, "-o", "json")) == whole
            assert re.search(
                r" 3/4 +neighbour/payroll, worker\n", as_administrator("pod", "web", *source).stdout
            )
        assert " 3/4 " in command(site.cluster.kubeconfig, "locks").stdout

        for source in ((), dump(alice.kubectl, "resourceclaims,pods")):
            forms = (alice.explain("pod", "web", *source, "-o", form) for form in ("json", "table", "wide"))
            data, *tables = forms
            assert sharing(data) == (None, ["worker"])
            for done in (data, *tables):
                assert done.returncode == 0, done.stderr
                assert not re.search(r"payroll|neighbour\b|\d/4", done.stdout + done.stderr)
            assert all(re.search(r" unknown +worker\n", done.stdout) for done in tables)
