"""The demo keeps a cluster like that of the quick start, and the manual's steps work there."""

import functools
import io
import os
import re
import shutil
from contextlib import redirect_stdout

import pytest
from harness.manual.reader import Reader
from harness.manual.transcripts import sections, steps

from e2e import backends, demo, run
from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

PAGE = sections(
    (ROOT / "docs/quick-start.md").read_text().replace("sharing-affinity-control-plane", "node-a")
)


@pytest.fixture(scope="module")
def reader(tmp_path_factory):
    """A shell with the variables that the demo prints, and the examples with their own image."""
    name = f"pytest-demo-{os.getpid()}"
    try:
        with redirect_stdout(io.StringIO()) as printed:
            code = run.run("local", name, functools.partial(demo.play, keep=True), keep=True)
        assert code == 0, printed.getvalue()
        made = Reader(backends.attach("local", name), "default", tmp_path_factory.mktemp("clone"))
        shutil.copytree(ROOT / "examples", made.folder / "examples", dirs_exist_ok=True)
        made.write("exports", "\n".join(re.findall(r"export .*", printed.getvalue())))
        made.environment |= {"PATH": os.defpath, "BASH_ENV": str(made.folder / "exports")}
        yield made
    finally:
        backends.down("local", name)


def read(reader, *names):
    for name in names:
        reader.follow(PAGE[name], driver=lambda _: None)


def output(reader, script):
    done = reader.execute(["bash", "-ec", script])
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_kept_cluster_has_the_manifests_of_the_quick_start(reader):
    reader.check("kubectl diff --server-side -k manifests/overlays/quick-start")
    for overlay in ("default", "evict", "moves", "repack"):
        reader.check(f"kubectl apply --server-side --dry-run=server -k manifests/overlays/{overlay}")
    assert output(reader, "kubectl get pods,resourceclaimtemplates,sharingaffinitydrivers") == ""
    reader.check("sharing-affinity doctor --wait")


def test_the_quick_start_adopts_the_driver_under_running_pods(reader):
    read(reader, "Share a device", "Make the example driver ordinary", "Adopt a driver")
    stopped = output(reader, "kubectl get events --field-selector reason=Killing -o name")
    assert "/billing-" in stopped
    assert "/shop-" not in stopped
    read(reader, "Undo the adoption", "Restore the example driver", "Share a device")
    reader.check("kubectl diff --server-side -k manifests/overlays/quick-start")


def test_the_stories_work_in_reverse_order(reader):
    """With the shipped timers and images. tests/e2e/test_stories.py has the order of the page."""
    text = (ROOT / "docs/stories.md").read_text().replace("sharing-affinity-control-plane", "node-a")
    first, *others = sections(text).values()
    for section in (first, *reversed(others)):
        reader.follow(section)
    assert output(reader, "kubectl get pods,deployments,resourceclaimtemplates") == ""
    reader.check("kubectl diff --server-side -k manifests/overlays/quick-start")
    reader.take(list(steps(PAGE["Add simulated FPGAs"]))[-1], None)  # removes their driver


def test_the_examples_keep_two_vlans_apart(reader):
    read(reader, "Make the example driver ordinary")
    reader.check("kubectl apply -f examples/adopt-nic-driver.yaml")
    reader.check("kubectl wait --for=condition=Ready -f examples/adopt-nic-driver.yaml --timeout=2m")
    reader.check("kubectl apply -f examples/two-vlans.yaml")
    reader.check("kubectl wait --for=condition=Ready pods --all --timeout=3m")
    held = re.findall(r"(vlan=\d+) +[█░]+ (\d+)/", output(reader, "sharing-affinity locks"))
    assert sorted(held) == [("vlan=10", "2"), ("vlan=20", "1")]
    reader.check("kubectl delete -f examples/two-vlans.yaml -f examples/adopt-nic-driver.yaml")
    read(reader, "Restore the example driver")
