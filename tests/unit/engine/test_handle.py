"""Features use the core through their `Handle`. Types and import-linter cannot see these two ways past it."""

import ast
import re
from pathlib import Path

from sharing_affinity.engine import features

ACCESSES = [
    (path.name, ast.unparse(node), isinstance(node.ctx, ast.Load))
    for path in Path(features.__file__).parent.rglob("*.py")
    for node in ast.walk(ast.parse(path.read_text()))
    if isinstance(node, ast.Attribute | ast.Subscript)
]


def test_no_feature_takes_the_cluster_state_from_an_object_of_the_core():
    owners = {text.split(".")[-2] for _, text, _ in ACCESSES if text.endswith((".state", "._state"))}
    assert owners == {"self", "plans", "context", "policy", "groups", "known", "existing_nodes"}


def test_no_feature_assigns_to_a_structure_of_the_core():
    writes = [(name, text) for name, text, is_read in ACCESSES if not is_read]
    of_core = re.compile(r"([\w.]*\.)?_?(state|pending|objects|table|ledger)\.")
    assert writes
    assert [(name, text) for name, text in writes if of_core.match(text)] == []
