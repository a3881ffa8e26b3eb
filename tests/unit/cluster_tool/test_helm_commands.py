"""The manual's commands for Helm. The chart's tests run the real program."""

import re
from pathlib import Path

import pytest


@pytest.mark.parametrize(
    ("command", "flag"),
    [
        # Helm 4 keeps the client-side apply of Helm 3, and then refuses --force-conflicts.
        (r"helm (?:upgrade|rollback) sharing-affinity .*--force-conflicts.*", "--server-side=true"),
        # Helm 3 assumes a Kubernetes that the chart refuses.
        (r"helm template .*charts/sharing-affinity.*", "--kube-version"),
    ],
)
def test_commands_of_the_manual_have_the_flags_for_helm_3(command, flag):
    root = Path(__file__).parents[3]
    text = "".join(page.read_text() for page in (root / "README.md", *(root / "docs").rglob("*.md")))
    found = re.findall(command, text.replace("\\\n", ""))
    assert found
    assert [one for one in found if flag not in one] == []
