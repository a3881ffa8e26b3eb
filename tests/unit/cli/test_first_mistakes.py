"""``lint``, ``explain`` and ``simulate`` name the real cause of a new user's mistakes."""

import json
import re
from typing import NamedTuple

import pytest
import yaml
from compatibility import schemas
from harness.builders import objects as o
from harness.driver import radio

UNBOUNDED = 'string(parameters.?frequencyMHz.orValue(""))'
EXCLUSIVE, SHAREABLE = {}, {"allowMultipleAllocations": True}
TAINTED = {**SHAREABLE, "taints": [{"key": "sharingaffinity.dev/managed", "effect": "NoSchedule"}]}


class Said(NamedTuple):
    code: int
    out: str
    err: str


class Answers(NamedTuple):
    lint: Said
    simulate: Said
    explain: Said
    file: str

    def all_say(self, text):
        """The warnings of ``explain`` and ``simulate`` do not count: their answers have to say it."""
        return [text in said for said in ("".join(self.lint[1:]), self.simulate.out, self.explain.out)]


EVERYONE = [True] * 3


@pytest.fixture
def ask(cli):
    def run(*objects, nodes=None, work=None):
        file = cli.file(*(nodes or radio.node()), radio.device_class(), *objects, *(work or radio.workload()))
        commands = (["lint"], ["simulate"], ["explain", "deploy/planes"])
        return Answers(*(Said(*cli.run(*command, "-f", file)) for command in commands), file)

    return run


def as_json(cli, command, *argv):
    content = json.loads(cli.run(command, *argv, "-o", "json")[1])
    schemas.validator(command).validate(content)
    return content


def own_slice(extractor):
    return o.metadata_slice([extractor], pool="roof", driver=radio.DRIVER)


def test_right_files_get_no_warning(ask):
    answers = ask(radio.driver())
    assert answers.lint == (0, "", "5 object(s) checked, no problem(s) found\n")
    assert (answers.simulate.err, answers.explain.err, answers.explain.code) == ("", "", 0)
    assert answers.simulate.out.count("roof/sdr0") == 3


# --- extractors ---


@pytest.mark.parametrize(
    ("expression", "cause"),
    [(UNBOUNDED, "the estimated cost has no bound"), ("paramters.frequencyMHz", "paramters")],
    ids=["cost", "compile"],
)
@pytest.mark.parametrize("fence", [[], [o.fence_rule(radio.DRIVER)]], ids=["new", "fenced before"])
def test_a_refused_extractor_is_named_with_the_reason(ask, expression, cause, fence):
    answers = ask(radio.driver(radio.extractor(expression=expression)), *fence)
    assert answers.all_say(cause) == EVERYONE
    assert all("key frequency" in said.out for said in answers[1:3])
    assert not any(answers.all_say("doctor") + answers.all_say("corrected generation"))


def test_a_refused_driver_keeps_its_cause_and_exit_codes(ask, cli):
    answers = ask(radio.driver(radio.extractor(expression=UNBOUNDED)))
    finding = as_json(cli, "explain", "deploy/planes", "-f", answers.file)["groups"][0]["answer"]["finding"]
    assert (finding["cause"], finding["actor"]) == ("UNFENCED", "cluster administrator")
    assert [said.code for said in answers[:3]] == [1, 0, 1]


@pytest.mark.parametrize(
    ("expression", "is_field"),
    [
        ("parameters.frequencyMHz", True),
        ('parameters.?frequencyMHz.orValue("")', True),
        (UNBOUNDED, True),
        ("string(parameters.?frequencyMHz.orValue(0))", False),
        ("string(parameters.frequencyMHz) + 'MHz'", False),
    ],
)
@pytest.mark.parametrize("is_adopted", [True, False], ids=["driver", "slice"])
def test_each_advice_of_lint_works_as_printed_for_a_number(ask, expression, is_field, is_adopted):
    def answers(entry):
        extractor = {**radio.EXTRACTOR, **entry}
        if is_adopted:
            return ask(radio.driver(extractor))
        return ask(own_slice(extractor), nodes=radio.node("roof", TAINTED))

    printed = "".join(answers({"expression": expression}).lint[1:])
    advice = re.findall(r"(?:with `(field: \S+)`|write:? (['\"].*['\"]))(?: \[\w+\])?$", printed, re.M)
    assert advice
    for field, text in advice:
        assert bool(field) == (is_adopted and is_field)
        after = answers(yaml.safe_load(field or f"expression: {text}"))
        assert (after.lint.code, "warning" in after.lint.err) == (0, False)
        assert after.simulate.out.count("roof/sdr0") == 3


