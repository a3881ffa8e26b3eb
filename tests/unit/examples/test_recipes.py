"""The recipes for real drivers do what they say, and give equal keys to the claims that can share a device.

The verdicts for NVIDIA follow from kubernetes-sigs/dra-driver-nvidia-gpu at 95932046. In
cmd/gpu-kubelet-plugin/device_state.go, getConfigResultsMap picks the last config of the device's kind, and
validateNoOverlappingPreparedDevices compares the normalized configs as a whole. The verdicts for
cni-dra-driver follow from the manuals of the CNI plugins and of Linux's ipvlan. dra-example-driver (31914ce)
compares nothing, so its claims share if it would apply equal settings: the last config, normalized.
"""

import re

import pytest
import yaml
from harness.builders import objects as o
from harness.builders import recipes

NVIDIA, CNI, ALIGNED, EXAMPLE = recipes.PLACES


@pytest.mark.parametrize("recipe", recipes.PLACES)
def test_pods_go_where_the_recipe_says(cli, recipe):
    claims = cli.answer("simulate", "-f", recipes.path(recipe))["claims"]

    found = {
        pod: [
            device
            for claim in claims
            if claim["name"].startswith(f"{pod}-")
            for device in recipes.devices(claim["allocation"])
        ]
        for pod in recipes.PLACES[recipe]
    }
    assert found == recipes.PLACES[recipe]
    assert len(claims) == len(found)


@pytest.mark.parametrize("recipe", recipes.PLACES)
def test_lint_finds_nothing(cli, recipe):
    assert cli.answer("lint", "-f", recipes.path(recipe))["findings"] == []


@pytest.mark.parametrize(
    ("page", "shown"),
    [
        ("tasks/nvidia", [NVIDIA]),
        ("tasks/network-recipes", [CNI, ALIGNED, "any-subnet"]),
    ],
)
def test_pages_show_the_tested_objects(page, shown):
    text = (recipes.EXAMPLES.parent / "docs" / f"{page}.md").read_text()
    blocks = [yaml.safe_load(block) for block in re.findall(r"```yaml[^\n]*\n(.*?)```", text, re.DOTALL)]

    tested = [one for recipe in shown for one in recipes.objects(recipe, "SharingAffinityDriver")[-1:]]
    adopted = [block for block in blocks if block.get("kind") == "SharingAffinityDriver"]
    assert adopted == tested
    templates = [block for block in blocks if block.get("kind") == "ResourceClaimTemplate"]
    for template, recipe in zip(templates, shown[-1:], strict=True):
        assert template["spec"] in [one["spec"] for one in recipes.objects(recipe, "ResourceClaimTemplate")]


def test_both_gpu_recipes_have_the_same_keys():
    (gpus,) = recipes.objects(NVIDIA, "SharingAffinityDriver")
    assert gpus in recipes.objects(ALIGNED, "SharingAffinityDriver")


def test_aligned_pods_wait_until_the_nic_driver_is_adopted(cli):
    gpus, _ = recipes.objects(ALIGNED, "SharingAffinityDriver")
    rest = recipes.objects(ALIGNED, "DeviceClass", "Node", "ResourceSlice", "ResourceClaimTemplate", "Pod")

    pods = cli.answer("simulate", "-f", cli.file(gpus, *rest))["pods"]

    assert [pod["node"] for pod in pods] == [None] * 4
    assert all("SharingAffinityDriver" in pod["message"] for pod in pods)


def asks(*configs, of_class=(), **request):
    """A claim for one device. A config is its parameters, or a pair of requests and parameters."""
    return configs, of_class, request


def share(cli, recipe, *claims, shareable=True):
    """Whether these claims get the only device together. The first one must get it."""
    (adopted,) = recipes.objects(recipe, "SharingAffinityDriver")
    driver = adopted["metadata"]["name"]

    def entries(configs):
        pairs = [config if isinstance(config, tuple) else ([], config) for config in configs]
        return [
            {**({"requests": names} if names else {}), "opaque": {"driver": driver, "parameters": parameters}}
            for names, parameters in pairs
        ]

    def resource(kind, name, **spec):
        return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}

    pool = {"name": "pool", "generation": 1, "resourceSliceCount": 1}
    device = {"name": "only", "allowMultipleAllocations": shareable}
    objects = [adopted, o.node()]
    objects.append(resource("ResourceSlice", "s", driver=driver, allNodes=True, pool=pool, devices=[device]))
    for name, (configs, of_class, request) in zip("ab", claims, strict=True):
        requests = [{"name": "dev", "exactly": {"deviceClassName": name, **request}}]
        objects += [
            resource("DeviceClass", name, config=entries(of_class)),
            resource("ResourceClaim", name, devices={"requests": requests, "config": entries(configs)}),
            o.pod(name, [name]),
        ]
    file = cli.file(*objects)
    first, second = cli.answer("simulate", "-f", file, warning="" if shareable else "is shareable")["pods"]
    assert first["node"], first["message"]
    return bool(second["node"])


