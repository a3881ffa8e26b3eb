"""The reader of files. tests/integration/cli/test_files_like_kubectl.py compares it with kubectl."""

import io
import json
import subprocess
import sys
from pathlib import Path

import pytest

from sharing_affinity.simulator.files import limits, yaml_values
from sharing_affinity.simulator.files.documents import InputError, read, read_parameters

A, B = "kind: A\nname: größe\n", "kind: B\n"


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(content, name="in.yaml"):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return name


def value(text):
    return read_parameters(write(text))[1]


def kinds(*files, recursive=False):
    return "".join(document.raw["kind"] for document in read(files, recursive))


def refusal(*files):
    with pytest.raises(InputError) as raised:
        read(files)
    return str(raised.value)


@pytest.mark.parametrize(
    ("text", "sent"),
    [
        (
            "[y, N, yEs, 2.5e6, 0X1F, 1.0, 1.5, 018, 12:30]",
            '[true, false, "yEs", 2500000, 31, 1, 1.5, 18, "12:30"]',
        ),
        ("[2.5e6, 1.0, 1e21, 9223372036854775808]", "[2500000, 1, 1e+21, 9223372036854776000]"),
        ("{y: 1, 0x10: 2, 1e6: 3, 'n': 4}", '{"true": 1, "16": 2, "1e+06": 3, "n": 4}'),
        ("[&a 1, &a 2, *a]", "[1, 2, 2]"),
        ("{a: 1, b: 1, <<: [{a: 2, b: 2}, {a: 3}], b: 4}", '{"a": 2, "b": 4}'),
        ("a: 1\na: 2", '{"a": 2}'),
        ("a: |\n  text", '{"a": "text\\n"}'),
        ('"a": !own 1', '{"a": "1"}'),
    ],
)
def test_values_are_those_that_kubectl_sends(text, sent):
    assert json.dumps(value(text)) == sent


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize(
    "text",
    [
        f"\ufeff{A}---\n\ufeff{B}",
        f"\ufeff{A}\ufeff---\n{B}",
        '\ufeff{"kind": "A", "name": "größe"}\ufeff{"kind": "B"}',
    ],
)
def test_joined_files_with_byte_order_marks(text, encoding):
    documents = read([write(text.replace("\n", "\r\n").encode(encoding))])
    assert [document.raw for document in documents] == [{"kind": "A", "name": "größe"}, {"kind": "B"}]


@pytest.mark.parametrize(
    ("content", "line"),
    [
        (A.encode("cp1252"), 2),
        (b"\xef\xbb\xbf" + A.encode("cp1252"), 2),
        (A.encode("utf-16")[:-1], 2),
        (A.encode("utf-16-le"), 1),
        (A.encode("utf-32"), 1),
    ],
    ids=["Windows-1252", "wrong mark", "cut UTF-16", "UTF-16 without a mark", "UTF-32"],
)
def test_file_in_another_encoding_is_refused_with_name_and_line(content, line):
    message = f"in.yaml:{line}: not UTF-8, or UTF-16 with a byte order mark. Save the file as UTF-8"
    assert refusal(write(content)) == message


def test_braces_after_a_separator_are_read_as_yaml():
    assert value('---\n{"a": yes,}') == {"a": True}


def test_yaml_may_follow_json():
    assert kinds(write(f'{{"kind": "C"}}\n{A}---\n{{"kind": "B"}}')) == "CAB"


def test_files_joined_without_a_separator_get_a_warning(capsys):
    assert kinds(write(A + B)) == "B"
    assert capsys.readouterr().err.startswith("warning: in.yaml:3: kind is set twice")


def test_directories():
    for name, kind in {"d/b.yml": "B", "d/a.json": "A", "d/a/x.yaml": "X", "d/README.md": "R"}.items():
        write(f'{{"kind": "{kind}"}}', name)
    assert (kinds("d"), kinds("d", recursive=True), kinds("d/*.y*,d/README.md")) == ("AB", "XAB", "BR")
    assert refusal(".").endswith("no file that ends in .json, .yaml, .yml; -R reads subdirectories")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("a: é\nb: *x\n", "2: alias *x has no anchor before it in this document"),
        ("a: &x 1\n---\nb: *x\n", "3: alias *x has no anchor before it in this document"),
        ("a: &x [*x]\n", "1: alias *x stands inside of its own anchor"),
        ("a: 1\n<<: 2\n", "2: << needs an object, or a list of objects"),
        ("a:\n  b: {{ .Values.b }}\n", "2: a key cannot be a list or an object; render templates first"),
        ("a: 1\n~: 1\n", "2: a key must be text, a number or a boolean; put it in quotes"),
        ("a: 1\nb: .inf\n", "2: inf is not a JSON number"),
        ("a: 1\nb: \x1b\n", "2: not YAML: has the control character U+001B"),
        ('{"kind": "A",\n "b": 1, }', "2: not JSON: Illegal trailing comma before"),
        ('{"kind": "A",\n "b": yes}', "2: not JSON: Expecting value"),
        ('{"kind": "A",\n "b": 1\n "c": 2}', "3: not JSON: Expecting ',' delimiter"),
        ('{\n // note\n "a": 1,\n "b": 2 3: 4}', "2: not JSON"),
        ("a:\n\tb: 1\n", "2: not YAML: found character that cannot start any token; indent with blanks"),
        ("```yaml\na: 1\n", "1: not YAML: found character that cannot start any token; remove the Markdown"),
        ("a:\xa01\nb: 2\n", "2: not YAML: mapping values are not allowed in this context; replace the no-"),
        ("kind: List\nitems: 1\n", "2: List: items is not a list"),
    ],
)
def test_problems_have_their_line(content, message):
    assert refusal(write(content)).startswith(f"in.yaml:{message}")


