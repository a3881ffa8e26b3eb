"""The pages for GPUs, with NVIDIA's driver on a real kubelet. Two GPUs are simulated.

All manifests and Helm values come from the pages and the examples.
"""

import re

import pytest
import yaml
from harness.builders import recipes
from harness.control_plane import extended
from harness.manual.reader import Reader
from harness.manual.transcripts import Command, Script, sections, steps
from harness.released_drivers.node import VERIFIED, Node, cluster_with_operator
from harness.released_drivers.nvidia import Nvidia, gpu

from e2e.cluster import wait_for
from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

START, IDLE, SETTINGS, SIMILAR = (
    (ROOT / f"docs/tasks/{name}.md").read_text()
    for name in ("your-cluster", "idle-gpus", "nvidia", "similar-pods")
)
SHORT, LONG, PLAIN = recipes.objects("nvidia-time-slicing", "ResourceClaimTemplate")
MEMORY = sections(SETTINGS)["Share by memory"]
TIER = "example.com/tier"


def blocks(page):
    texts = re.findall(r"```yaml[^\n]*\n(.*?)```", page, re.DOTALL)
    return [block for text in texts for block in yaml.safe_load_all(text)]


def first(page, kind):
    return next(block for block in blocks(page) if block.get("kind") == kind)


def both_kinds_of_keys():
    adopted, tiers = (first(page, "SharingAffinityDriver") for page in (SETTINGS, SIMILAR))
    adopted["spec"]["sharingAffinity"] += tiers["spec"]["sharingAffinity"]
    return adopted


@pytest.fixture(scope="module")
def cluster():
    with cluster_with_operator("gpu") as made:
        yield made


@pytest.fixture
def reader(cluster, tmp_path):
    return Reader(cluster, "default", tmp_path)


def driver_for(cluster, *pages):
    """The first block of a page that is no object has the Helm values of the driver. Later ones win."""
    return Nvidia(cluster, {name: value for page in pages for name, value in first(page, None).items()})


def node_for(cluster, *pages):
    node = Node(driver_for(cluster, *pages))
    node.driver.start()
    yield node
    node.clear()
    node.driver.kill()


@pytest.fixture
def node(cluster):
    yield from node_for(cluster, SETTINGS)


@pytest.fixture
def node_without_settings(cluster):
    yield from node_for(cluster, START)


# -- Share NVIDIA GPUs


def test_kube_scheduler_alone_mixes_time_slices_and_the_driver_refuses(node):
    node.start("inference", SHORT)
    taken = gpu(node, "inference")

    node.start("training", LONG)

    assert node.device("training") == taken
    assert "conflicting configuration" in node.event("training", "FailedPrepareDynamicResources")


@pytest.fixture
def set_up(cluster, node, reader):
    with extended.turned_on(cluster):
        reader.follow(SETTINGS.replace(MEMORY, ""))
        reader.check("kubectl apply -f short-class.yaml")
        wait_for("the conversion", lambda: extended.converts(cluster, "gpu-short.example.com"))
        yield
        reader.check("kubectl delete -f class.yaml -f short-class.yaml")


def test_the_recipe_keeps_time_slices_apart(node, set_up):
    node.start("inference", first(SETTINGS, "ResourceClaimTemplate"))
    node.start("training", LONG)
    short, long = gpu(node, "inference"), gpu(node, "training")
    assert (node.driver.time_slice(short), node.driver.time_slice(long)) == ("Short", "Long")

    node.start("by-name", limits={"example.com/gpu-short": "1"})
    assert gpu(node, "by-name") == short
    node.start("notebook", PLAIN)
    assert node.waits("notebook")

    node.delete("training")
    node.start("converted", limits={"nvidia.com/gpu": "1"})
    assert gpu(node, "notebook") == gpu(node, "converted") == long
    assert {device: lock["gpu"] for device, lock in node.locks().items()} == {
        short: "TimeSlicing:Short",
        long: "None",
    }