def config(kind, **fields):
    return {"apiVersion": "resource.nvidia.com/v1beta1", "kind": kind, **fields}


def gpu(strategy, **fields):
    return config("GpuConfig", sharing={"strategy": strategy, **fields})


def mig(strategy, **fields):
    return config("MigDeviceConfig", sharing={"strategy": strategy, **fields})


def sliced(interval):
    return gpu("TimeSlicing", timeSlicingConfig={"interval": interval})


BARE, SHORT, LONG = config("GpuConfig"), sliced("Short"), sliced("Long")
VFIO = config("VfioDeviceConfig", iommu={"backendPolicy": "PreferIommuFD"})
MPS = {
    "defaultActiveThreadPercentage": 50,
    "defaultPinnedDeviceMemoryLimit": "10Gi",
    "defaultPerDevicePinnedMemoryLimit": {"0": "1Gi", "1": "2Gi"},
    "multiUser": True,
}
OTHER_MPS = {
    "defaultActiveThreadPercentage": 25,
    "defaultPinnedDeviceMemoryLimit": "5Gi",
    "defaultPerDevicePinnedMemoryLimit": {"0": "2Gi", "1": "1Gi"},
    "multiUser": False,
}
NVIDIA_PAIRS = {
    "no configs": (asks(), asks(), True),
    "no config, no sharing": (asks(), asks(BARE), True),
    "no config, null sharing": (asks(), asks(config("GpuConfig", sharing=None)), True),
    "no config, TimeSlicing": (asks(), asks(gpu("TimeSlicing")), False),
    "no sharing, Default": (asks(BARE), asks(sliced("Default")), False),
    "no interval, Default": (asks(gpu("TimeSlicing")), asks(sliced("Default")), True),
    "null interval config": (asks(gpu("TimeSlicing", timeSlicingConfig=None)), asks(sliced("Default")), True),
    "no interval, Short": (asks(gpu("TimeSlicing")), asks(SHORT), False),
    "Short, Short": (asks(SHORT), asks(SHORT), True),
    "Medium, Long": (asks(sliced("Medium")), asks(LONG), False),
    "MPS, no config": (asks(gpu("MPS")), asks(), False),
    "MPS, TimeSlicing": (asks(gpu("MPS")), asks(gpu("TimeSlicing")), False),
    "MIG without sharing": (asks(), asks(config("MigDeviceConfig")), True),
    "MIG no config, TimeSlicing": (asks(), asks(mig("TimeSlicing")), False),
    "MIG TimeSlicing twice": (asks(mig("TimeSlicing")), asks(mig("TimeSlicing")), True),
    "MIG MPS, TimeSlicing": (asks(mig("MPS")), asks(mig("TimeSlicing")), False),
    "the last config counts": (asks(LONG, SHORT), asks(SHORT), True),
    "an earlier one does not": (asks(LONG, SHORT), asks(LONG), False),
    "naming the request does not win": (asks((["dev"], LONG), SHORT), asks(SHORT), True),
    "the last config has no sharing": (asks(LONG, BARE), asks(), True),
    "the last config has no interval": (asks(LONG, gpu("TimeSlicing")), asks(sliced("Default")), True),
    "a class config counts": (asks(of_class=[LONG]), asks(LONG), True),
    "the claim follows the class": (asks(SHORT, of_class=[LONG]), asks(SHORT), True),
    "the claim resets the class": (asks(BARE, of_class=[LONG]), asks(of_class=[LONG]), False),
    "a class config without sharing": (asks(of_class=[BARE]), asks(), True),
    "MIG config hides no GPU config": (
        asks(LONG, mig("TimeSlicing")),
        asks(SHORT, mig("TimeSlicing")),
        False,
    ),
    "GPU config hides no MIG config": (asks(mig("TimeSlicing"), LONG), asks(LONG), False),
    "kinds in any order": (asks(LONG, mig("TimeSlicing")), asks(mig("TimeSlicing"), LONG), True),
    "passthrough config is skipped": (asks(LONG, VFIO), asks(LONG), True),
    "admin claim": (asks(LONG), asks(adminAccess=True), True),
    "admin claim with a config": (asks(LONG), asks(SHORT, adminAccess=True), True),
}


@pytest.mark.parametrize("case", NVIDIA_PAIRS)
def test_nvidia_claims_share_as_the_driver_decides(cli, case):
    one, other, accepted = NVIDIA_PAIRS[case]
    assert (share(cli, NVIDIA, one, other), share(cli, NVIDIA, other, one)) == (accepted, accepted)


