"""Random files give the same objects in our reader as in kubectl, in the same order."""

import json
from random import Random

import pytest

from sharing_affinity.simulator.files.documents import InputError, read

pytestmark = pytest.mark.integration

WORDS = """
y Y yes Yes yEs n N no NO on On oN off OFF true True tRue FALSE ~ null Null nULL .Nan 2.5e6 1e3 1E+3 1e-7 1e21
1e20 1e999 0X1F 0x1f -0x1F +0x_1F 0o17 0O17 017 018 09.5 0b101 0B11 -0b11 0b-1 0b2 1_000 1__0 _1 1_ .5 .5_0
._5 .5e1 5. -.5 +.5 -0 -0.0 0.0 00 1.0 1.10 100000.0 1000000.0 1234567.5 0.0001 0.00001 3.5e38 16777217.0
12:30 1:2:3 52:54:05:00:23:48 2026-01-01 2026-01-01T00:00:00Z 9223372036854775807 9223372036854775808
-9223372036854775808 -9223372036854775809 18446744073709551615 18446744073709551616 +9223372036854775808
0xFFFFFFFFFFFFFFFF 0x10000000000000000 1.2345678901234567e18 123456789012345678901234567890
= << 1.2.3 ٣ 1٣ größe 😀 a#b 100m 1Gi
""".split()  # noqa: SIM905
NO_NUMBERS = [".inf", "-.Inf", "+.INF", ".nan", ".NaN"]
TAGS = ["!!str", "!!int", "!!float", "!!bool", "!!null", "!!binary", "!own", "!"]
QUOTED = ['"a\\tb"', '"\\u00e9\\x41"', "'it''s'", '""', '"\\N\\_"', "!!binary aGk=", "!!timestamp 2026-01-01"]
BLOCKS = ["|\n{0}a\n{0}b", ">\n{0}a\n{0}b", "|-\n{0}1", "|+\n{0}a\n", "a\n{0}b", "\n{0}- 1\n{0}- y", ""]
NUMBERS = "1 -0 -0.0 1.0 2.5e6 1E3 1e-7 1e21 0.1 9223372036854775807 9223372036854775808 1e999 -7".split()  # noqa: SIM905
JSON_TEXTS = ['"\\ud83d\\ude00"', '"\\ud800"', '"é"', '{"k": 1, "k": 2}', "null", "[]"]


class Writer:
    def __init__(self, seed):
        self.chance, self.seed, self.count = Random(seed), seed, 0
        self.anchors = {}

    def scalar(self):
        pick, roll = self.chance.choice, self.chance.random()
        if roll < 0.25:
            return pick("0123456789+.") + "".join(
                self.chance.choices("0011789_.eExXob+-", k=pick([1, 2, 3, 5]))
            )
        word = pick(WORDS)
        return word if roll < 0.8 else pick([f"{pick(TAGS)} {word}", f"'{word}'", pick(QUOTED)])

    def value(self, depth, mapping=False):
        pick, roll = self.chance.choice, self.chance.random()
        known = [name for name, is_mapping in self.anchors.items() if is_mapping or not mapping]
        if known and roll < 0.3:
            return f"*{pick(known)} "
        mapping = mapping or (depth and roll > 0.6)
        anchor = pick(["", "", "a", "b"])
        self.anchors.pop(anchor, None)
        if mapping:
            text = "{" + ", ".join(self.entry(max(depth - 1, 0)) for _ in range(pick([1, 2, 3]))) + "}"
        elif depth and roll > 0.45:
            text = f"[{self.value(depth - 1)}, {self.value(depth - 1)}]"
        else:
            text = self.scalar()
        if anchor:
            self.anchors.setdefault(anchor, mapping)
        return f"&{anchor} {text}" if anchor else text

    def entry(self, depth):
        roll = self.chance.random()
        if roll < 0.1:
            return f"<<: {self.value(depth, True)}"
        if roll < 0.2:
            return f"<<: [{self.value(0, True)}, {self.value(0, True)}]"
        return f"{self.chance.choice('abc')}: {self.value(depth)}"

    def name(self):
        self.count += 1
        return f"o-{self.seed}-{self.count}"

    def yaml(self):
        self.anchors = {}
        head = f"apiVersion: example.com/v1\nkind: Thing\nmetadata: {{name: {self.name()}}}\nspec:\n"
        lines = [f"  {self.entry(2)}" for _ in range(2)]
        # kubectl chooses at random between two keys that differ in YAML only, so this key is alone.
        rare = self.chance.choice([*NO_NUMBERS, *[""] * 95])
        lines.append(
            self.chance.choice([f"  keyed: {{{rare or self.scalar()} : 1}}", f"  z: {rare or self.scalar()}"])
        )
        return head + "\n".join([*lines, "  last: " + self.chance.choice(BLOCKS).format("    ")])

    def json(self):
        values = ", ".join(self.chance.choice(NUMBERS + JSON_TEXTS) for _ in range(2))
        fields = f'"metadata": {{"name": "{self.name()}"}},\n\t"spec": [{values}]'
        if self.chance.random() < 0.3:
            return f'{{"apiVersion": "example.com/v1", "kind": "ThingList", "items": [{{{fields}}}]}}'
        return f'{{"apiVersion": "example.com/v1", "kind": "Thing", {fields}}}'

    def file(self):
        """The bytes of a file, and the number of its objects."""
        pick = self.chance.choice
        if self.chance.random() < 0.2:
            text = pick(["\n", "", " "]).join(self.json() for _ in range(pick([1, 3])))
        else:
            between = pick(
                ["\n---\n", "\n--- # next\n", "\n---#\n", "\n---\n\ufeff", "\n...\n---\n", "\n---\n---\n"]
            )
            text = pick(["", "---\n", "# é\n"]) + between.join(self.yaml() for _ in range(pick([1, 1, 2])))
        text = (text + pick(["", "\n"])).replace("\n", pick(["\n", "\r\n"]))
        encoding = pick(["utf-8", "utf-8", "utf-8-sig", "utf-16-le", "utf-16-be", "utf-8"])
        return (("\ufeff" if "16" in encoding else "") + text).encode(encoding), self.count


