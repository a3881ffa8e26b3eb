"""Each key shows what it reads, and one that protects nothing is a warning."""

import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.snapshots import with_history
from harness.cli.commands import Cli
from harness.engine.preempting import Preempting

from sharing_affinity.api import parse_affinity_driver
from sharing_affinity.checks.keys import history
from sharing_affinity.checks.snapshot import OPERATOR_LACKS
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.runtime.reporting import check_conditions

SUBNET = {"name": "subnet", "kind": "NICConfig", "field": "subnetID"}
VLAN = {"name": "vlan", "kind": "NICConfig", "field": "vlan", "default": "1"}
TIER = {"name": "tier", "podLabel": "example.com/tier", "default": "none"}


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def cluster(extractors, *pods):
    """Each pod is its further fields of a NICConfig, and its labels under ``labels``."""
    nics = o.device_slice([o.device(f"eth{number}") for number in range(4)])
    w = Preempting("off", o.node(), o.affinity_driver(extractors), nics)
    for number, fields in enumerate(map(dict, pods)):
        labels = fields.pop("labels", {})
        w.start(f"pod-{number}", None, labels=labels, claim={"configs": [o.config(o.nic("A") | fields)]})
    return w


def preflight(w, extractors, verdict=("warning", "unknown"), more=(), **spec):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver(extractors, **spec),))
    found = findings([*w.objects.values(), *more], proposal, Options(), "default")
    lines = (f"{one.found}; {one.remedy}" for one in found if one.check == "keys" and one.verdict in verdict)
    return [line.removeprefix(f"driver {o.DRIVER}")[2:].removesuffix("; ") for line in lines]


def test_a_claim_that_is_older_than_a_label_key_counts_as_its_lock_does():
    w = cluster([SUBNET], {"labels": {"example.com/tier": "a"}}, {"labels": {"example.com/tier": "b"}})
    w.show(o.affinity_driver([SUBNET, TIER]))
    w.start("new", "A", labels={"example.com/tier": "a"})
    counted = "key tier (pod label example.com/tier): of 3 claim(s), 3 give a value, 0 take the default"
    assert counted in preflight(w, [SUBNET, TIER], "ok")


def test_preflight_and_simulate_count_the_claims_of_each_key(cli):
    extractors = [SUBNET, VLAN, TIER]
    w = cluster(extractors, {"vlan": 10}, {"labels": {"example.com/tier": "a"}}, {}, {"subnetID": ""})
    unused = template("unused", o.claim("any", configs=[o.config(o.nic("A", vlan=20))])["spec"])
    assert preflight(w, extractors, "ok", [unused]) == [
        "key subnet (field subnetID): of 4 claim(s), 3 give a value, 0 take the default, 1 have none; "
        "of 1 template(s), 1 give a value, 0 take the default",
        "key vlan (field vlan): of 4 claim(s), 1 give a value, 3 take the default; "
        "of 1 template(s), 1 give a value, 0 take the default",
        "key tier (pod label example.com/tier): of 4 claim(s), 1 give a value, 3 take the default",
    ]
    file = cli.file(*w.objects.values(), unused)
    rows = cli.answer("simulate", "-f", file)["keys"]
    assert [(row["key"], row["given"], row["defaulted"], row["without"]) for row in rows] == [
        ("subnet", 3, 0, 1), ("vlan", 1, 3, 0), ("tier", 1, 3, 0)
    ]  # fmt: skip
    assert f"{o.DRIVER} vlan field vlan 1 3 0" in " ".join(cli.run("simulate", "-f", file)[1].split())


@pytest.mark.parametrize("command", ["lint", "simulate"])
@pytest.mark.parametrize(
    ("wrong", "attribute", "remedy"),
    [
        ({"field": "vlanID"}, "field", 'did you mean "link.vlan"?'),
        ({"field": "vlan"}, "field", 'did you mean "link.vlan"?'),
        ({"field": "parameters.link.vlan"}, "field", 'so write "link.vlan"'),
        ({"kind": "VLANConfig"}, "kind", 'did you mean "NICConfig"?'),
        ({"apiGroup": "other.example.com"}, "apiGroup", "did you mean"),
        ({"field": None, "expression": 'parameters.?tag.orValue("1")'}, "expression", '"link.vlan"?'),
    ],
)
def test_files_with_a_key_that_reads_nothing_get_a_warning(cli, command, wrong, attribute, remedy):
    def said(entry):
        work = []
        for vlan in "seventy", "eighty":
            spec = o.claim("any", configs=[o.config(o.nic("A", link={"vlan": vlan}))])["spec"]
            work += template(vlan, spec), workload("Deployment", vlan, vlan)
        base = o.node(), o.device_class(), o.device_slice([o.device("eth1"), o.device("eth2")])
        entry = {name: value for name, value in entry.items() if value}
        file = cli.file(o.affinity_driver([SUBNET, entry]), *base, *work)
        code, out, err = cli.run(command, "-f", file, "-o", "json")
        assert code == 0
        return " ".join([*err.split(), *(one["path"] for one in json.loads(out).get("warnings", ()))])

    right = {**VLAN, "field": "link.vlan"}
    assert "warning" not in said(right)
    warning = said(right | wrong)
    assert "key vlan: no claim has" in warning
    assert warning.endswith(f"[UnreadSetting] spec.sharingAffinity[1].{attribute}")
    assert 'claims that differ in "link.vlan" can share a device' in warning
    assert remedy in warning
    assert "seventy" not in warning