def test_preflight_lists_a_template_that_the_recipe_cannot_read(cluster, node, reader):
    incomplete = yaml.safe_load(yaml.safe_dump(LONG).replace("interval: Long", "{}"))
    cluster.apply(SHORT, incomplete)
    reader.write("driver.yaml", yaml.safe_dump(first(SETTINGS, "SharingAffinityDriver")))

    listed = reader.execute(["sharing-affinity", "preflight", "-f", "driver.yaml"]).stdout

    assert "default/long" in listed
    assert "default/short" not in listed


def test_verify_with_the_recipe(node, tmp_path):
    node.adopt(first(SETTINGS, "SharingAffinityDriver"))

    assert node.verify(tmp_path, SHORT, LONG) == VERIFIED | {"refuse": "ok"}


# -- Share NVIDIA GPUs: Share by memory


@pytest.fixture
def node_with_memory(cluster):
    yield from node_for(cluster, SETTINGS, MEMORY)


def sizes():
    return {template["metadata"]["name"]: template for template in first(MEMORY, "List")["items"]}


def test_pods_share_by_memory(cluster, node_with_memory, reader):
    node, found = node_with_memory, {}
    node.adopt(first(SETTINGS, "SharingAffinityDriver"))
    reader.write("sizes.yaml", yaml.safe_dump(first(MEMORY, "List")))
    reader.check("kubectl apply -f sizes.yaml")

    for name, template in sizes().items():
        node.start(name, template)
        found[name] = gpu(node, name)

    assert found["small"] == found["large"] != found["whole"]
    reader.follow(MEMORY)

    node.start("second-large", sizes()["large"])
    assert "memory" in node.event("second-large", "FailedAffinityAllocation")
    node.start("second-small", sizes()["small"])
    assert gpu(node, "second-small") == found["small"]
    assert "nodeName" not in node.pods()["second-large"]["spec"]
    node.delete("whole")
    assert gpu(node, "second-large") == found["whole"]


def test_a_pod_with_the_extended_resource_takes_all_memory(cluster, node_with_memory):
    node = node_with_memory
    with extended.turned_on(cluster):
        cluster.apply(converting := first(SETTINGS, "DeviceClass"))
        wait_for("the conversion", lambda: extended.converts(cluster, converting["metadata"]["name"]))
        node.adopt(first(SETTINGS, "SharingAffinityDriver"))
        node.start("converted", limits={"nvidia.com/gpu": "1"})
        node.running("converted")

        (claim,) = node.claims()
        (result,) = claim["status"]["allocation"]["devices"]["results"]
        assert result["consumedCapacity"] == {"memory": "80Gi"}
        cluster.kubectl("delete", "deviceclass", converting["metadata"]["name"])


def test_claims_from_before_the_change_to_memory_count_as_zero(cluster, node):
    node.adopt(first(SETTINGS, "SharingAffinityDriver"))
    node.start("older", PLAIN)
    node.start("other-slice", LONG)
    older = gpu(node, "older")
    assert gpu(node, "other-slice") != older

    node.driver.kill()
    node.driver = driver_for(cluster, SETTINGS, MEMORY)
    node.driver.start()
    node.start("whole", sizes()["whole"])

    assert gpu(node, "whole") == older


# -- Share a GPU only among similar pods


def neighbours(node):
    """The pods on each GPU. A pod is its namespace, its workload, and its index in a Job."""
    found = {}
    for name, pod in node.pods().items():
        metadata = pod["metadata"]
        index = metadata["labels"].get("batch.kubernetes.io/job-completion-index", "")
        found.setdefault(gpu(node, name), []).append(f"{metadata['namespace']}/{name.split('-')[0]}{index}")
    return sorted(sorted(pods) for pods in found.values())


#: For each section of the page, the pods that are on one GPU before the section deletes them.
APART = {
    "Give a pod a GPU of its own": [["default/benchmark"], ["default/chat"] * 2],
    "Put the pods of a Job on different GPUs": [["default/train0"], ["default/train1"]],
    "Keep namespaces apart": [["team-a/chat"] * 2, ["team-b/chat"] * 2],
}


