"""Flags take the forms of Kubernetes' programs. Values that can make no sense end with exit code 2."""

import pytest

from affinity_driver import cli as driver_cli
from sharing_affinity.cli import make_parser
from sharing_affinity.cli._flags._engine_options import options_of
from sharing_affinity.engine import Options


@pytest.mark.parametrize(
    "argv",
    [
        ["run", "--kube-api-qps", "0"],
        ["run", "--kube-api-qps", "nan"],
        ["run", "--kube-api-burst", "0"],
        ["run", "--concurrency", "-1"],
        ["run", "--clean-reserve", "50"],
        ["run", "--clean-reserve", "nan"],
        ["run", "--packing", "off"],
        ["doctor", "--wait", "nan"],
        ["run", "--write-timeout", "0"],
        ["run", "--http", "127.0.0.1:x"],
        ["run", "--http", "0.0.0.0:70000"],
        ["webhook", "--listen", "127.0.0.1:https"],
        ["webhook", "--http", "localhost"],
        ["webhook", "--certificate-lifetime", "-1"],
    ],
    ids=" ".join,
)
def test_refused(argv: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        make_parser()[0].parse_args(argv)
    assert ended.value.code == 2
    assert f"argument {argv[1]}: " in capsys.readouterr().err


@pytest.mark.parametrize("http", ["", "0.0.0.0:8080", "[::1]:8080", ":0", "8080"])
def test_addresses(http: str) -> None:
    assert make_parser()[0].parse_args(["run", "--http", http]).http == http


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (
            "run --repack --packing --pod-conditions",
            {"repack": True, "packing": True, "pod_conditions": True},
        ),
        ("run --repack true --packing=False", {"repack": True, "packing": False}),
        ("explain --repack web-0", {"repack": True, "target": ["web-0"]}),
        ("explain --repack false web-0", {"repack": False, "target": ["web-0"]}),
        ("simulate --cluster=true", {"cluster": True, "repack": None}),
        ("run --leader-elect=false", {"leader_elect": False}),
        ("run --no-leader-elect", {"leader_elect": False}),
        ("run --no-leader-elect --leader-elect=true", {"leader_elect": True}),
        ("cleanup --yes --yes=false", {"yes": False}),
        ("locks --all-namespaces=false -n team", {"all_namespaces": False}),
        ("doctor --wait", {"wait": 300}),
    ],
)
def test_flags_with_and_without_a_value(line: str, expected: dict[str, object]) -> None:
    parsed = vars(make_parser()[0].parse_args(line.split()))
    assert {name: parsed[name] for name in expected} == expected


def test_boolean_flags_of_the_driver(capsys: pytest.CaptureFixture[str]) -> None:
    run = ["run", "--profile=nic", "--node-name=a"]
    parsed = driver_cli.parser().parse_args([*run, "--pkey=true", "--no-publish=false", "--no-affinity"])
    assert (parsed.pkey, parsed.no_publish, parsed.no_affinity) == (True, False, True)
    with pytest.raises(SystemExit):
        driver_cli.parser().parse_args([*run, "--pkey=no"])
    assert "--pkey: must be true or false" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flags", "leader", "moves", "repacks"),
    [
        ("", None, False, False),
        ("--move-pods", None, True, False),
        ("--repack", None, True, True),
        ("--repack=false", None, False, False),
        ("--repack --move-pods=false", None, False, False),
        ("--move-pods=false --repack", None, False, False),
        ("", Options(move_pods=True), True, False),
        ("", Options(repack=True), True, True),
        ("--repack", Options(), True, True),
        ("--repack=false", Options(move_pods=True), True, False),
        ("--move-pods=false", Options(repack=True), False, False),
    ],
)
def test_moves_are_off_unless_a_flag_or_the_leader_turns_them_on(
    flags: str, leader: Options | None, moves: bool, repacks: bool
) -> None:
    options = options_of(make_parser()[0].parse_args(["simulate", *flags.split()]), leader)
    assert (options.move_pods, options.repack) == (moves, repacks)
