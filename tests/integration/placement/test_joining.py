"""Claims that only join locks, and preferred keys, with the claims that kube-controller-manager makes."""

import json

import pytest
import yaml
from harness.control_plane.adopted import conditions, is_ready
from harness.control_plane.operator import SUBNET, command, eventually

from e2e.errors import ClusterError

FLAGS = ("--fence-settle=1", "--cool-down=2")
LABEL = "sharingaffinity.dev/strategy"
JOINS = {LABEL: "NeverSetLock"}


def template(site, name, labels=None, claim_labels=None, **parameters):
    config = {"kind": "NICConfig", "subnet": "blue", "mtu": 9000, **parameters}
    metadata = {"metadata": {"labels": claim_labels}} if claim_labels else {}
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": name, "namespace": site.namespace, "labels": labels or {}},
        "spec": {**metadata, "spec": site.claim_spec(config=config)},
    }


def kubectl(site, raw, *verb):
    return site.cluster.kubectl(*verb or ["apply"], "-f", "-", stdin=json.dumps(raw))


def start(site, pod, template_name):
    site.pod(pod, resourceClaims=[{"name": "c0", "resourceClaimTemplateName": template_name}])


def device_of(site, pod):
    site.until_bound(pod)
    return site.allocation(site.get_pod(pod)["status"]["resourceClaimStatuses"][0]["resourceClaimName"])


def test_pods_of_a_never_set_lock_template_wait_until_another_pod_locks_a_device(operator, site):
    site.publish(site.node("n1"))
    kubectl(site, template(site, "own", JOINS))
    kubectl(site, template(site, "inner", claim_labels=JOINS))
    for name in ("own", "inner"):
        start(site, name, name)
    for name in ("own", "inner"):
        events = lambda: [e for e in site.events(name) if "NeverSetLock" in e["note"]]  # noqa: B023, E731
        assert "blue" not in eventually("the Event", events, process=operator)[0]["note"]
    site.run("setter", "blue")
    assert device_of(site, "own") == device_of(site, "inner") == site.allocation("setter")


def test_invalid_or_changed_strategy_label_on_a_claim_template_is_rejected(kubeconfig, site):
    typo = template(site, "typo", {LABEL: "Never"})
    claim = {**typo, "kind": "ResourceClaim", "spec": site.claim_spec()}
    for raw in (typo, claim, template(site, "typo", claim_labels={LABEL: "Never"})):
        with pytest.raises(ClusterError, match='unknown value "Never"'):
            kubectl(site, raw)
    with pytest.raises(ClusterError, match="recreate the template with one value"):
        kubectl(site, template(site, "both", JOINS, {LABEL: "CanSetLock"}))
    for name, before, after in (("added", {}, JOINS), ("removed", JOINS, {})):
        kubectl(site, template(site, name, before))
        with pytest.raises(ClusterError, match="recreate the template"):
            kubectl(site, template(site, name, after))


@pytest.mark.parametrize("verb", [["apply"], ["apply", "--server-side"], ["replace"]], ids=" ".join)
def test_template_with_a_strategy_label_can_be_applied_again_and_passes_it_to_claims(kubeconfig, site, verb):
    kubectl(site, template(site, "own", JOINS, {"team": "a"}), *(["create"] if verb == ["replace"] else verb))
    stored = kubectl(site, template(site, "own", {**JOINS, "more": "x"}, {"team": "a"}), *verb, "-o", "json")
    assert json.loads(stored)["spec"]["metadata"]["labels"] == {**JOINS, "team": "a"}


def test_preferred_key_added_while_pods_run_groups_new_pods_by_its_value(operator, site, tmp_path):
    site.publish(site.node("n1"), [f"eth{n}" for n in range(4)], extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    for tier in ("gold", "silver"):
        kubectl(site, template(site, tier, tier=tier))
    kubectl(site, template(site, "plain"))
    start(site, "gold-1", "gold")
    gold = device_of(site, "gold-1")

    keys = tmp_path / "keys.yaml"
    tier = {"name": "tier", "expression": "parameters.tier", "preferred": True}
    keys.write_text(yaml.safe_dump({"sharingAffinity": [SUBNET, tier]}))
    done = command(site.cluster.kubeconfig, "extractors", "apply", "--driver", site.driver, "-f", str(keys))
    assert (done.returncode, "adds tier" in done.stdout) == (0, True), done
    eventually("the operator to see it", lambda: conditions(site)["Ready"]["observedGeneration"] == 2)

    start(site, "silver-1", "silver")
    silver = device_of(site, "silver-1")
    for pod, name in (("silver-2", "silver"), ("gold-2", "gold"), ("plain", "plain")):
        start(site, pod, name)
    assert device_of(site, "silver-2") == silver != gold == device_of(site, "gold-2")
    assert device_of(site, "plain") == gold
    eventually("the failure", lambda: "tier (runtime)" in conditions(site)["ExtractorsHealthy"]["message"])
    assert is_ready(site)
