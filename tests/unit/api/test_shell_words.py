"""No command that a message offers for pasting has free text."""

import re
from string import Formatter

import pytest

from sharing_affinity.api.findings import Cause, Variant
from sharing_affinity.api.shell_words import word

FREE_TEXTS = ["$(id)", "a;b", "a b", "a\nb", "a\n", "--all", "=ls", "a*", "~a", "a'b", "!!", ""]


@pytest.mark.parametrize("name", ["web-0", "deployment/web", "rack/node.example.com/gpu-0", "POOL/DEVICE"])
def test_plain_name_stays(name):
    assert word(name) == name


@pytest.mark.parametrize("text", FREE_TEXTS)
def test_free_text_becomes_a_placeholder(text):
    assert word(text) == "NAME"


def test_no_command_of_a_finding_has_free_text():
    commands = []
    for kind in (*Cause, *Variant):
        fields = {field for _, field, _, _ in Formatter().parse(f"{kind.text} {kind.advice}") if field}
        sentence = kind(**dict.fromkeys(fields, "$(id)") | {"command": "true"}).sentence
        commands += re.findall(r"`([^`]*)`", sentence) + re.findall(r"kubectl [^`]*", sentence)
    assert "kubectl sharing-affinity explain NAME" in commands
    assert [command for command in commands if "$" in command] == []
