"""How errors of compiling are shown. What is an error is compared with cel-go (test_cel_goldens.py)."""

import pytest

from kubernetes_cel import CheckError, CompileError, Environment, LengthError
from kubernetes_cel.grammar import extended_grammar

ENVIRONMENT = Environment.admission()


def test_errors_show_the_place() -> None:
    with pytest.raises(CheckError) as caught:
        ENVIRONMENT.compile("object.a == 'x' &&\n\tobject.b + nonsense == 'é' + 1")
    assert caught.value.message == (
        "ERROR: <input>:2:13: undeclared reference to 'nonsense' (in container '')\n"
        " |  object.b + nonsense == 'é' + 1\n"
        " | ............^\n"
        "ERROR: <input>:2:29: found no matching overload for '_+_' applied to '(string, int)'\n"
        " |  object.b + nonsense == 'é' + 1\n"
        " | .........................\uff0e..^"
    )
    assert [(issue.line, issue.column) for issue in caught.value.issues] == [(2, 12), (2, 28)]


def test_length_counts_bytes() -> None:
    ENVIRONMENT.compile("'" + "a" * 10238 + "'")
    with pytest.raises(LengthError):
        ENVIRONMENT.compile("'" + "a" * 10239 + "'")
    ENVIRONMENT.compile("'" + "é" * 5119 + "'")
    with pytest.raises(LengthError):
        ENVIRONMENT.compile("'" + "é" * 5120 + "'")


def test_output_types() -> None:
    for output, expression in (("string", "1"), ("bool", "'a'"), ("string", "optional.of('a')")):
        with pytest.raises(CheckError, match="must evaluate to"):
            ENVIRONMENT.compile(expression, output)  # type: ignore[arg-type]
    assert ENVIRONMENT.compile("object.a", "bool").output_type == "dyn"
    assert ENVIRONMENT.compile("[object.a]").output_type == "list(dyn)"


def test_every_compile_error_has_a_kind() -> None:
    kinds = set()
    for expression in ("1 +", "1 + 'a'", "'" + "a" * 20000 + "'"):
        with pytest.raises(CompileError) as caught:
            ENVIRONMENT.compile(expression)
        kinds.add(caught.value.kind)
    assert kinds == {"parse", "type", "length"}


def test_the_grammar_is_cel_pythons_with_our_rules_in_place() -> None:
    grammar = extended_grammar()
    assert "cel-spec" in grammar  # its head
    assert grammar.count("-> ternary") == 1