def test_an_extractor_that_fails_on_the_claims_is_a_warning(ask):
    answers = ask(radio.driver(radio.extractor(expression='parameters.?frequencyMHz.orValue("")')))
    assert answers.lint.code == 0
    assert answers.lint.err.endswith("no problem(s) found, but 1 warning(s)\n")
    said = "Template default/planes: the value is not a string; replace the expression with `field"
    assert all(said in one.err for one in answers[:3])


def test_one_wrong_claim_among_right_ones_is_named(ask):
    work = [*radio.workload(), *radio.workload("ships", 1, frequencyMHz=[162])]
    answers = ask(radio.driver(), work=work)
    for said in answers[:2]:
        assert 'fails on ResourceClaimTemplate default/ships: field "frequencyMHz" must be a' in said.err


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"kind": "TunerConfg"}, 'did you mean "TunerConfig"?'),
        ({"kind": "Tuner"}, 'did you mean "TunerConfig"?'),
        ({"apiGroup": "sdr.exmaple.com"}, f'did you mean "{radio.DRIVER}"?'),
        ({"apiGroup": f"{radio.DRIVER}/v1"}, f'leave out the version, and write "{radio.DRIVER}"'),
        ({"field": "frequencyMhz"}, 'did you mean "frequencyMHz"?'),
        ({"expression": 'parameters.?frequncyMHz.orValue("")'}, 'did you mean "frequencyMHz"?'),
        ({"field": "parameters.frequencyMHz"}, 'begins inside the parameters, so write "frequencyMHz"'),
        ({"field": "tuner.frequencyMHz"}, 'did you mean "frequencyMHz"?'),
        ({"field": "band"}, "check the name"),
    ],
    ids=str,
)
def test_what_no_claim_has_goes_to_the_administrator(ask, cli, wrong, said):
    answers = ask(radio.driver(radio.extractor(**wrong)))
    assert "".join(answers.lint[1:]).count(said) == 1
    assert answers.lint.code == ("version" in said)
    assert f"spec.sharingAffinity[0].{next(iter(wrong))}: " in answers.simulate.err
    assert said in answers.simulate.err
    first = answers.explain.out.partition("What to do:\n")[2].splitlines()[0]
    assert first.endswith(f"{said} (cluster administrator)")
    answer = as_json(cli, "explain", "deploy/planes", "-f", answers.file)["groups"][0]["answer"]
    assert answer["extractor"]["cause"] == "UNREAD_CONFIGS"


def test_a_field_that_begins_with_parameters_is_noticed_without_claims(cli):
    code, _, err = cli.run("lint", "-f", cli.file(radio.driver(radio.extractor(field="parameters.a.b"))))
    assert (code, 'so write "a.b"' in err) == (0, True)


def test_a_field_that_is_an_object_in_all_claims_is_a_warning(ask):
    answers = ask(radio.driver(radio.extractor(field="tuner")), work=radio.workload(tuner={"mhz": 1090}))
    assert all('planes: field "tuner" must be a string' in said.err for said in answers[:3])
    assert answers.all_say('field "tuner" must be a string, a number or a boolean') == EVERYONE
    assert "an administrator has to name a field inside it" in answers.explain.out
    assert "publish an extractor" not in answers.explain.out + answers.simulate.out


@pytest.mark.parametrize("field", ["frequencyMhz", "parameters.frequencyMHz"])
def test_the_message_of_the_pod_says_that_the_field_may_be_wrong(ask, field):
    said = ask(radio.driver(radio.extractor(field=field))).simulate.out
    assert "the claim is right, an administrator has to correct the field of key" in " ".join(said.split())


def test_the_name_of_the_key_tells_whose_typo_it_is(ask):
    answers = ask(radio.driver(radio.extractor(name="band", field="band")), work=radio.workload(bnad="uhf"))
    assert "administrator" not in answers.explain.out + answers.simulate.out
    answers = ask(radio.driver(radio.extractor(name="band", field="bnad")), work=radio.workload(band="uhf"))
    assert 'did you mean "band"? (cluster administrator)' in answers.explain.out


def test_a_number_as_default_needs_quotes(ask):
    assert 'must be of type string; write "1"' in ask(radio.driver(radio.extractor(default=1))).lint.out


def test_the_extractor_of_the_driver_itself_is_not_blamed_first(ask):
    extractor = radio.extractor(expression='parameters.?band.orValue("")')
    answers = ask(own_slice(extractor), nodes=radio.node("roof", TAINTED), work=radio.workload(bnad="uhf"))
    assert 'the claims have "bnad", so correct them or the extractor' in answers.lint.err
    assert "cluster administrator" not in answers.explain.out


