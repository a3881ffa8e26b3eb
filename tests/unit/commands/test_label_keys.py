"""Each command speaks of a pod label where that is the cause."""

import pytest
import yaml
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.cli.commands import Cli
from harness.cli.extractors import parse_list
from harness.engine.preempting import Preempting

from sharing_affinity.affinity.extraction import CelEvaluator
from sharing_affinity.api import parse_affinity_driver, parse_claim
from sharing_affinity.commands.extractors.impact import impact, stranded
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.inventory import classes_and_pools, inventory

LABEL = "example.com/tier"
NEEDED = {"name": "tier", "podLabel": LABEL}
TIER = {**NEEDED, "default": "none"}
ONLINE, OFFLINE = {LABEL: "online"}, {LABEL: "offline"}


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def cluster(*extractors, devices=1, **spec):
    nics = o.device_slice([o.device(f"eth{number + 1}", slots="2") for number in range(devices)])
    return Preempting("off", o.node(), o.affinity_driver(extractors, **spec), nics)


def text(cli, w, *command):
    return " ".join("".join(cli.run(*command, "-f", cli.file(*w.objects.values()))[1:]).split())


def preflight(w, *extractors):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver(extractors),))
    found = findings(w.objects.values(), proposal, Options(), "default")
    return [
        (one.verdict, one.found, one.remedy) for one in found if one.verdict != "ok" and one.check != "mixed"
    ]


@pytest.mark.parametrize("command", [("explain", "pod", "waiter"), ("simulate",), ("capacity",)])
def test_commands_name_the_label_that_a_pending_pod_lacks_or_has_another_value_for(cli, command):
    w = cluster(NEEDED)
    w.start("holder", None, labels=ONLINE)
    w.start("waiter", None, labels=OFFLINE)
    assert f"in use by pods with a different value of pod label {LABEL}" in text(cli, w, *command)
    w.change(("default", "waiter"), "metadata", labels={})
    said = text(cli, w, *command)
    assert f"label {LABEL}" in said
    assert "config" not in said


def test_locks_names_the_label_of_a_key(cli):
    w = cluster(TIER)
    w.start("holder", None, labels=ONLINE)
    assert "tier=online ██░░ 1/2 holder" in text(cli, w, "locks")
    assert f"key tier of driver {o.DRIVER} is the pod label {LABEL}" in text(cli, w, "locks")
    assert cli.answer("locks", "-f", cli.file(*w.objects.values()))["pools"][0]["podLabels"] == {
        "tier": LABEL
    }


def test_explain_shows_both_values_of_a_relabelled_pod(cli):
    w = cluster(TIER)
    w.start("pod", None, labels=ONLINE)
    assert "the pod has" not in text(cli, w, "explain", "pod", "pod")
    w.change(("default", "pod"), "metadata", labels=OFFLINE)
    assert f"the label {LABEL}=offline, but claim pod has tier=online" in text(
        cli, w, "explain", "pod", "pod"
    )
    answer = cli.answer("explain", "pod", "pod", "-f", cli.file(*w.objects.values()))
    assert answer["devices"][0]["setting"] == {"tier": "online"}
    assert [(one["claimValue"], one["podValue"]) for one in answer["changedLabels"]] == [
        ("online", "offline")
    ]


def test_explain_shows_the_namespace_of_a_lock(cli):
    w = cluster(shareWithin="Namespace")
    w.start("running", None)
    w.show(o.claim("next", None), o.pod("next"))
    for pod in "running", "next":
        assert f" {o.DRIVER} @namespace=default " in text(cli, w, "explain", "pod", pod) + " "


def test_pod_that_lacks_only_capacity_gets_no_warning_about_locks(cli):
    w = cluster(TIER)
    for name in "one", "two", "waiter":
        w.start(name, None, labels=ONLINE)
    w.start("other", None, labels=OFFLINE)
    assert "insufficient" in text(cli, w, "explain", "pod", "waiter")
    assert "for ever" not in text(cli, w, "explain", "pod", "waiter")
    assert "for ever" in text(cli, w, "explain", "pod", "other")


def test_preflight_advises_a_default_or_the_label_for_pods_without_the_key_label():
    w = cluster()
    w.start("labelled", None, labels=ONLINE)
    w.start("plain", None)
    w.show(o.claim("unused", None))
    assert [(found.partition(":")[0], remedy) for _, found, remedy in preflight(w, NEEDED)] == [
        (
            "pod default/plain (template nic)",
            "add the label to the pod template, or give the extractor a default",
        ),
    ]


@pytest.mark.parametrize("stuck", ["older", "newer"])
def test_preflight_names_the_pod_that_is_stuck_on_a_mixed_device(stuck):
    w = cluster()
    w.start("older", "A")
    w.start("newer", "B")
    w.change(("default", stuck), "status", phase="Pending")
    w.show(o.device_slice([o.device("eth1", slots="2"), o.device("eth2")]))
    for name in "older", "newer":  # as kube-scheduler has allocated them
        claim = w.objects["ResourceClaim", "default", name]
        w.show({**claim, "metadata": {**claim["metadata"], "annotations": {}}})
    ((_, found, remedy),) = preflight(w, o.SUBNET)
    assert found.startswith("device node-a/eth1")
    assert remedy.startswith(f"correct or delete pod default/{stuck},")


