"""The command line behaves as users of kubectl expect, and explains their mistakes."""

import json
import subprocess
import sys
from pathlib import Path

import jsonschema
import pytest
from compatibility import schemas
from harness.builders import objects as o
from harness.cli.commands import Cli

from sharing_affinity.cli._flags import _arguments
from sharing_affinity.cli._printing import explanations

ROOT = Path(__file__).parents[3]
NIC = str(ROOT / "examples/nic-subnet.yaml")


@pytest.mark.parametrize(
    "pod",
    [
        ("pod", "x-1"), ("pod/x-1",), ("po", "x-1"), ("pods/x-1",), ("x-1",), ("pod", "default/x-1"),
        ("pod", "x-1", "-n", "default"),
    ],
    ids=" ".join,
)  # fmt: skip
def test_ways_to_name_a_pod(cli: Cli, pod: tuple[str, ...]) -> None:
    code, out, err = cli.run("explain", *pod, "-f", NIC)
    assert (code, err) == (0, "")
    assert out.startswith("pod default/x-1: Allocatable on node node-a")


def test_all_pending_pods(cli: Cli) -> None:
    content = cli.answer("explain", "pods", "-A", "-f", NIC, code=1)
    assert {pod["name"]: pod["node"] for pod in content["pods"]} == {
        "x-1": "node-a", "x-2": "node-a", "y-1": "node-a", "plain": None,
    }  # fmt: skip
    assert cli.run("explain", "pods", "-n", "other", "-f", NIC)[:2] == (
        0, 'no pending pods with claims in namespace "other"\n',
    )  # fmt: skip


@pytest.mark.parametrize(
    ("argv", "code", "said"),
    [
        (["lokcs"], 2, 'unknown command "lokcs"; did you mean "locks"?'),
        (["extractors", "aply"], 2, 'unknown command "aply"; did you mean "apply"?'),
        (["explain", "pod", "plian", "-f", NIC], 2, 'in namespace "default"; did you mean "plain"?'),
        (["explain", "pod", "plain", "-n", "x", "-f", NIC], 2, '"x"; namespace "default" has one'),
        (["locks", "--pool", "nodea", "-f", NIC], 2, 'pool "nodea" not found; did you mean "node-a"?'),
        (["explain", "deployment", "a", "b"], 2, 'can only explain "deployment NAME"'),
        (["explain", "deploy/"], 2, 'can only explain "deployment NAME"'),
        (["explain", "deploymnet", "web"], 2, 'did you mean "deployment"?'),
        (["explain", "deploy/web", "-A"], 2, "use -n NAMESPACE"),
        (["explain", "deploy/web", "-l", "a=b"], 2, "either a name or a selector"),
        (["explain", "-l", "a=b,c in d"], 2, '"c in d" is not a requirement'),
        (["explain", "pod", "a", "b"], 2, 'can only explain "pod NAME", not "pod a b"'),
        (["locks", "--colour"], 2, "locks: unknown argument --colour"),
        (["locks", "--pol", "a"], 2, 'unknown argument --pol a; did you mean "--pool"?'),
        (["locks", "--kubeconfig", "/none"], 3, "cannot read /none: No such file or directory"),
        (["lint", "-f", str(ROOT / "manifests/operator/kustomization.yaml")], 2, "nothing to check"),
    ],
)  # fmt: skip
def test_mistakes(cli: Cli, argv: list[str], code: int, said: str) -> None:
    found = cli.run(*argv)
    assert found[0] == code
    assert said in found[2]


def test_help_and_version(cli: Cli) -> None:
    assert cli.run() == cli.run("help") == cli.run("--help")
    assert cli.run("help", "locks") == cli.run("locks", "--help")
    assert cli.run("--version")[1].startswith("sharing-affinity 0")


def commands() -> list[str]:
    from sharing_affinity.cli import subcommands

    return [name for name, _ in subcommands()]