@pytest.mark.parametrize(
    ("moved", "said"),
    [
        (lambda vlan: {"network": {"vlan": vlan}}, 'did you mean "network.vlan"?'),
        (lambda vlan: {"Vlan": vlan}, 'did you mean "Vlan"?'),
        (lambda vlan: {"kind": "PortConfig", "vlan": vlan}, 'did you mean "PortConfig"?'),
    ],
)
def test_one_claim_that_sets_a_key_does_not_hide_that_others_set_it_elsewhere(moved, said):
    (warning,) = preflight(cluster([VLAN], {"vlan": 1}, moved(7), moved(8)), [VLAN])
    assert warning.startswith("key vlan: some claims lack the")
    assert warning.endswith(said)


def test_a_later_config_of_another_kind_hides_a_setting():
    key, w = {"name": "vlan", "field": "vlan", "default": "1"}, cluster([])
    configs = [o.config(o.nic("A", vlan=7)), o.config({"kind": "QoSConfig", "priority": 1})]
    w.start("pod", None, claim={"configs": configs})
    (warning,) = preflight(w, [key], configPrecedence="Last")
    assert warning.endswith('add "kind: NICConfig"')
    assert preflight(w, [VLAN], configPrecedence="Last") == preflight(w, [key]) == []


def test_a_template_that_sets_an_unused_key_ends_its_warning():
    w = cluster([SUBNET, VLAN], {"ifName": "net1"}, {"ifName": "net2"})
    (warning,) = preflight(w, [SUBNET, VLAN])
    assert warning.endswith("If the key is right, this ends when a claim or template sets it")
    unused = template("unused", o.claim("any", configs=[o.config(o.nic("A", vlan=20))])["spec"])
    assert preflight(w, [SUBNET, VLAN], more=[unused]) == []
    optional = [SUBNET, {**VLAN, "preferred": True}]
    assert preflight(cluster(optional, {"ifName": "net1"}, {"ifName": "net2"}), optional) == []


def test_an_expression_with_a_wrong_condition_is_a_warning():
    guarded = {
        "name": "vlan",
        "default": "1",
        "expression": 'parameters.kind == "NicConfig" ? parameters.vlan : ""',
    }
    (warning,) = preflight(cluster([SUBNET], {"vlan": "7"}, {"vlan": "8"}), [SUBNET, guarded])
    assert warning.startswith("key vlan: its expression gives no claim a value, so it protects nothing")


@pytest.mark.parametrize("optional", [{}, {"default": "1"}], ids=str)
def test_lint_notices_configs_without_a_kind(cli, optional):
    key = {"name": "mtu", "kind": "NetworkConfig", "field": "mtu", **optional}
    file = cli.file(o.affinity_driver([key]), o.claim("claim", configs=[o.config({"mtu": 9000})]))
    assert "the configs have no kind, so leave out kind" in " ".join(cli.run("lint", "-f", file)[2].split())


@pytest.mark.parametrize(
    ("extractors", "pods"),
    [
        ([SUBNET], [{"ifName": "net1"}, {"ifName": "net2"}]),
        ([SUBNET, VLAN], [{"ifName": "net1"}, {"ifName": "net1"}]),
        ([SUBNET, VLAN], [{"addresses": ["10.0.0.1"]}, {"addresses": ["10.0.0.2"]}]),
        ([SUBNET, VLAN], [{"mtu": 1500}, {"subnetID": "B", "mtu": 9000}]),
        ([SUBNET, VLAN], [{"ifName": "net1", "vlan": 7}, {"ifName": "net2", "vlan": 7}]),
        ([SUBNET, {**VLAN, "kind": "BondConfig"}], [{"ifName": "net1"}, {"ifName": "net2"}]),
        ([SUBNET, {**SUBNET, "name": "bond", "kind": "BondConfig", "default": "-"}], [{}, {"subnetID": "B"}]),
        ([SUBNET, TIER], [{"labels": {"example.com/team": "a"}}, {"labels": {"app": "b"}}]),
        ([{**TIER, "name": "index"}], [{"labels": {"apps.kubernetes.io/pod-index": n}} for n in "01"]),
    ],
    ids=[
        "own field of a pod",
        "unused key",
        "list",
        "apart anyway",
        "used key",
        "unused kind",
        "same field",
        "label",
        "label of a StatefulSet",
    ],
)
def test_a_right_set_up_is_silent(extractors, pods):
    assert preflight(cluster(extractors, *pods), extractors) == []


