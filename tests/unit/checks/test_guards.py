"""``lint`` suggests a guard without failing, and accepts its own suggestion."""

from __future__ import annotations

import pytest
from harness import objects as o


@pytest.mark.parametrize(
    ("expression", "guard"),
    [
        ("parameters.subnet", 'parameters.?subnet.orValue("")'),
        ("object.link.mode", 'parameters.?link.?mode.orValue("")'),
        ("string(parameters.vlan)", 'parameters.?vlan.hasValue() ? ... : ""'),
        ('parameters["a-b"]', 'parameters[?"a-b"].hasValue() ? ... : ""'),
        ('object.kind == "K" ? object.id : ""', 'parameters.?id.hasValue() ? ... : ""'),
    ],
)
def test_an_unguarded_extractor_gets_one_suggestion(cli, expression, guard):
    def warnings(text):
        extractors = [{"name": "key", "expression": text}]
        pools = (raw for node in "ab" for raw in o.equipped(node, extractors=extractors))
        code, _, err = cli.run("lint", cli.file(*pools))
        assert code == 0
        return err.splitlines()[:-1]

    (warning,) = warnings(expression)
    assert warning.endswith(guard)
    assert warnings(guard.replace("...", f"({expression})")) == []
