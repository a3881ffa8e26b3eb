"""What the commands say about lock limits and accepted values."""

import json
import subprocess
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.engine.bounds import OTHER, WRONG_BOUNDS, Bounded, bounded
from harness.engine.rollouts import nodes
from harness.manual.transcripts import difference, steps

from sharing_affinity.affinity.extraction import environment
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options
from sharing_affinity.runtime.app.webhook.judging import judge_driver


def preflight(world, driver):
    found = findings(world.objects.values(), Proposal((o.DRIVER,), (driver,)), Options(), "default")
    return [f"{one.verdict} {one.found}" for one in found if one.verdict != "ok"]


@pytest.mark.parametrize(("spec", "path"), WRONG_BOUNDS)
def test_invalid_lock_limits_or_accepted_values_are_refused_with_the_field_path(cli, spec, path):
    file = cli.file(o.affinity_driver(**spec))
    code, out, _ = cli.run("lint", "-f", file, "-o", "json")
    assert (code, [one["path"] for one in json.loads(out)["findings"]]) == (1, [path])
    code, _, err = cli.run("simulate", "-f", file)
    assert (code, path in err) == (2, True)


def test_lock_limits_page_shows_the_real_output_of_its_command(cli, tmp_path, monkeypatch):
    root = Path(__file__).parents[4]
    section = (root / "docs/tasks/lock-limits.md").read_text().split("## Try it on files")[1]
    script, command, *_ = steps(section)
    (tmp_path / "examples").symlink_to(root / "examples")
    monkeypatch.chdir(tmp_path)
    subprocess.run(["sh", "-ec", script.text], check=True)
    printed = cli.run(*command.argv[1:])[1]
    assert difference(command.expected, printed) == ""


def test_webhook_accepts_valid_lock_limits_and_rejects_a_negative_one():
    assert judge_driver(bounded(1, "ab", [o.SUBNET]), None, environment()) == []
    (found,) = judge_driver(o.affinity_driver(lockLimits={"default": -1}), None, environment())
    assert found.path == "spec.lockLimits.default"


def test_lint_and_preflight_report_accepted_values_for_a_key_that_no_pool_has(cli):
    driver = o.affinity_driver([], acceptedValues={"subnett": ["a"]})
    told = 'spec.acceptedValues.subnett: no pool of the driver has this key; did you mean "subnet"?'
    assert cli.run("lint", "-f", cli.file(driver))[0] == 0
    code, out, _ = cli.run("lint", "-f", cli.file(driver, *nodes("n0")))
    assert (code, told in out) == (1, True)
    assert preflight(Bounded(bounded()), driver) == [f"wrong SharingAffinityDriver {o.DRIVER}: {told}"]


def test_lint_reports_lock_limits_of_a_driver_without_a_required_key(cli):
    code, out, _ = cli.run("lint", "-f", cli.file(bounded(1), o.device_slice()))
    assert (code, "spec.lockLimits: without a required key" in out) == (1, True)


def test_lint_for_the_native_target_reports_lock_limits_and_accepted_values(cli):
    out = cli.run("lint", "--target", "native", "-f", cli.file(bounded(1, "a")), "-o", "json")[1]
    assert {one["path"] for one in json.loads(out)["findings"]} == {"spec.lockLimits", "spec.acceptedValues"}


def test_preflight_names_the_pods_that_could_not_be_replaced():
    w = Bounded(bounded())
    assert all(w.start(value, value) for value in "abc")
    assert preflight(w, bounded(3, "abc")) == []
    namespace, *others, pod = preflight(w, bounded(2))
    assert [("lock limit" in one, one.split()[2]) for one in others] == [
        (True, "default/a:"),
        (True, "default/b:"),
    ]
    assert namespace.startswith("warning namespace default uses 3 device(s)")
    assert pod.startswith("wrong pod default/c: after a restart")
    (pod,) = preflight(w, bounded(accepted="ac"))
    assert pod.startswith("wrong pod default/b")
    assert "is not accepted" in pod


def test_simulate_explain_and_capacity_show_lock_limits_and_unaccepted_values(cli):
    pods = [raw for value in ("a", "b", "typo") for raw in (o.claim(value, value), o.pod(value))]
    old = o.allocated(o.claim("old", "old", namespace=OTHER), pool="n0")
    file = cli.file(o.device_class(), *nodes("n0", "n1", "n2"), bounded(1, "ab"), old, *pods)
    assert [pod["name"] for pod in cli.answer("simulate", "-f", file)["pods"] if pod["node"]] == ["a"]
    for pod, told in (("b", "spec.lockLimits"), ("typo", '"a", "b"')):
        code, out, _ = cli.run("explain", "pod", pod, "-f", file)
        assert "add devices" not in out
        assert "add a device" not in out
        assert (code, told in " ".join(out.split()), OTHER in out) == (1, True, False)
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    assert driver["lockLimits"] == [{"namespace": "default", "devices": 1, "limit": 1}]
    assert driver["notAccepted"] == [{"subnet": "old"}]
    assert {one["cause"]: one["category"] for one in driver["waiting"]} == {
        "LOCK_LIMIT": "user",
        "NOT_ACCEPTED": "user",
    }
    assert driver["scaleUp"]["nodes"] == 0
    table = " ".join(cli.run("capacity", "-f", file)[1].split())
    assert (
        "LOCK LIMIT default 1 1 No claim can join locks whose values are not accepted: subnet=old." in table
    )