@pytest.mark.parametrize("recipe", [NVIDIA, ALIGNED])
@pytest.mark.parametrize("incomplete", ["{}", "interval: null"])
def test_a_pod_with_an_incomplete_config_waits(cli, recipe, incomplete):
    kinds = ("SharingAffinityDriver", "DeviceClass", "Node", "ResourceSlice", "ResourceClaimTemplate", "Pod")
    text = yaml.safe_dump_all(recipes.objects(recipe, *kinds)).replace("interval: Long", incomplete)

    pods = cli.answer("simulate", "-f", cli.file(*yaml.safe_load_all(text)), warning="fails on")["pods"]

    found = {pod["name"]: pod for pod in pods}
    assert found["inference-1"]["node"]
    assert found["training"]["node"] is None
    assert "key gpu failed" in found["training"]["message"]


@pytest.mark.parametrize("kind", [gpu, mig])
def test_mps_settings_are_compared_field_by_field(cli, kind):
    """As the driver compares them. Later, it refuses every MPS claim on a shareable device."""

    def mps(settings):
        return asks(kind("MPS", mpsConfig=settings))

    assert share(cli, NVIDIA, asks(kind("MPS")), mps({}))
    assert share(cli, NVIDIA, mps(MPS), mps(dict(reversed(MPS.items()))))
    assert not share(cli, NVIDIA, mps({}), mps({"multiUser": False}))
    for field, value in OTHER_MPS.items():
        assert not share(cli, NVIDIA, mps(MPS), mps(MPS | {field: value})), field


@pytest.mark.parametrize("claim", [asks(), asks(VFIO), asks(gpu("MPS", mpsConfig=MPS))])
def test_a_device_that_is_not_shareable_takes_one_claim(cli, claim):
    assert not share(cli, NVIDIA, claim, claim, shareable=False)


def network(*plugins, kind="CNI", name="net1"):
    settings = {"cniVersion": "1.0.0", "name": name, "plugins": list(plugins)}
    version = "cni.networking.x-k8s.io/v1alpha1"
    return asks({"apiVersion": version, "kind": kind, "ifName": name, "config": settings})


MACVLAN, IPVLAN, TUNING = {"type": "macvlan"}, {"type": "ipvlan"}, {"type": "tuning"}
CNI_PAIRS = {
    "macvlan, ipvlan": (network(MACVLAN), network(IPVLAN), False),
    "two macvlan networks": (network(MACVLAN), network(MACVLAN | {"mode": "private"}, name="net2"), True),
    "any kind": (network(MACVLAN), network(MACVLAN, kind="CNIConfig"), True),
    "ipvlan is l2 by default": (network(IPVLAN), network(IPVLAN | {"mode": "l2"}), True),
    "ipvlan modes": (network(IPVLAN | {"mode": "l3s"}), network(IPVLAN | {"mode": "l3"}), False),
    "chains": (network(MACVLAN, TUNING), network(MACVLAN), True),
    "ipvlan late in a chain": (network(TUNING, IPVLAN | {"mode": "l3"}), network(IPVLAN), False),
    "other plugins": (network({"type": "vlan", "vlanId": 5}), network({"type": "vlan", "vlanId": 6}), True),
    "no plugins": (network(), asks({"ifName": "net1"}), True),
}


@pytest.mark.parametrize("case", CNI_PAIRS)
def test_cni_claims_share_as_linux_allows(cli, case):
    one, other, accepted = CNI_PAIRS[case]
    assert (share(cli, CNI, one, other), share(cli, CNI, other, one)) == (accepted, accepted)


def mock(strategy=None, **fields):
    sharing = {"sharing": {"strategy": strategy, **fields}} if strategy else {}
    return {"apiVersion": "gpu.resource.example.com/v1alpha1", "kind": "GpuConfig", **sharing}


def slices(interval):
    return mock("TimeSlicing", timeSlicingConfig={"interval": interval})


def parts(count):
    return mock("SpacePartitioning", spacePartitioningConfig={"partitionCount": count})


EXAMPLE_PAIRS = {
    "no config, no sharing": (asks(), asks(mock()), True),
    "no config, TimeSlicing": (asks(), asks(mock("TimeSlicing")), True),
    "no config, Default": (asks(), asks(slices("Default")), True),
    "no config, Long": (asks(), asks(slices("Long")), False),
    "no config, one part": (asks(), asks(parts(1)), False),
    "one part by default": (asks(mock("SpacePartitioning")), asks(parts(1)), True),
    "equal parts": (asks(parts(4)), asks(parts(4)), True),
    "other parts": (asks(parts(4)), asks(parts(10)), False),
    "the last config counts": (asks(slices("Long"), parts(4)), asks(parts(4)), True),
    "the claim resets the class": (asks(mock(), of_class=[parts(4)]), asks(), True),
}


@pytest.mark.parametrize("case", EXAMPLE_PAIRS)
def test_claims_for_the_example_driver_share_if_it_applies_equal_settings(cli, case):
    one, other, equal = EXAMPLE_PAIRS[case]
    assert (share(cli, EXAMPLE, one, other), share(cli, EXAMPLE, other, one)) == (equal, equal)
