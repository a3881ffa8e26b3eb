"""Adopting a driver breaks nothing by surprise: what `preflight -f` lists is what then waits."""

import json

import pytest
import yaml
from harness.control_plane.adopted import DRIVERS, conditions, is_ready, rule
from harness.control_plane.operator import MERGE, SUBNET, command, eventually

FLAGS = ("--fence-settle=1", "--cool-down=2")
CLASSES = "/apis/resource.k8s.io/v1/deviceclasses"
SLICES = "/apis/resource.k8s.io/v1/resourceslices"
ROOT = {"attributes": {"resource.kubernetes.io/pcieRoot": {"string": "pci0000:10"}}}
CURED = {"sharingAffinity": [{**SUBNET, "default": "a"}], "configPrecedence": "Last"}


def manifest(name, spec):
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    return {**kind, "metadata": {"name": name}, "spec": spec}


@pytest.fixture
def ask(site, tmp_path):
    """Runs a command on a file with these objects, as a user with ClusterRole sharing-affinity-admin."""
    admin = site.caller("admin", role="sharing-affinity-admin")

    def run(*argv, objects):
        path = tmp_path / "driver.yaml"
        path.write_text(yaml.safe_dump_all(objects))
        return command(admin, *argv, "-f", str(path))

    return run


def listed(done):
    """The pods that preflight lists."""
    wrong = [f["found"].split() for f in json.loads(done.stdout)["findings"] if f["verdict"] == "wrong"]
    assert done.returncode == bool(wrong), done.stderr
    return {words[1].partition("/")[2].rstrip(":") for words in wrong if words[0] == "pod"}


def add_gpus(site, node):
    """Publish a second driver. Returns its name, which is also that of its class."""
    gpu = f"gpu-{site.tag}.example.com"
    selector = {"cel": {"expression": f'device.driver == "{gpu}"'}}
    site.create_cluster(CLASSES, {"metadata": {"name": gpu}, "spec": {"selectors": [selector]}})
    pool = {"name": node, "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": gpu, "nodeName": node, "pool": pool, "devices": [{"name": "gpu0", **ROOT}]}
    site.create_cluster(SLICES, {"metadata": {"name": gpu}, "spec": spec})
    return gpu


def claims(site, gpu):
    overridden, aligned = site.claim_spec("b"), site.claim_spec("a")
    overridden["devices"]["config"] += site.claim_spec("a")["devices"]["config"]
    aligned["devices"]["requests"].append({"name": "gpu", "exactly": {"deviceClassName": gpu}})
    aligned["devices"]["constraints"] = [{"matchAttribute": "resource.kubernetes.io/pcieRoot"}]
    return {
        "plain": site.claim_spec("a"),
        "bare": site.claim_spec(None),
        "overridden": overridden,
        "aligned": aligned,
    }


def test_preflight_lists_the_pods_that_then_wait_and_its_remedies_work(operator, site, ask):
    node = site.node("n1")
    site.publish(node, extractors=None, fenced=False, **ROOT)
    gpu = add_gpus(site, node)
    specs = claims(site, gpu)
    for name, spec in specs.items():
        site.add_claim(name, spec)
        site.pod(name)
    site.until_bound(*specs)  # the control: kube-scheduler runs them all

    strict = [manifest(site.driver, {"sharingAffinity": [SUBNET]})]
    cured = [manifest(site.driver, CURED), manifest(gpu, {"sharingAffinity": []})]
    foreseen = listed(ask("preflight", "-o", "json", objects=strict))
    assert foreseen == {"bare", "overridden", "aligned"}
    assert ask("preflight", objects=cured).returncode == 0
    assert rule(site) is None

    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    affected = conditions(site)["OthersAffected"]
    assert {name for name in specs if f"pod {site.namespace}/{name}" in affected["message"]} == foreseen
    site.delete_pods()
    eventually("the devices to be free", lambda: not any(map(site.allocation, specs)))
    for name in specs:
        site.pod(name)
    site.until_bound("plain")
    eventually("the others to be refused", lambda: all(map(site.condition_of, foreseen)), process=operator)
    assert {name for name in specs if not site.node_of(name)} == foreseen

    site.create_cluster(DRIVERS, cured[1])
    site.cluster.request("PATCH", f"{DRIVERS}/{site.driver}", {"spec": CURED}, content_type=MERGE)
    site.until_bound(*specs)
    assert {site.allocation(name) for name in specs} == {(node, "eth1")}
    eventually("the condition to follow", lambda: conditions(site)["OthersAffected"]["status"] == "False")