LIST = {"kind": "List", "items": [{"kind": "A", "n": "é😀"}, {"kind": "B", "a.b": [{"c": 1}, {"c": "here"}]}]}


@pytest.mark.parametrize(
    "text",
    [
        "\n" + json.dumps(LIST, indent=2),
        '{"kind": "C"}\n' + json.dumps(LIST, indent="\t", ensure_ascii=False),
        "# é😀\r\n---\r\n" + json.dumps(LIST, indent=1, ensure_ascii=False),
        "kind: List\nitems:\n- &a {kind: A}\n- kind: B\n  x: *a\n  a.b:\n  - 1\n  - d:\n    c: here\nz: 1",
    ],
)
def test_the_line_of_a_field(text):
    line = text[: text.index("here")].count("\n") + 1
    document = read([write(text)])[-1]
    assert document.locate("a.b[1].c") == document.locate("a.b[1].c.missing") == f"in.yaml:{line}"


def test_lines_of_all_objects_cost_one_more_reading(monkeypatch):
    documents = read([write("kind: List\nitems:\n" + "- kind: A\n  spec: 1\n" * 500)])
    events, counted = yaml_values.events, []

    def counting(*arguments):
        next_event = events(*arguments)
        return lambda: counted.append(1) or next_event()

    monkeypatch.setattr(yaml_values, "events", counting)
    assert [document.locate("spec") for document in documents] == [f"in.yaml:{4 + 2 * i}" for i in range(500)]
    assert len(counted) <= 10 * 500


@pytest.mark.parametrize(
    "text",
    [
        "l0: &l0 [x]\n" + "".join(f"l{i + 1}: &l{i + 1} [{f'*l{i}, ' * 9}]\n" for i in range(10)),
        f"a: &a {'x' * 100_000}\nb: [{'*a, ' * 1000}]",
        f"---\na: &a [{'x, ' * 1000}]\nb: [{'*a, ' * 100}]\n" * 30,
    ],
    ids=["nested", "long text", "many documents"],
)
def test_aliases_are_limited(text):
    assert "aliases repeat too much: more than 2,000,000 values or 64 MiB" in refusal(write(text))


@pytest.mark.parametrize("form", ['{{"a": {}}}', "a: {}"], ids=["json", "yaml"])
def test_depth_is_limited(form):
    def nested(levels):
        return form.format("[" * (levels - 1) + "]" * (levels - 1))

    assert json.dumps(value(nested(limits.DEPTH)), indent=1).count("[") == limits.DEPTH - 1
    for levels in (limits.DEPTH + 1, 1_000_000):
        assert "nested too deeply: more than 256 levels" in refusal(write(nested(levels)))


def test_aliases_count_for_the_depth():
    assert "nested too deeply" in refusal(write(f"a: &a {'[' * 200}{']' * 200}\nb: {'[' * 200}*a{']' * 200}"))


def test_size_is_limited_for_files_and_standard_input_together(monkeypatch):
    with Path("huge.yaml").open("wb") as huge:
        huge.truncate(2 << 30)
    assert refusal("huge.yaml").startswith("huge.yaml: the input is too large: more than 256 MiB")

    monkeypatch.setattr(limits, "BYTES", 2 << 20)
    content = b"kind: A #" + b"x" * (1 << 20)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content * 50)))
    assert refusal(write(content), "-").startswith("-: the input is too large")
    assert sys.stdin.buffer.tell() <= 2 << 20


def test_the_number_of_values_is_limited():
    assert "too many values: more than 16,000,000" in refusal(write(b"[" + b"{}," * (limits.VALUES // 2)))


def test_a_lack_of_memory_is_no_traceback():
    write(b'{"kind": "A", "x": [' + b"[[[[]]]]," * 3_000_000 + b"1]}")
    limited = "ulimit -v 400000; exec $0 -m sharing_affinity simulate -f in.yaml"
    done = subprocess.run(["sh", "-c", limited, sys.executable], capture_output=True, text=True)
    message = (
        "sharing-affinity simulate: the input is too large for the available memory; leave out objects\n"
    )
    assert (done.returncode, done.stderr) == (2, message)


@pytest.mark.parametrize(
    "field",
    ["2.0", "1e3", "-0", "0.5", "9223372036854775808", '"\\ud800"', '"\\ud83d\\ude00"', '{"a": 1, "a": 2}'],
)
def test_json_on_one_line_has_the_value_of_json_on_several_lines(field):
    assert repr(value(f'{{"field": {field}}}')) == repr(value(f'{{\n"field": {field}}}'))