def read_by_kubectl(cluster, *arguments):
    """What kubectl would send. It goes on after a file with an error."""
    out = cluster.kubectl("label", "--local", "-o", "json", *arguments, "unused-", check=False)
    decoder, at, found = json.JSONDecoder(), 0, []
    while out[at:].strip():
        raw, at = decoder.raw_decode(out, out.index("{", at))
        found += raw["items"] if raw["kind"] == "List" else [raw]
    return found


def test_random_yaml_files_are_read_as_kubectl_reads_them(control_plane, tmp_path):
    files = {}
    for seed in range(1500):
        content, count = Writer(seed).file()
        (tmp_path / f"{seed}.yaml").write_bytes(content)
        files[seed] = [f"o-{seed}-{number + 1}" for number in range(count)]
    theirs = {
        raw["metadata"]["name"]: raw["spec"] for raw in read_by_kubectl(control_plane, "-f", str(tmp_path))
    }

    refused, different = 0, []
    for seed, names in files.items():
        expected = [theirs[name] for name in names] if set(names) <= set(theirs) else None
        try:
            ours = [document.raw["spec"] for document in read([str(tmp_path / f"{seed}.yaml")])]
        except InputError:
            ours, refused = None, refused + 1
        # As text, because 1, 1.0 and True are equal in Python.
        if json.dumps(ours, sort_keys=True) != json.dumps(expected, sort_keys=True):
            different.append((seed, ours, expected))
    assert different == []
    assert 50 < refused < 750


@pytest.mark.parametrize("recursive", [False, True])
@pytest.mark.parametrize("argument", ["{0}", "{0}/", "{0}/a*", "{0}/b.yml,{0}/c.txt", "{0}/a"])
def test_directories_and_globs_give_the_same_objects_as_in_kubectl(
    control_plane, tmp_path, argument, recursive
):
    names = (
        "b.yml a.yaml a/z.json a/deep/x.yaml a-b.yaml B.yaml 10.yml 9.yml .h.yaml c.txt d.YAML e.yml/f.yml"
    )
    for name in names.split():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(
            json.dumps({"apiVersion": "a/v1", "kind": "A", "metadata": {"name": name}})
        )
    (tmp_path / "link").symlink_to(tmp_path / "a")
    given = argument.format(tmp_path)

    theirs = read_by_kubectl(control_plane, "-f", given, f"--recursive={recursive}")

    assert [d.raw["metadata"]["name"] for d in read([given], recursive)] == [
        raw["metadata"]["name"] for raw in theirs
    ]
    assert theirs
