"""How the results of checks are printed."""

import json

import pytest

from sharing_affinity.checks.findings import UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.cli._printing import check_results
from sharing_affinity.process import terminal


def test_a_long_finding_is_wrapped_with_its_remedy(monkeypatch, capsys):
    monkeypatch.setattr(terminal, "width", lambda: 80)
    assert (
        check_results.show(
            [CheckResult("workloads", WRONG, "a pod would wait " * 12, "add a default")], "table"
        )
        == 1
    )
    printed = capsys.readouterr().out
    assert max(map(len, printed.splitlines())) <= 80
    assert "add a default" in " ".join(printed.split())


def test_people_see_warnings_and_programs_get_no_new_verdict(capsys):
    findings = [CheckResult("webhook", WARNING, "not installed"), CheckResult("leader", UNKNOWN, "not read")]
    assert check_results.show(findings, "table") == 0
    assert [line[:7] for line in capsys.readouterr().out.splitlines()[1:3]] == ["warning", "unknown"]
    assert check_results.show(findings, "json") == 0
    assert {one["verdict"] for one in json.loads(capsys.readouterr().out)["findings"]} == {"unknown"}


def test_very_long_rows_can_be_wrapped_in_a_pipe(capsys):
    def lines(*findings):
        check_results.show(findings, "table", wrap=True)
        return capsys.readouterr().out.strip().splitlines()

    long = CheckResult("workloads", WRONG, "a pod would wait " * 10, "add a default " * 10)
    printed = lines(long)
    assert max(map(len, printed)) <= 120
    assert f"{long.found}; {long.remedy}".split() == " ".join(printed[1:]).split()[2:]
    assert len(lines(CheckResult("workloads", WRONG, long.found, "add a default"))) == 2


@pytest.mark.parametrize(("verdict", "code"), [(WARNING, 1), (UNKNOWN, 0)])
def test_strict_fails_on_a_warning_and_json_tells_it_from_an_unknown(capsys, verdict, code):
    assert check_results.show([CheckResult("pod webhook", verdict, "found")], "json", strict=True) == code
    (row,) = json.loads(capsys.readouterr().out)["findings"]
    assert (row["verdict"], row["severity"], row["code"]) == (UNKNOWN, verdict, "PodWebhook")
