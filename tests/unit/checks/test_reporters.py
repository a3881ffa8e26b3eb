"""All reporters that have the objects give the same codes, and a correct recipe gets none."""

import json
import random
import re

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.key_recipes import damaged, recipes, settings_of
from harness.builders.set_ups import MISTAKES, SetUp, pod_labels
from harness.builders.snapshots import snapshot, within_reach
from harness.plugins.sizes import first

from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.snapshot import LIVE, OPERATOR_LACKS
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.runtime.reporting import check_conditions

LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}


def pod_of(raw):
    made = raw["spec"]["template"]
    metadata = {**raw["metadata"], "uid": raw["metadata"]["name"], "labels": dict(made["metadata"]["labels"])}
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{metadata['name']}-1", "uid": "1"}
    metadata["labels"]["pod-template-hash"] = "1"
    metadata["ownerReferences"] = [{**owner, "controller": True}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": made["spec"]}


def agreed(cli, s, *more):
    """The codes of doctor, after comparing those of the other reporters with them."""
    name, written = s.driver["metadata"]["name"], [*s.objects, o.node(), *more]
    running = [*written, *map(pod_of, s.workloads)]
    codes = {one.code for one in mistakes(snapshot(*running, o.fence_rule(name)))}
    before = findings(running[1:], Proposal((name,), (s.driver,)), Options(), "default")
    assert {one.code for one in before} - {""} == codes
    for command in "lint", "simulate":
        _, out, err = cli.run(command, "-f", cli.file(*written), "-o", "json")
        said = {one["code"] for one in json.loads(out).get("warnings", ())} - {"Manifest"}
        assert said == set(re.findall(r"\[(\w+)\]$", err, re.M)) == within_reach(codes, [LIVE]), command
    watched = (raw for raw in running if raw["kind"] not in OPERATOR_LACKS)
    checked = check_conditions.check(name, snapshot(*watched, lacks=OPERATOR_LACKS), lambda: True)
    passed = check_conditions.conditions(checked)[1]
    assert set(re.findall(r"(\w+): ", passed["message"])) == within_reach(codes, OPERATOR_LACKS)
    return codes


@pytest.mark.parametrize("seeds", first(1, [range(2), range(2, 40)]), ids=["some", "many"])
@pytest.mark.parametrize(("name", "spec"), recipes())
def test_a_damaged_recipe_gets_the_same_codes_everywhere(cli, name, spec, seeds):
    settings = settings_of(name, spec)
    assert agreed(cli, SetUp(spec, settings)) == set()
    for seed in seeds if settings else ():
        draw, s = random.Random(f"{spec}{seed}"), SetUp(spec, settings)
        if seed % 2:
            s.driver["spec"] = damaged(spec, draw)
            if cli.run("lint", "-f", cli.file(s.driver))[0] == 0:  # otherwise the API server refuses it
                agreed(cli, s)
        else:
            code = draw.choice([code for code in MISTAKES if s.label or "Label" not in code])
            MISTAKES[code](s, draw.randrange(len(settings)))
            assert code in agreed(cli, s), seed


def tiers(*labels, key=TIER):
    labels = labels or ({LABEL: "online"}, {LABEL: "offline"})
    return SetUp({"sharingAffinity": [key]}, [({}, one) for one in labels])


@pytest.mark.parametrize("code", MISTAKES)
def test_a_mistake_gets_only_its_own_code_and_fails_a_strict_lint(cli, code):
    s = tiers()
    assert cli.run("lint", "--strict", "-f", cli.file(*s.objects))[0] == 0
    MISTAKES[code](s, 1)
    assert agreed(cli, s) == {code}
    assert [cli.run("lint", *flags, "-f", cli.file(*s.objects))[0] for flags in ([], ["--strict"])] == [0, 1]


def test_a_warning_on_the_form_of_a_file_fails_a_strict_lint(cli):
    file = cli.file(tiers().driver, o.device_class() | {"kind": "DeviceClas"})
    (warning,) = cli.answer("lint", "--strict", "-f", file, code=1, warning="DeviceClas")["warnings"]
    assert warning["code"] == "Manifest"


@pytest.mark.parametrize(
    ("value", "pods", "codes"),
    [("online", [{}], {"UninheritedLabel"}), ("none", [{}], set()), ("online", [{}, {LABEL: "a"}], set())],
)
def test_the_label_of_a_namespace(cli, value, pods, codes):
    metadata = {"name": "default", "labels": {LABEL: value}}
    assert agreed(cli, tiers(*pods), {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}) == codes


def test_a_bare_label_of_the_same_name_is_no_alarm(cli):
    assert agreed(cli, tiers({"tier": "backend"})) == set()


def test_an_idle_cron_job_shows_that_the_key_is_right(cli):
    s = tiers({"other.org/tier": "backend"}, {LABEL: "offline"})
    pods = s.workloads.pop()["spec"]["template"]
    pods["spec"]["restartPolicy"] = "Never"
    spec = {"schedule": "@daily", "jobTemplate": {"spec": {"template": pods}}}
    metadata = {"name": "nightly", "namespace": "default"}
    assert agreed(cli, s) == {"SimilarLabel"}
    assert (
        agreed(cli, s, {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec})
        == set()
    )


def custom(s, version, kind, *, claims=True):
    """A custom resource whose pod template is in a list."""
    spec = {**s.workloads[0]["spec"]["template"]["spec"], **({} if claims else {"resourceClaims": []})}
    tasks = [{"template": {"spec": spec}}]
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "train"}, "spec": {"tasks": tasks}}