@pytest.mark.parametrize("label", ["example.org/tier", "example.com/teir", "example.com/service-tier"])
def test_a_label_that_no_pod_has_is_compared_with_those_of_the_pods(cli, label):
    w = cluster([TIER], {"labels": {label: "online"}}, {})
    said = f'no pod has the label "example.com/tier", so it protects nothing; did you mean "{label}"?'
    assert preflight(w, [TIER]) == [f"key tier: {said}"]
    deployment = workload("Deployment", "web", "nic")
    deployment["spec"]["template"]["metadata"]["labels"] |= {label: "online"}
    objects = o.affinity_driver([TIER]), o.device_class(), template("nic", o.claim("any")["spec"]), deployment
    assert said in " ".join(cli.run("lint", "-f", cli.file(*objects))[2].split())


def test_preflight_names_what_a_change_takes_out_of_the_lock():
    w = cluster([SUBNET, VLAN, {**TIER, "preferred": True}])
    w.show(o.affinity_driver([SUBNET, VLAN, {**TIER, "preferred": True}], shareWithin="Namespace"))
    assert preflight(w, [SUBNET, VLAN], shareWithin="Namespace") == []
    removed = [line.partition(",")[0] for line in preflight(w, [{**VLAN, "preferred": True}])]
    assert removed == [
        "key vlan becomes preferred",
        "the change removes key subnet",
        "the change removes shareWithin",
    ]


@pytest.mark.parametrize(("extractors", "warnings"), [([VLAN], 1), ([], 0)])
def test_a_list_that_is_overridden_is_a_warning_unless_it_is_empty(extractors, warnings):
    w = Preempting("off", *o.equipped("node-a"))
    found = preflight(w, extractors)
    assert ["key vlan of the SharingAffinityDriver has no effect on node-a" in one for one in found] == [
        True
    ] * warnings
    assert preflight(w, extractors, "ok") == []


@pytest.mark.parametrize(
    ("lost", "differing"), [(VLAN, {"vlan": "seventy"}), (TIER, {"labels": {"example.com/tier": "seventy"}})]
)
def test_a_removed_key_counts_while_claims_differ_in_what_it_has_read(lost, differing):
    def condition(read, *pods):
        known = with_history(cluster([SUBNET], *pods), o.affinity_driver(), read, OPERATOR_LACKS)
        return check_conditions.conditions(check_conditions.check(o.DRIVER, known, lambda: True))[0]

    read = history.extended((), parse_affinity_driver(o.affinity_driver([SUBNET, lost])).extractors)
    assert history.stored({"status": {"keyHistory": [one.as_json() for one in read]}}) == read
    found = condition(read, differing, {})
    assert (found["status"], found["reason"]) == ("False", "UnreadSetting")
    assert found["message"].startswith(f"Key {lost['name']}: since the key was removed")
    assert "seventy" not in found["message"]
    assert condition(read, differing, differing)["status"] == condition((), differing, {})["status"] == "True"


def test_a_changed_key_counts_only_if_it_lets_earlier_settings_meet():
    w = cluster([SUBNET, VLAN], {"vlan": 10}, {"vlan": 11}, {"tag": 10})
    either = "string(has(parameters.vlan) ? parameters.vlan : parameters.tag)"
    new = {"name": "vlan", "default": "1"}
    assert preflight(w, [SUBNET, {**new, "expression": either}]) == []
    (warning,) = preflight(
        w, [SUBNET, {**new, "expression": 'has(parameters.vlan) ? "tagged" : string(parameters.tag)'}]
    )
    assert warning.startswith("key vlan: since the key was changed, claims that it kept apart can share")


def test_a_check_that_runs_out_of_time_gives_no_verdict():
    known = with_history(cluster([SUBNET], {}), o.affinity_driver(), (), OPERATOR_LACKS)
    found = check_conditions.conditions(check_conditions.check(o.DRIVER, known, lambda: False))
    assert [one["status"] for one in found] == ["Unknown"] * 2


@pytest.mark.parametrize(("field", "warnings"), [("subnetID", 0), ("network", 1)])
def test_an_overridden_key_is_not_lost_if_the_driver_reads_its_field_too(field, warnings):
    own = {"name": "subnet", "expression": 'parameters.?subnet.orValue(parameters.?subnetID.orValue(""))'}
    w = Preempting("off", o.node(), o.metadata_slice([own]), o.device_slice())
    assert len(preflight(w, [{**SUBNET, "field": field}])) == warnings