def test_lint_survives_invalid_objects_beside_valid_ones(cli):
    bare = {name: value for name, value in radio.driver().items() if name != "spec"}
    bare["metadata"] = {"name": "bare.example.com"}
    template = radio.workload()[0]
    template["spec"]["spec"]["devices"]["config"] += [7, {"opaque": []}, {"opaque": {"parameters": 1}}]
    broken = o.device_slice(driver=radio.DRIVER)
    broken["spec"]["devices"] = ["sdr0"]
    code, _, err = cli.run(
        "lint",
        "-f",
        cli.file(radio.driver(radio.extractor(kind="T")), bare, template, broken, *radio.workload("ships")),
    )
    assert (code, 'did you mean "TunerConfig"?' in err) == (1, True)


@pytest.mark.parametrize("typo", [{"kind": "TunerConfg", "frequencyMHz": 1}, {"frequencyMhz": 1}], ids=str)
def test_the_typo_of_one_claim_stays_with_its_owner(ask, typo):
    answers = ask(radio.driver(), work=[*radio.workload(**typo), *radio.workload("ships")])
    assert "cluster administrator" not in answers.explain.out
    assert "warning" not in answers.lint.err + answers.simulate.err


@pytest.mark.parametrize("optional", [{"default": "none"}, {"preferred": True}], ids=str)
def test_an_optional_key_that_no_claim_sets_is_no_mistake(ask, optional):
    def warnings(**more):
        return ask(radio.driver(radio.extractor(), radio.extractor(name="more", **optional, **more))).lint.err

    assert "warning" not in warnings(kind="AntennaConfig") + warnings(field="gain")
    assert (
        'did you mean "TunerConfig"?'
        in ask(radio.driver(radio.extractor(kind="TunerConfg", **optional))).lint.err
    )


# --- devices ---


def test_devices_that_are_not_shareable_are_the_cause(ask, cli):
    answers = ask(radio.driver(), nodes=radio.node("roof", EXCLUSIVE, EXCLUSIVE))
    assert answers.all_say("allowMultipleAllocations: true") == EVERYONE
    assert answers.lint.code == 0
    assert "--lock-preemption" not in answers.explain.out
    assert "Before you add nodes" in cli.run("capacity", "-f", answers.file)[1]
    (driver,) = as_json(cli, "capacity", "-f", answers.file)["drivers"]
    assert driver["notShareable"] is True
    assert [(one["category"], one["cause"]) for one in driver["waiting"]] == [("shortage", "IN_USE")]


@pytest.mark.parametrize(
    ("driver", "nodes"),
    [
        (radio.driver(keepsSetting=True), radio.node("roof", EXCLUSIVE)),
        (o.affinity_driver([], driver=radio.DRIVER), radio.node("roof", EXCLUSIVE)),
        (radio.driver(), radio.node("roof", EXCLUSIVE, SHAREABLE)),
        (radio.driver(), radio.node("roof", EXCLUSIVE) + radio.node("mast", SHAREABLE)),
    ],
    ids=["warm starts", "no keys", "mixed pool", "mixed driver"],
)
def test_devices_that_are_exclusive_on_purpose_raise_no_alarm(ask, driver, nodes):
    work = [one for name in ("a", "b", "planes") for one in radio.workload(name, 1, frequencyMHz=name)]
    answers = ask(driver, nodes=nodes, work=work)
    assert "device is in use" in answers.explain.out
    assert not any(answers.all_say("shareable"))
    assert answers.simulate.err == ""


def test_closing_is_still_advised_to_gather_several_exclusive_devices(ask):
    work = [*radio.workload("a", 2), *radio.workload("planes", 1, {"count": 2})]
    answers = ask(radio.driver(keepsSetting=True), nodes=radio.node("roof", EXCLUSIVE, EXCLUSIVE), work=work)
    assert "--lock-preemption=close" in answers.explain.out


# --- spelling ---


@pytest.mark.parametrize(
    ("meant", "driver", "given"),
    [
        ("allowMultipleAllocations", {}, {"nodes": radio.node("roof", {"allowMultipleAllocation": True})}),
        ("lockLimits", {"lockLimit": {"default": 1}}, {}),
        ("count", {}, {"work": radio.workload(request={"cuont": 2})}),
    ],
    ids=["slice", "driver", "claim"],
)
def test_a_misspelt_field_is_called_a_typo(ask, meant, driver, given):
    answers = ask(radio.driver(**driver), **given)
    assert answers.all_say(f'did you mean "{meant}"?') == EVERYONE
    assert "".join(answers.lint[1:]).count("did you mean") == 1
    assert not any(answers.all_say("version") + answers.all_say("shareable"))
    assert "version" not in answers.simulate.err