def of_files(cli, *objects):
    file = cli.file(*objects, o.node())
    errors = (cli.run(command, "-f", file)[2] for command in ("lint", "simulate"))
    lint, simulate = (set(re.findall(r"\[(\w+)\]$", err, re.M)) for err in errors)
    assert lint == simulate
    return lint


@pytest.mark.parametrize(
    ("version", "kind"), [("jobset.x-k8s.io/v1alpha2", "JobSet"), ("batch.volcano.sh/v1alpha1", "Job")]
)
@pytest.mark.parametrize("code", MISTAKES)
def test_the_pods_of_a_custom_workload_may_have_any_label(cli, code, version, kind):
    s = tiers()
    MISTAKES[code](s, 1)
    guesses = {"UnusedLabel", "SimilarLabel", "UninheritedLabel"}
    assert of_files(cli, *s.objects, custom(s, version, kind)) == {code} - guesses


@pytest.mark.parametrize(
    ("version", "kind", "claims"),
    [
        ("jobset.x-k8s.io/v1alpha2", "JobSet", False),
        ("kueue.x-k8s.io/v1beta2", "Workload", True),
        ("apiextensions.k8s.io/v1", "CustomResourceDefinition", True),
    ],
)
def test_an_object_that_makes_no_pod_with_claims_hides_no_mistake(cli, version, kind, claims):
    s = tiers({"other.org/tier": "backend"})
    assert of_files(cli, *s.objects, custom(s, version, kind, claims=claims)) == {"SimilarLabel"}


def test_a_shorter_word_is_no_misspelling(cli):
    s = tiers({"model": "a"}, {"mode": "b"}, key={**TIER, "podLabel": "model"})
    assert agreed(cli, s) == set()


def test_a_workload_without_devices_of_the_driver_may_have_the_label_anywhere(cli):
    cache = workload("Deployment", "cache", "of-another-driver")
    cache["metadata"] |= {"namespace": "default", "labels": {LABEL: "online"}}
    assert agreed(cli, tiers(), cache) == set()


def test_a_webhook_may_copy_the_label_of_a_workload_to_its_pods():
    s = tiers()
    pods = list(map(pod_of, s.workloads))
    MISTAKES["MisplacedLabel"](s, 0)
    assert LABEL not in pod_labels(s.workloads[0])
    assert mistakes(snapshot(*s.objects, *pods, o.fence_rule())) == []


@pytest.mark.parametrize("namespace", ["default", "other"])
def test_with_share_within_only_one_namespace_is_compared(cli, namespace):
    spec = {
        "sharingAffinity": [{"name": "vlan", "field": "vlan", "default": "0"}],
        "shareWithin": "Namespace",
    }
    s = SetUp(spec, [({"tag": n}, {LABEL: n}) for n in "ab"])
    for raw in s.templates[1], s.workloads[1]:
        raw["metadata"]["namespace"] = namespace
    assert agreed(cli, s) == ({"UnreadSetting"} if namespace == "default" else set())
    s.driver["status"] = {"keyHistory": [TIER, {"name": "tag", "field": "tag"}]}
    keys = [one.key for one in mistakes(snapshot(*s.objects, o.fence_rule()))]
    assert keys == ["vlan", "tier", "tag"] * (namespace == "default")


@pytest.mark.parametrize(("field", "codes"), [("mtu", set()), ("subent", {"MissingField"})])
def test_a_class_may_leave_a_field_to_future_claims(cli, field, codes):
    s = SetUp({"sharingAffinity": [{"name": "subnet", "field": "subnet"}]}, [])
    s.device_class["spec"]["config"] = [o.config({field: 1})]
    assert agreed(cli, s) == codes


@pytest.mark.parametrize(("field", "code"), [("interfaceName", 0), ("vlanID", 1)])
def test_a_key_that_may_just_be_unused_passes_a_strict_lint(cli, field, code):
    s = SetUp(
        {"sharingAffinity": [{"name": "vlan", "field": "vlan", "default": "0"}]},
        [({field: n}, {}) for n in "ab"],
    )
    assert cli.run("lint", "--strict", "-f", cli.file(*s.objects))[0] == code


def test_files_may_have_the_class_of_another_driver_only(cli):
    file = cli.file(o.affinity_driver([TIER], "gpu.example.com"), o.device_class())
    assert cli.answer("lint", "-f", file)["warnings"] == []


def test_a_key_that_has_become_preferred_is_not_called_removed():
    s = tiers(key={**TIER, "preferred": True})
    s.driver["status"] = {"keyHistory": [TIER]}
    assert mistakes(snapshot(*s.objects, o.fence_rule())) == []