@pytest.mark.parametrize("command", ["", *commands()])
def test_help_fits_a_terminal(cli: Cli, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    code, out, _ = cli.run(*command.split(), "--help")
    assert code == 0
    assert max(map(len, out.splitlines())) <= 80


def test_help_imports_only_the_standard_library() -> None:
    """All commands are imported for it: this keeps it, and shell completion, fast."""
    program = (
        "import sys; from sharing_affinity.cli import make_parser; make_parser()[0].format_help();"
        "print(*{name.partition('.')[0] for name in sys.modules} - sys.stdlib_module_names, *sys.modules)"
    )
    found = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
    ours = {name for name in found.split() if name.startswith("sharing_affinity.")}
    assert {name.split(".")[1] for name in ours} == {"cli", "process"}
    assert {name.split(".", 2)[2] for name in ours if ".process." in name} == {
        "_boolean_flags",
        "command_errors",
        "terminal",
    }
    assert not {"yaml", "aiohttp", "kubernetes_cel", "asyncio"} & set(found.split())


@pytest.mark.parametrize(
    ("text", "seconds"), [("90d", 7776000), ("1h30m", 5400), ("250ms", 0.25), ("10", 10), ("0", 0)]
)
def test_durations(text: str, seconds: float) -> None:
    assert _arguments.duration(text) == seconds


@pytest.mark.parametrize("text", ["", "d", "5 m", "5x", "m5", "-5m"])
def test_invalid_durations_are_refused(text: str) -> None:
    with pytest.raises(_arguments.argparse.ArgumentTypeError):
        _arguments.duration(text)


@pytest.mark.parametrize(
    ("names", "folded"),
    [
        ([f"eth{i}" for i in range(1, 13)], "eth1-eth12"),
        (["eth1", "eth2", "eth4", "ib0"], "eth1-eth2, eth4, ib0"),
        (["mlx5_1", "mlx5_0"], "mlx5_0-mlx5_1"),
        (["gpu", "nic"], "gpu, nic"),
        (["gpu-0", "gpu-1"], "gpu-0, gpu-1"),
        (["gpu-0", "gpu-1", "gpu-2", "gpu-4"], "gpu-0 to gpu-2, gpu-4"),
        (["d08", "d09"], "d08-d09"),
    ],
)
def test_numbered_names_are_combined(names: list[str], folded: str) -> None:
    assert explanations.ranges(names) == folded


@pytest.mark.parametrize("expression", [o.SUBNET["expression"], 'parameters.?subnetID.orValue("")'])
def test_a_misspelt_field_is_named_once(cli: Cli, expression: str) -> None:
    devices = [o.device(f"eth{i}") for i in range(1, 9)]
    claim = o.claim("p", configs=[o.config({"subnetId": "A"})])
    file = cli.file(
        o.node(),
        o.device_class(),
        o.metadata_slice([{"name": "subnet", "expression": expression}]),
        o.device_slice(devices),
        claim,
        o.pod("p"),
    )
    code, out, _ = cli.run("explain", "pod", "p", "-f", file)
    assert code == 1
    assert out.count('has subnetId="A"') == 1
    assert 'field "subnetId" is not read; did you mean "subnetID"?' in out
    assert "eth1" not in out
    assert "(pod owner)" in out
    wide = cli.run("explain", "pod", "p", "-f", file, "-o", "wide")[1]
    assert wide.count("node-a/eth") == 8
    request = cli.answer("explain", "pod", "p", "-f", file, code=1, warning="[MissingField]")["requests"][0]
    assert (request["missing"], request["configs"][0]["fields"]) == (["subnet"], {"subnetId": "A"})


def test_a_config_for_another_driver_is_named(cli: Cli) -> None:
    config = o.config({"subnet": "A"})
    config["opaque"]["driver"] = "net.exmple.com"
    raws = [
        o.node(),
        o.device_class(),
        o.metadata_slice(),
        o.device_slice(),
        o.claim("p", configs=[config]),
        o.pod("p"),
    ]
    out = cli.run("explain", "pod", "p", "-f", cli.file(*raws))[1]
    assert 'is for another driver, net.exmple.com; did you mean "net.example.com"?' in out


def test_eval_has_a_row_for_each_request_of_claims_and_templates(cli: Cli) -> None:
    code, out, _ = cli.run("eval", "-f", NIC, "--object", NIC)
    assert code == 1
    rows = [line.split() for line in out.splitlines()[:4]]
    assert [(row[0], row[3]) for row in rows[1:]] == [
        ("subnet-x", "subnet=subnet-x"), ("subnet-y", "subnet=subnet-y"), ("none", "-"),
    ]  # fmt: skip
    schema = schemas.closed("eval")
    for line in cli.run("eval", "-f", NIC, "--object", NIC, "-o", "json")[1].splitlines():
        jsonschema.validate(json.loads(line), schema)


def test_a_duplicate_object_is_reported(cli: Cli) -> None:
    one = cli.file(o.node(), name="one.yaml")
    same = cli.run("simulate", "-f", one, one)
    assert (same[0], same[2]) == (0, "")
    two = cli.file(o.node(labels={"zone": "b"}), name="two.yaml")
    code, _, err = cli.run("simulate", "-f", one, two)
    assert code == 0
    assert err == f"warning: {two}:1: Node node-a: replaces that of {one}:1\n"


@pytest.mark.parametrize(
    ("package", "program", "extra"),
    [
        ("aiohttp", "sharing_affinity.__main__", "operator"),
        ("argcomplete", "sharing_affinity.__main__", "operator"),
        ("grpc", "affinity_driver.__main__", "driver"),
    ],
)
def test_a_missing_extra_is_named(package: str, program: str, extra: str) -> None:
    command = {"aiohttp": "locks", "argcomplete": "completion bash", "grpc": "run --node-name a"}[package]
    code = f"import sys; sys.modules['{package}'] = None; sys.argv[1:] = '{command}'.split()"
    code += f"; from {program} import main; sys.exit(main())"
    found = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert found.returncode == 2
    assert f"needs package {package}; run pip install '.[{extra}]' in a clone" in found.stderr
    assert len(found.stderr.splitlines()) == 1


def test_an_unreachable_server_is_named_without_internals(cli: Cli) -> None:
    config = cli.folder / "kubeconfig"
    config.write_text(
        "{current-context: c, contexts: [{name: c, context: {cluster: c}}], "
        "clusters: [{name: c, cluster: {server: 'https://127.0.0.1:9'}}]}"
    )
    assert cli.run("locks", "--kubeconfig", str(config)) == (
        3,
        "",
        "sharing-affinity locks: cannot connect to the API server https://127.0.0.1:9: Connection refused\n",
    )


def test_completion_for_kubectl() -> None:
    """In a process of its own, because argcomplete takes over file descriptor 9."""
    program = Path(sys.executable).with_name("kubectl_complete-sharing_affinity")
    found = subprocess.check_output([program, "lo"], text=True, timeout=120)
    assert found.splitlines() == ["locks\tshow which devices are locked, and by whom", ":4"]


def test_files_may_stand_before_the_flag_for_files(cli):
    one, two = cli.file(o.affinity_driver(), name="a.yaml"), cli.file(o.metadata_slice(), name="b.yaml")
    assert cli.run("lint", one, "-f", two) == (0, "", "2 object(s) checked, no problem(s) found\n")
    assert cli.run("lint", "-f", one, "-o", "text", two)[0] == 2


@pytest.mark.parametrize(
    "command", [["locks"], ["explain", "pod", "p"], ["doctor"], ["extractors", "status"]]
)
@pytest.mark.parametrize("flags", [["--context", "locks"], ["--context=locks"]])
def test_global_flags_may_stand_before_the_command(cli, command, flags):
    before = ["--kubeconfig", cli.file({"apiVersion": "v1", "kind": "Config"}, name="kubeconfig"), *flags]
    more = ["--driver", "d"] if "extractors" in command else []
    code, _, err = cli.run(*before, *command, *more)
    assert (code, err) == cli.run(*command, *more, *before)[::2]
    assert "locks" in err.partition(": ")[2]


@pytest.mark.parametrize("flags", [["-n", "team"], ["-nteam"], ["--namespace=team", "--context", "x"]])
def test_the_namespace_may_stand_before_the_command(cli, flags):
    file = cli.file(o.affinity_driver())
    assert (
        cli.run(*flags, "explain", "pods", "-f", file)[1]
        == 'no pending pods with claims in namespace "team"\n'
    )
    assert cli.run(*flags, "lint", "-f", file)[0] == 0


def test_other_flags_before_the_command_are_those_of_the_command(cli):
    assert cli.run("-o", "json", "--context", "x", "lint", "-f", NIC) == cli.run(
        "lint", "-f", NIC, "-o", "json"
    )
    assert "locks: unknown argument --user x" in cli.run("--user", "x", "locks")[2]
    assert 'unknown command "lokcs"; did you mean "locks"?' in cli.run("--context", "x", "lokcs")[2]


def test_simulate_says_what_it_has_not_read(cli):
    assert cli.run("simulate", "-f", cli.file())[2] == "warning: the input has no objects\n"
    assert (
        cli.run("--context", "x", "simulate", "-f", NIC)[2]
        == "warning: no cluster is read without --cluster\n"
    )