def follow_sections(node, reader, *, adopt):
    """Return the neighbours of each section. Without ``adopt``, leave out all that needs the operator."""
    found = {}
    for heading, text in sections(SIMILAR).items():
        for step in steps(text):
            match step:
                case Script(script) if script.startswith("kubectl delete") and heading in APART:
                    found[heading] = neighbours(node)
                case Script(script) if "-driver.yaml" in script and not adopt:
                    continue
                case Command() if not adopt:
                    continue
            reader.take(step, None)
    return found


def test_kube_scheduler_alone_mixes_the_pods_of_the_page(node_without_settings, reader):
    found = follow_sections(node_without_settings, reader, adopt=False)

    assert found == {
        heading: [sorted(pod for pods in gpus for pod in pods)] for heading, gpus in APART.items()
    }


def test_the_page_keeps_its_pods_apart(cluster, node_without_settings, reader):
    assert follow_sections(node_without_settings, reader, adopt=True) == APART
    assert cluster.kubectl("get", "sad,pods,resourceclaimtemplates", "-A", "-o", "name") == ""


def test_verify_with_a_label(node_without_settings, tmp_path):
    node_without_settings.adopt(first(SIMILAR, "SharingAffinityDriver"))

    assert node_without_settings.verify(tmp_path, first(SIMILAR, "ResourceClaimTemplate")) == VERIFIED


# -- Use idle GPUs first


@pytest.mark.parametrize(("adopt", "pods_on_each"), [(False, [2]), (True, [1, 1])], ids=["alone", "Spread"])
def test_two_pods_get_a_gpu_each_only_with_the_operator(node_without_settings, reader, adopt, pods_on_each):
    if adopt:
        node_without_settings.adopt(first(IDLE, "SharingAffinityDriver"))
    job = recipes.objects("idle-gpus", "ResourceClaimTemplate", "Job")
    reader.write("render.yaml", yaml.safe_dump_all(job, sort_keys=False))
    reader.check("kubectl apply -f render.yaml")
    reader.check("kubectl wait --for=jsonpath={.status.ready}=2 job/render --timeout=2m")
    assert list(map(len, neighbours(node_without_settings))) == pods_on_each


def test_pods_with_the_extended_resource_spread_and_a_change_of_the_policy_moves_none(cluster, node, reader):
    spreading = first(IDLE, "SharingAffinityDriver")
    with extended.turned_on(cluster):
        cluster.apply(converting := first(SETTINGS, "DeviceClass"))
        wait_for("the conversion", lambda: extended.converts(cluster, converting["metadata"]["name"]))
        found = {}
        for policy, names in (("Pack", ["a", "b"]), ("Spread", ["c", "d"])):
            node.adopt(spreading | {"spec": spreading["spec"] | {"allocationPolicy": policy}})
            for name in names:
                node.start(name, limits={"nvidia.com/gpu": "1"})
                found[name] = gpu(node, name)
        assert found["a"] == found["b"] != found["c"] == found["d"]
        assert {name: gpu(node, name) for name in found} == found
        cluster.kubectl("delete", "deviceclass", converting["metadata"]["name"])


# -- Both pages together


def test_locks_of_labels_and_settings_survive_relabelling_and_a_restart_of_the_driver(cluster, node):
    node.adopt(both_kinds_of_keys())
    for tier in ("online", "offline"):
        node.start(tier, SHORT, labels={TIER: tier})
    online, offline = gpu(node, "online"), gpu(node, "offline")
    locks = {
        online: {"gpu": "TimeSlicing:Short", "mig": "None", "tier": "online"},
        offline: {"gpu": "TimeSlicing:Short", "mig": "None", "tier": "offline"},
    }
    assert node.locks() == locks

    cluster.kubectl("label", "--overwrite", "pod", "offline", f"{TIER}=online")
    node.driver.kill()
    node.driver.start()

    assert node.locks() == locks
    node.start("joiner", SHORT, labels={TIER: "offline"})
    assert gpu(node, "joiner") == offline
    node.start("other-slice", LONG, labels={TIER: "online"})
    assert node.waits("other-slice")
    node.delete("online")
    assert gpu(node, "other-slice") == online
    assert node.driver.time_slice(online) == "Long"