def test_adding_or_removing_a_label_key_breaks_no_device():
    w = cluster(TIER)
    w.start("holder", None, labels=ONLINE)
    claims = [
        parse_claim(raw) for raw in (w.objects["ResourceClaim", "default", "holder"], o.claim("next", None))
    ]
    needed = parse_affinity_driver(o.affinity_driver([NEEDED])).extractors
    for before, after in ((), needed), (needed, ()):
        (change,) = impact(
            o.DRIVER, {"node-a": ["eth1"]}, {"node-a": before}, {"node-a": after}, claims, CelEvaluator()
        )
        assert (change.breaks, dict(change.devices[0].after.keys)) == (
            False,
            {"tier": "online"} if after else {},
        )
    assert stranded(o.DRIVER, (), needed, claims, CelEvaluator(), classes_and_pools(w.engine.state)[0]) == ()


@pytest.mark.parametrize("command", ["lint", "simulate"])
@pytest.mark.parametrize(
    ("wrong", "problem"),
    [
        ({"podLabel": "tier=online"}, "podLabel: must be the key of a label"),
        ({"kind": "Gpu"}, "leave out apiGroup and kind"),
    ],
)
def test_an_invalid_label_gets_a_clear_error(cli, command, wrong, problem):
    code, out, err = cli.run(command, "-f", cli.file(o.affinity_driver([TIER | wrong]), o.pod("pod")))
    assert code != 0
    assert problem in " ".join((out + err).split())


def test_lint_passes_a_label_key_and_knows_that_the_native_field_has_none(cli):
    file = cli.file(o.affinity_driver([NEEDED]), o.device_class(), o.claim("claim", "A"))
    assert cli.run("lint", "-f", file)[::2] == (0, "3 object(s) checked, no problem(s) found\n")
    code, out, _ = cli.run("lint", "--target=native", "-f", file)
    assert (code, out.count("[native]")) == (1, 1)
    assert "reads no pod labels" in " ".join(out.split())


def test_expand_and_eval_say_that_a_label_has_no_expression(cli):
    file = cli.file(o.affinity_driver([TIER, {"name": "subnet", "field": "subnetID"}]), o.claim("claim", "A"))
    code, out, err = cli.run("extractors", "expand", "-f", file)
    assert (code, next(yaml.safe_load_all(out))["spec"]["sharingAffinity"][0]) == (0, TIER)
    assert "key tier keeps its podLabel, which no expression can replace" in " ".join(err.split())
    code, out, err = cli.run("eval", "-f", file, "--object", file)
    assert (code, out.split()[-1]) == (0, "subnet=A")
    assert f"it is the pod label {LABEL}" in err


def test_extractors_file_can_have_a_pod_label_key():
    listed = yaml.safe_dump({"sharingAffinity": [TIER]})
    expected = parse_affinity_driver(o.affinity_driver([TIER])).extractors
    assert parse_list(listed) == expected


def test_explain_names_the_pod_label_only_for_the_key_that_reads_it(cli):
    w = cluster(o.SUBNET, TIER)
    w.start("holder", "A", labels=ONLINE)
    w.start("waiter", "B", labels=OFFLINE)
    said = f"key subnet, tier (tier is pod label {LABEL}) (the pod gets subnet=B,tier=offline)"
    assert said in text(cli, w, "explain", "pod", "waiter")


def test_new_label_key_is_read_from_the_pod_of_an_existing_claim():
    w = cluster()
    w.start("old", None, labels=ONLINE)
    known, after = inventory(w.engine.state), parse_affinity_driver(o.affinity_driver([NEEDED])).extractors
    pools = {"node-a": ["eth1"]}, {"node-a": ()}, {"node-a": after}
    (change,) = impact(o.DRIVER, *pools, known.claims, CelEvaluator(), pods=known.pods)
    assert (change.breaks, change.devices[0].after.keys) == (False, (("tier", "online"),))


def test_lock_limit_message_names_the_pod_label_of_the_key():
    w = cluster(TIER, devices=2, lockLimits={"default": 1})
    w.start("holder", None, labels=ONLINE)
    w.start("waiter", None, labels=OFFLINE)
    assert f"joins only pods with the same value of label {LABEL}" in w.answers["waiter"].message


@pytest.mark.parametrize("in_template", [False, True])
def test_key_label_on_the_workload_instead_of_its_pod_template_gets_a_warning(cli, in_template):
    w, deployment = cluster(TIER), workload("Deployment", "chat", "nic")
    deployment["metadata"]["labels"] = ONLINE
    deployment["spec"]["template"]["metadata"]["labels"] |= ONLINE if in_template else {}
    w.objects |= {"template": template("nic", o.claim("any")["spec"]), "deployment": deployment}
    for said in text(cli, w, "lint"), text(cli, w, "simulate"), str(preflight(w, TIER)):
        assert ("move this label into the pod template" in said) is not in_template
