"""What most machines have: a stock kernel with cgroup v2. Emulated, so it takes minutes."""

from pathlib import Path

from harness.machines import emulated

ROOT = Path(__file__).parents[2]


def test_a_node_runs_on_cgroup_v2(tmp_path: Path) -> None:
    console = emulated.run(tmp_path, ROOT, "python3 -m e2e up --nodes 1; python3 -m e2e down", seconds=3600)
    for result in (
        "cluster default (Kubernetes 1.37) is up",
        "cluster default is down, nothing of it is left",
    ):
        assert result in console, console[-5000:]
