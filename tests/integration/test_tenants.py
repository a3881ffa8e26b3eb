"""A user with the role ``edit`` in one namespace corrects mistakes without an administrator."""

from __future__ import annotations

import copy
import json

import pytest
from compatibility import schemas
from harness.operator import command, eventually, running

from e2e import local

pytestmark = pytest.mark.integration

GROUP = "nic.sharingaffinity.dev"
SUBNET = {"name": "subnet", "apiGroup": GROUP, "kind": "NICConfig", "expression": "parameters.subnet"}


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

    def deploy(self, name, template, claim):
        labels = {"app": name}
        pod = {
            "terminationGracePeriodSeconds": 0,
            "containers": [{"name": "main", "image": "none"}],
            "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": template}],
        }
        spec = {
            "selector": {"matchLabels": labels},
            "strategy": {"type": "Recreate"},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        }
        objects = (
            ("resource.k8s.io/v1", "ResourceClaimTemplate", template, {"spec": claim}),
            ("apps/v1", "Deployment", name, spec),
        )
        items = [{"apiVersion": v, "kind": k, "metadata": {"name": n}, "spec": s} for v, k, n, s in objects]
        self.kubectl("apply", "--validate=false", "-f", "-", stdin="\n".join(map(json.dumps, items)))

        def made():
            pods = self.site.cluster.request("GET", self.site.path("pod"))["items"]
            return [
                p["metadata"]["name"] for p in pods if p["spec"]["resourceClaims"] == pod["resourceClaims"]
            ]

        return eventually(f"the pod of {template}", made)[0]


@pytest.fixture
def neighbour(site):
    other = copy.copy(site)
    other.namespace = f"neighbour-{site.tag}"
    site.create_cluster("/api/v1/namespaces", {"metadata": {"name": other.namespace}})
    local.wait_usable(site.cluster, other.namespace)
    yield other
    other.delete_pods()
    site.cluster.kubectl("delete", "deployments", "--all", "-n", site.namespace, "--cascade=foreground")


def test_five_mistakes_are_explained_and_corrected(kubeconfig, site, neighbour):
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
            ["asks for 15 of slots", "had 12 free", "at most 12"],
            site.claim_spec("blue", slots=12),
        ),
    }

    def theirs():
        return neighbour.get_pod("payroll"), neighbour.get_claim("payroll")

    with running(kubeconfig, "--fence-settle=0"):
        neighbour.run("payroll", "red")
        neighbour.until_bound("payroll")
        eventually("the end of its condition", lambda: not neighbour.condition_of("payroll"))
        before = theirs()
        for name, (wrong, says, right) in mistakes.items():
            pod = alice.deploy(name, f"{name}-1", wrong)
            eventually("the answer", lambda pod=pod: site.events(pod) and site.condition_of(pod))
            explained = alice.explain(f"deployment/{name}")
            assert explained.returncode == 1, explained.stderr
            for text in (alice.kubectl("describe", "pod", pod), explained.stdout + explained.stderr):
                print(text)
                words = " ".join(text.lower().split())
                assert [part for part in says if part.lower() not in words] == []
                assert [
                    part for part in ("payroll", "neighbour", "sharing-affinity-view") if part in words
                ] == []
            site.until_bound(alice.deploy(name, f"{name}-2", right))
            assert alice.explain(f"deployment/{name}").returncode == 0
            assert theirs() == before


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
        assert alice.answer("waiter")["node"] == node