@pytest.mark.parametrize("adopted", [True, False], ids=["adopted", "self-tainting"])
def test_preflight_foresees_that_a_changed_class_needs_a_clean_device(operator, site, ask, adopted):
    def device_class(subnet):
        stored = site.cluster.request("GET", f"{CLASSES}/{site.device_class}")
        spec = {**stored["spec"], "config": site.claim_spec(subnet)["devices"]["config"]}
        return {**stored, "metadata": {"name": site.device_class}, "spec": spec}

    def change(subnet):
        site.cluster.request(
            "PATCH", f"{CLASSES}/{site.device_class}", device_class(subnet), content_type=MERGE
        )

    def waiting(subnet):
        return listed(ask("preflight", "-o", "json", objects=[device_class(subnet)]))

    node, fence = site.node("n1"), {"extractors": None, "fenced": False} if adopted else {}
    site.publish(node, ["eth1"], **fence)
    if adopted:
        site.declare(SUBNET)
        eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    change("v1")
    for name in ("a", "b"):
        site.run(name, None)
    site.until_bound("a", "b")
    assert (waiting("v1"), waiting("v2")) == (set(), {"a", "b"})

    change("v2")
    site.delete_pod("a")
    eventually("the claim to be free", lambda: not site.allocation("a"))
    site.pod("a")
    eventually("the new pod to be refused", lambda: site.condition_of("a"), process=operator)
    site.publish(node, ["eth1", "eth2"], **fence)
    site.until_bound("a")
    assert waiting("v3") == set()  # each pod is alone on its device now


def test_others_affected_reports_a_pod_of_another_scheduler_created_after_the_adoption(operator, site):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    assert conditions(site)["OthersAffected"]["status"] == "False"
    site.run("batch", schedulerName="volcano")
    eventually(
        "the condition", lambda: "scheduler volcano" in conditions(site)["OthersAffected"]["message"], 300
    )


def test_extractors_plan_and_apply_accept_a_sharing_affinity_driver_manifest(operator, site, ask):
    site.publish(site.node("n1"), extractors=None, fenced=False)
    site.declare(*CURED["sharingAffinity"])
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    site.run("bare", None)
    site.until_bound("bare")
    site.claim("unused", None)

    def extractors(action, spec):
        done = ask("extractors", action, objects=[manifest(site.driver, spec)])
        return done.returncode, done.stdout + done.stderr

    code, told = extractors("plan", {"sharingAffinity": [{**SUBNET, "default": "b"}]})
    assert (code, "was allocated with subnet=a and would yield subnet=b" in told) == (1, True), told
    code, told = extractors("plan", {"sharingAffinity": [SUBNET]})
    assert (code, f"{site.namespace}/unused, request nic: yields no value" in told) == (1, True), told
    assert extractors("plan", {"sharingAffinity": []})[0] == 0  # removing a key closes no device
    code, told = extractors("plan", {**CURED, "configPrecedence": "First"})
    assert (code, "driver.yaml:" in told, "must be one of Last" in told) == (2, True, True), told

    code, told = extractors("apply", CURED)
    assert (code, told.splitlines()[0]) == (0, f"SharingAffinityDriver {site.driver}: sets configPrecedence")
    assert site.cluster.request("GET", f"{DRIVERS}/{site.driver}")["spec"] == CURED
    renamed = {**SUBNET, "default": "a", "kind": "NICConfig"}
    done = ask("extractors", "apply", "--driver", site.driver, objects=[{"sharingAffinity": [renamed]}])
    assert done.returncode == 0, done.stderr
    stored = site.cluster.request("GET", f"{DRIVERS}/{site.driver}")["spec"]
    assert stored == {"sharingAffinity": [renamed], "configPrecedence": "Last"}


def test_preflight_says_that_a_plain_1_36_cannot_fence(control_plane_1_36, tmp_path):
    path = tmp_path / "driver.yaml"
    path.write_text(yaml.safe_dump(manifest("nic.example.com", CURED)))
    done = command(control_plane_1_36.kubeconfig, "preflight", "-f", str(path))
    assert (done.returncode, "the API server serves no DeviceTaintRules" in done.stdout) == (1, True), done
