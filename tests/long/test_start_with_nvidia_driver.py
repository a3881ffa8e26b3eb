"""The pages for administrators of GPUs, with NVIDIA's driver and the unchanged manifests of the operator."""

import re
from collections import Counter

import pytest
import yaml
from harness.builders import recipes
from harness.control_plane.history import History
from harness.manual import gpu_pages
from harness.manual.reader import Reader
from harness.manual.transcripts import sections
from harness.nodes.own_nodes import own_nodes
from harness.real_controllers.progress import fewest_replicas
from harness.released_drivers.node import Node
from harness.released_drivers.nvidia import Nvidia, gpu

from e2e.images import archives
from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

PAGE = (ROOT / "docs/tasks/your-cluster.md").read_text()
ENDPOINTS = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
SERVICE = "kubernetes.io/service-name=reports"
VALUES = yaml.safe_load(re.search(r"```yaml\n(.*?)```", PAGE, re.DOTALL)[1])


@pytest.fixture
def node(request):
    with own_nodes("local", "start") as cluster:
        cluster.load(archives.application_archive(archives.OPERATOR, architecture=cluster.architecture()))
        node = Node(Nvidia(cluster, VALUES, gpus=request.param))
        node.driver.start()
        yield node
        node.driver.kill()


@pytest.mark.parametrize("node", [4], indirect=True)
def test_tiers_are_separated_and_everything_is_removed_without_losing_a_replica(node, tmp_path):
    cluster, reader = node.cluster, Reader(node.cluster, "default", tmp_path)
    workloads = recipes.objects("gpu-tiers", "ResourceClaimTemplate", "Deployment")[:3]
    reader.write("busy.yaml", yaml.safe_dump_all(workloads, sort_keys=False))
    reader.check("kubectl apply -f busy.yaml; kubectl rollout status deployments --timeout=2m")
    reader.check("mkdir -p dist/release")
    reader.check("kubectl kustomize manifests/overlays/default -o dist/release/install.yaml")
    kinds = ",".join(
        cluster.kubectl("api-resources", "--namespaced=false", "--verbs=watch", "-oname").split()
    )
    reader.check("kubectl expose deployment reports --port=80")
    reader.check(
        "kubectl wait --for=jsonpath={.endpoints[0].conditions.ready}=true endpointslices -l " + SERVICE
    )
    before = cluster.kubectl("get", kinds, "-o", "name")

    with (
        History(cluster.kubeconfig, "default", pods=True) as history,
        History(cluster.kubeconfig, "default", path=f"{ENDPOINTS}?labelSelector={SERVICE}") as endpoints,
    ):
        reader.follow(re.sub(r"make release .*", "true", PAGE))  # tests/e2e/test_release.py runs it

    addresses = [
        [one["targetRef"]["name"] for one in listed["endpoints"] or () if one["conditions"]["ready"]]
        for _, _, listed in endpoints.events
    ]
    assert all(addresses)
    assert addresses[0] != addresses[-1]
    assert not history.problem
    assert [fewest_replicas(history, name, 3) for name in ("chat", "reports")] == [2, 1]
    neighbours = {}
    for name in node.pods():
        neighbours.setdefault(gpu(node, name), []).append(name.split("-")[0])
    assert sorted(neighbours.values()) == [["chat"], ["chat", "chat"], ["reports"]]
    assert cluster.kubectl("get", kinds, "-o", "name") == before
    reader.check("kubectl rollout restart deployments; kubectl rollout status deployments --timeout=2m")


@pytest.mark.parametrize("node", [2], indirect=True)
def test_tier_that_asks_for_two_shares_has_two_pods_on_each_gpu(node, tmp_path):
    cluster, reader = node.cluster, Reader(node.cluster, "default", tmp_path)
    reader.check("kubectl apply --server-side -k manifests/overlays/default; sharing-affinity doctor --wait")
    cluster.apply(*recipes.objects("gpu-tiers", "SharingAffinityDriver"))
    reader.check("kubectl wait --for=condition=Ready sad --all --timeout=2m")
    reader.follow(sections(PAGE)["Give an important tier more room"])
    chat = recipes.objects("gpu-tiers", "Deployment")[0]
    chat["spec"]["replicas"] = 4
    chat["spec"]["template"]["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = "half-gpu"
    reader.write("chat.yaml", yaml.safe_dump(chat, sort_keys=False))

    reader.check(
        "kubectl apply -f half-gpu.yaml -f chat.yaml; kubectl rollout status -f chat.yaml --timeout=2m"
    )

    gpus = Counter(gpu(node, name) for name in node.pods() if name.startswith("chat"))
    assert list(gpus.values()) == [2, 2]


@pytest.mark.parametrize("node", [2], indirect=True)
def test_gpu_is_taken_back_for_a_later_tier_while_a_service_keeps_its_endpoints(node, tmp_path):
    cluster, reader = node.cluster, Reader(node.cluster, "default", tmp_path)
    template, chat, reports = recipes.objects("gpu-tiers", "ResourceClaimTemplate", "Deployment")[:3]
    chat["spec"]["minReadySeconds"] = 1  # the operator moves no pod whose readiness proves nothing
    reader.check("kubectl apply --server-side -k manifests/overlays/moves; sharing-affinity doctor --wait")
    cluster.apply(*recipes.objects("gpu-tiers", "SharingAffinityDriver"))
    reader.check("kubectl wait --for=condition=Ready sad --all --timeout=2m")
    reader.write("first.yaml", yaml.safe_dump_all([template, chat], sort_keys=False))
    reader.write("later.yaml", yaml.safe_dump(reports, sort_keys=False))
    reader.check("kubectl apply -f first.yaml; kubectl rollout status deployment/chat --timeout=2m")
    assert len({gpu(node, name) for name in node.pods() if name.startswith("chat")}) == 2
    service = "kubernetes.io/service-name=chat"
    reader.check("kubectl expose deployment chat --port=80")
    reader.check(
        "kubectl wait --for=jsonpath={.endpoints[1].conditions.ready}=true endpointslices -l " + service
    )

    with History(cluster.kubeconfig, "default", path=f"{ENDPOINTS}?labelSelector={service}") as endpoints:
        reader.check("kubectl apply -f later.yaml; kubectl rollout status deployment/reports --timeout=3m")

    ready = [
        sum(one["conditions"]["ready"] for one in listed["endpoints"]) for _, _, listed in endpoints.events
    ]
    assert (min(ready), max(ready), endpoints.problem) == (2, 3, "")
    assert len({gpu(node, name) for name in node.pods() if name.startswith("chat")}) == 1


@pytest.mark.parametrize("node", [2], indirect=True)
def test_gpus_are_drained_and_repacked(node, tmp_path):
    reader = Reader(node.cluster, "default", tmp_path)
    install = "kubectl apply --server-side -k manifests/overlays/{}; sharing-affinity doctor --wait"
    reader.check(install.format("default"))
    node.cluster.apply(*recipes.objects("gpu-tiers", "SharingAffinityDriver"))
    reader.check("kubectl wait --for=condition=Ready sad --all --timeout=2m")

    for page in (gpu_pages.DRAIN_DEVICE, gpu_pages.CAPACITY):
        reader.follow(page)
        gpu_pages.assert_nothing_is_left(reader)
    gpu_pages.repack(reader, lambda: reader.check(install.format("repack")))
    gpu_pages.assert_nothing_is_left(reader)
