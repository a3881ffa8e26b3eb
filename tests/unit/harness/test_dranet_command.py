"""dranet's defaults reach beyond a test cluster, so one command line starts it."""

from pathlib import Path

from harness.dranet import driver

ROOT = Path(__file__).parents[3]


def test_dranet_asks_no_cloud_and_listens_on_loopback():
    _, *flags = driver.command_line("dranet", "own.kubeconfig", "node-a", ["nic-a0"])
    values = dict(flag.split("=", 1) for flag in flags)
    assert len(values) == len(flags), "the last of two equal flags would win"
    assert (values["--cloud-provider-hint"], values["--profile-provider"]) == ("NONE", "none")
    assert (values["--bind-address"], values["--kubeconfig"]) == ("127.0.0.1:0", "own.kubeconfig")


def test_no_other_module_uses_the_program():
    files = (path for folder in ("e2e", "tests") for path in (ROOT / folder).rglob("*.py"))
    users = {path.name for path in files if "versions.DRANET" in path.read_text()}
    assert users == {"driver.py", "programs.py", Path(__file__).name}
