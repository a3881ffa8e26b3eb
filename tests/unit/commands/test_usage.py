"""Who uses what: ``capacity --group-by``, and ``-n`` of ``capacity`` and ``locks``."""

import pytest
from harness.builders import objects as o

TIER = "example.com/tier"


def gpu(name, model):
    return o.device(name, "4", attributes={"model": {"string": model}})


def running(name, namespace, tier, device, subnet="A", **allocation):
    pod = o.pod(name, namespace=namespace, nodeName="node-a", status={"phase": "Running"})
    pod["metadata"]["labels"] = {TIER: tier} if tier else {}
    return [o.allocated(o.claim(name, subnet, namespace=namespace), device, **allocation), pod]


def pending(name, namespace):
    return [o.claim(name, "C", namespace=namespace), o.pod(name, namespace=namespace)]


def cluster(*devices):
    return [o.node(), o.device_class(), o.device_slice(devices), o.metadata_slice()]


TEAMS = [
    *running("ranker", "ads", "online", "gpu0", slots="2"),
    *running("search", "shop", "online", "gpu0"),
    *running("report", "shop", None, "gpu1", "B"),
]
TWO_GPUS = gpu("gpu0", "A100"), gpu("gpu1", "A100")
BUSY = [*cluster(*TWO_GPUS, gpu("gpu2", "L4")), *TEAMS]


def lines(cli, command, objects, *flags):
    code, out, err = cli.run(command, "-f", cli.file(*objects), *flags)
    assert code == 0, err
    return [" ".join(line.split()) for line in out.splitlines()]


def table(cli, objects, *flags):
    found = lines(cli, "capacity", objects, *flags)
    start = next(number for number, line in enumerate(found) if " PODS DEVICES" in line)
    return found[start : found.index("", start)]


def test_grouping_by_namespace_counts_a_shared_device_for_each_and_its_capacity_once(cli):
    assert table(cli, BUSY, "--group-by", "namespace") == [
        "NAMESPACE PODS DEVICES SLOTS",
        "ads 1 1/3 2/12 (17%)",
        "shop 2 2/3 2/12 (17%)",
    ]


def test_grouping_by_label_has_a_row_for_pods_without_it(cli):
    assert table(cli, BUSY, "--group-by", f"label:{TIER}") == [
        "TIER PODS DEVICES SLOTS",
        "<none> 1 1/3 1/12 (8%)",
        "online 2 1/3 3/12 (25%)",
    ]


@pytest.mark.parametrize("name", ["model", f"{o.DRIVER}/model"])
def test_grouping_by_attribute_gives_each_model_its_own_totals_also_if_it_is_idle(cli, name):
    assert table(cli, BUSY, "--group-by", f"attribute:{name}") == [
        "MODEL PODS DEVICES SLOTS",
        "A100 3 2/2 4/8 (50%)",
        "L4 0 0/1 0/4 (0%)",
    ]


@pytest.mark.parametrize(
    ("value", "text"), [({"int": 0}, "0"), ({"bool": False}, "false"), ({"strings": ["a", "b"]}, "a,b")]
)
def test_attributes_that_are_no_strings_are_grouped_as_text(cli, value, text):
    objects = cluster(o.device("gpu0", attributes={"x": value}))
    assert table(cli, objects, "--group-by", "attribute:x")[1] == f"{text} 0 0/1"


def test_json_of_several_fields_has_null_for_a_missing_value(cli):
    flags = "--group-by", f"namespace,label:{TIER}", "--group-by", "attribute:model"
    (driver,) = cli.answer("capacity", "-f", cli.file(*BUSY), *flags)["drivers"]
    assert len(driver["usage"]) == 4
    assert driver["usage"][2] == {
        "group": {"namespace": "shop", f"label:{TIER}": None, "attribute:model": "A100"},
        "pods": 1,
        "devices": {"used": 1, "total": 2},
        "capacity": {"slots": {"used": "1", "total": "8"}},
    }


def test_claim_of_a_whole_device_uses_all_its_capacity_also_without_a_pod(cli):
    claim, _ = running("whole", "ads", None, "gpu0", share=None)
    assert table(cli, [*cluster(*TWO_GPUS), claim], "--group-by", "namespace")[1] == "ads 0 1/2 4/8 (50%)"


def test_claim_of_pods_with_different_labels_counts_for_the_first_pod(cli):
    claim, first = running("a", "ads", "online", "gpu0")
    second = o.pod("b", ["a"], namespace="ads", nodeName="node-a", status={"phase": "Running"})
    found = table(cli, [*cluster(*TWO_GPUS), claim, second, first], "--group-by", f"label:{TIER}")
    assert found[1:] == ["<none> 1 1/2 0/8 (0%)", "online 1 1/2 1/8 (12%)"]


def test_pending_pods_of_files_count_once_they_are_placed(cli):
    objects = [*cluster(*TWO_GPUS), *pending("a", "ads"), o.pod("b", ["a"], namespace="ads")]
    assert table(cli, objects, "--group-by", "namespace")[1] == "ads 2 1/2 1/8 (12%)"


@pytest.mark.parametrize(
    ("field", "warning"),
    [
        ("attribute:modell", 'did you mean "model"'),
        ("label:teir", 'no pod with a device has the label "teir"'),
    ],
)
def test_misspelt_label_or_attribute_gives_a_warning(cli, field, warning):
    cli.answer("capacity", "-f", cli.file(*BUSY), "--group-by", field, warning=warning)


@pytest.mark.parametrize("field", ["tier", "label:", "label:tier=online", "namespace:ads", "namespace,"])
def test_invalid_field_is_refused_with_exit_code_2(cli, field):
    code, _, err = cli.run("capacity", "-f", cli.file(*BUSY), "--group-by", field)
    assert (code, "--group-by" in err) == (2, True)


def test_capacity_of_a_namespace_has_only_its_use_locks_and_waiting_pods(cli):
    waiting = [*pending("a", "ads"), *pending("b", "shop"), *pending("c", "shop")]
    file = cli.file(*cluster(*TWO_GPUS), *TEAMS, *waiting)
    (whole,) = cli.answer("capacity", "-f", file)["drivers"]
    (ads,) = cli.answer("capacity", "-f", file, "-n", "ads")["drivers"]
    assert "usage" not in whole
    assert [one["group"] for one in ads["usage"]] == [{"namespace": "ads"}]
    assert [one["lock"] for one in ads["locks"]] == [{"subnet": "A"}]
    assert [(one["pods"], one["example"]["name"]) for one in ads["waiting"]] == [(1, "a")]
    assert (ads["capacity"], whole["waiting"][0]["pods"]) == (whole["capacity"], 3)


def test_namespace_and_grouping_together_count_only_that_namespace(cli):
    found = table(cli, BUSY, "-n", "shop", "--group-by", f"label:{TIER}")
    assert found[1:] == ["<none> 1 1/3 1/12 (8%)", "online 1 1/3 1/12 (8%)"]


def test_locks_of_a_namespace_shows_only_its_devices_with_all_their_holders(cli):
    (pool,) = cli.answer("locks", "-f", cli.file(*BUSY), "-n", "ads")["pools"]
    (device,) = pool["devices"]
    assert (device["device"], [one["namespace"] for one in device["holders"]]) == ("gpu0", ["ads", "shop"])


def test_namespace_without_devices_is_named_in_the_answer(cli):
    assert lines(cli, "locks", BUSY, "-n", "lab") == ['no devices found for namespace "lab"']
    assert 'Namespace "lab" uses no device.' in lines(cli, "capacity", BUSY, "-n", "lab")
