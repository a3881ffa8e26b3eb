"""The manifests of "Share a GPU only among similar pods", on the two GPUs of its example.

tests/long/test_nvidia_driver.py runs the page with the real driver.
"""

import pytest
import yaml
from harness.builders import recipes
from harness.manual.transcripts import File, steps

PAGE = (recipes.EXAMPLES.parent / "docs/tasks/similar-pods.md").read_text()
FILES = {
    step.name.removesuffix(".yaml"): yaml.safe_load(step.text)
    for step in steps(PAGE)
    if isinstance(step, File)
}
FILES["reports"] = recipes.objects("gpu-tiers", "Deployment")[1]
FILES["tune"] = FILES["train"] | {"metadata": {"name": "tune"}}


def placed(namespace, *names):
    return [FILES[name] | {"metadata": FILES[name]["metadata"] | {"namespace": namespace}} for name in names]


@pytest.mark.parametrize(
    ("driver", "workloads", "expected"),
    [
        ("tier-driver", {"default": ["chat", "reports"]}, [["default/chat"] * 2, ["default/reports"]]),
        ("tier-driver", {"default": ["chat", "benchmark"]}, [["default/benchmark"], ["default/chat"] * 2]),
        ("index-driver", {"default": ["train"]}, [["default/train"], ["default/train"]]),
        ("index-driver", {"default": ["train", "tune"]}, [["default/train", "default/tune"]] * 2),
        ("namespace-driver", {"a": ["chat"], "b": ["chat"]}, [["a/chat"] * 2, ["b/chat"] * 2]),
        ("namespace-driver", {"a": ["chat", "reports"]}, [["a/chat", "a/chat", "a/reports"]]),
    ],
)
def test_the_pods_on_each_gpu(cli, driver, workloads, expected):
    objects = [FILES[driver], *recipes.objects("gpu-tiers", "DeviceClass", "Node", "ResourceSlice")]
    for namespace, names in workloads.items():
        objects += placed(namespace, "gpu", *names)

    claims = cli.answer("simulate", "-f", cli.file(*objects))["claims"]

    gpus = {}
    for claim in claims:
        (device,) = recipes.devices(claim["allocation"])
        gpus.setdefault(device, []).append(f"{claim['namespace']}/{claim['name'].split('-')[0]}")
    assert sorted(map(sorted, gpus.values())) == expected


def test_the_example_has_the_files_of_the_page():
    example = recipes.objects("gpu-tiers", "SharingAffinityDriver", "ResourceClaimTemplate", "Deployment")
    assert example[:3] == [FILES[name] for name in ("tier-driver", "gpu", "chat")]


@pytest.mark.parametrize(("shares", "running"), [("2", 4), ("4", 2)])
def test_the_template_of_the_start_page_limits_the_pods_on_each_gpu(cli, shares, running):
    page = (recipes.EXAMPLES.parent / "docs/tasks/your-cluster.md").read_text()
    (text,) = (one.text for one in steps(page) if isinstance(one, File) and one.name == "half-gpu.yaml")
    template = yaml.safe_load(text.replace('"2"', f'"{shares}"')) | {"metadata": {"name": "gpu"}}
    chat = FILES["chat"] | {"spec": FILES["chat"]["spec"] | {"replicas": 5}}
    cluster = recipes.objects("gpu-tiers", "SharingAffinityDriver", "DeviceClass", "Node", "ResourceSlice")

    pods = cli.answer("simulate", "-f", cli.file(*cluster, template, chat))["pods"]

    assert sum(pod["node"] is not None for pod in pods) == running
