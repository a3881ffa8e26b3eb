"""The table of checks fits a terminal."""

from sharing_affinity.checks.verdicts import WRONG, Finding
from sharing_affinity.cli._printing import check_results, formats


def test_a_long_finding_is_wrapped_with_its_remedy(monkeypatch, capsys):
    monkeypatch.setattr(formats, "width", lambda: 80)
    assert (
        check_results.show([Finding("workloads", WRONG, "a pod would wait " * 12, "add a default")], "table")
        == 1
    )
    printed = capsys.readouterr().out
    assert max(map(len, printed.splitlines())) <= 80
    assert "add a default" in " ".join(printed.split())
