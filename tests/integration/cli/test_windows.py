"""Commands need none of the clocks, signals, modules and encodings that Windows lacks."""

import pytest
from harness.cli import windows
from harness.control_plane.adopted import is_ready
from harness.control_plane.operator import SUBNET, command, eventually

FLAGS = ("--fence-settle=0",)


@pytest.mark.long
def test_commands_have_the_same_exit_codes_on_windows_as_on_linux(site, operator, tmp_path):
    admin, node = site.cluster.kubeconfig, site.node("n1")
    site.publish(node, extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site))
    site.run("web", "東京")
    site.until_bound("web")
    driver = tmp_path / "driver.yaml"
    driver.write_text(site.cluster.kubectl("get", "sharingaffinitydriver", site.driver, "-o", "yaml"))

    assert "subnet=東京" in windows.command(admin, "locks").stdout
    for line in (
        "doctor --wait=1m",
        f"explain pod web -n {site.namespace}",
        "capacity -o yaml",
        "preflight",
        f"preflight -f {driver}",
        f"simulate --cluster -f {driver}",
        f"extractors plan -f {driver}",
        f"extractors status --driver {site.driver}",
        "cleanup",
        f"cordon device {node}/eth1",
        f"drain device {node}/eth1 --force --dry-run",
        f"uncordon device {node}/eth1",
    ):
        there, here = (run(admin, *line.split()) for run in (windows.command, command))
        assert "Traceback" not in there.stderr, there.stderr
        assert (there.returncode, bool(there.stdout)) == (here.returncode, True), f"{line}: {there.stderr}"