def test_a_field_that_resembles_none_is_still_called_new(ask):
    answers = ask(radio.driver(), nodes=radio.node("roof", {**SHAREABLE, "powerBudget": 3}))
    assert answers.all_say("which this version does not implement") == EVERYONE
    assert not any(answers.all_say("did you mean"))


def test_a_refused_value_is_shown_only_to_who_has_read_the_claim(ask, cli):
    driver = radio.driver(acceptedValues={"frequency": ["blue", "green"]})
    answers = ask(driver, work=radio.workload(frequencyMHz="bleu"))
    assert all("claim has frequency=bleu" in said.out for said in answers[1:3])
    event = as_json(cli, "simulate", "-f", answers.file)["pods"][0]["message"]
    assert event.endswith('did you mean "blue"?')
    assert "bleu" not in event


# --- files ---


@pytest.mark.parametrize("command", [["simulate"], ["explain", "deploy/planes"], ["capacity"]], ids=str)
def test_the_command_names_the_objects_that_the_files_lack(cli, command):
    def warnings(*objects):
        return cli.run(*command, "-f", cli.file(*radio.workload(), *objects))[2]

    everything = "no Nodes, no ResourceSlices, no DeviceClasses, no SharingAffinityDriver."
    assert f"the files have {everything}" in warnings()
    assert "the files have no Nodes. " in warnings(radio.node()[1], radio.device_class(), radio.driver())


def test_locks_says_that_it_places_no_pods(ask, cli):
    file = ask(radio.driver()).file
    assert (
        "3 pod(s) of the files have no devices yet, and `locks` places no" in cli.run("locks", "-f", file)[1]
    )
    assert cli.answer("locks", "-f", file)["pools"]
    assert "places" not in cli.run("locks", "-f", cli.file(radio.node()[1], radio.driver()))[1]


def test_simulate_prints_an_equal_message_once(cli):
    file = cli.file(*radio.workload(), *radio.workload("ships", 2))

    def rows(*flags):
        return cli.run("simulate", "-f", file, *flags)[1].partition("\n\n")[0].splitlines()[2:]

    planes, ships = rows()
    assert re.fullmatch(r"default/planes-\S+ and 2 more .* DeviceClass sdr does not exist; .*", planes)
    assert re.fullmatch(rf"default/ships-\S+ and 1 more .* same as {planes.split()[0]}", ships)
    assert ["does not exist" in row for row in rows("-o", "wide")] == [True] * 5
    assert len({pod["message"] for pod in as_json(cli, "simulate", "-f", file)["pods"]}) == 5


# --- native pools ---


def with_nic(device, native_device=SHAREABLE, **claim):
    """A pod with one claim for a native radio and a NIC."""
    node, radios = radio.node("node-a", native_device)
    radios["metadata"]["name"] = "radios"
    radios["spec"]["pool"]["resourceSliceCount"] = 2
    spec = {name: value for name, value in radios["spec"].items() if name != "devices"}
    spec["sharingAffinity"] = [radio.extractor(expression='"fixed"')]
    extractors = {**radios, "metadata": {"name": "extractors"}, "spec": spec}
    requests = [o.request("radio", "sdr"), o.request()]
    classes = [radio.device_class(), o.device_class()]
    both = o.claim("both", "A", requests=requests, **claim)
    return [node, radios, extractors, *classes, o.device_slice([device]), both, o.pod("pod", ["both"])]


@pytest.mark.parametrize("claim", [{}, {"constraints": [{"matchAttribute": "example.com/numa"}]}], ids=str)
def test_a_claim_for_a_native_pool_and_an_ordinary_device_need_not_be_split(cli, claim):
    file = cli.file(*with_nic(o.device(fence=False), **claim))
    for command in (["simulate"], ["explain", "pod", "pod"]):
        out = cli.run(*command, "-f", file)[1]
        assert "kube-scheduler allocates both" in out
        assert "split" not in out
    code, _, err = cli.run("simulate", "--fail-on-pending", "-f", file)
    assert (code, "not checked" in err) == (0, True)


@pytest.mark.parametrize(
    "objects",
    [with_nic(o.device(fence=False), TAINTED), [*with_nic(o.device()), o.metadata_slice()]],
    ids=["the native pool is tainted", "the other pool is the operator's"],
)
def test_a_claim_for_both_allocators_has_to_be_split(cli, objects):
    (pod,) = as_json(cli, "simulate", "-f", cli.file(*objects))["pods"]
    assert (pod["reason"], "split it" in pod["message"]) == ("SharingAffinityMixedClaim", True)
