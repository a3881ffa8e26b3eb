"""The workflows of the hosted CI, by the linter that their authors use: a Go program."""

import subprocess
from pathlib import Path

from e2e import recipe, toolchain

ROOT = Path(__file__).parents[2]
MODULE = ROOT / "tests/actionlint"


def test_workflows_have_no_findings() -> None:
    go = toolchain.find_go()
    workflows = [str(path) for path in (ROOT / ".github/workflows").glob("*.yaml")]
    # With the flags of the other Go programs, the standard library is compiled only once.
    command = [str(go), "-C", str(MODULE), "run", *recipe.compiler_flags()]
    command += ["github.com/rhysd/actionlint/cmd/actionlint", *workflows]
    run = subprocess.run(command, env=toolchain.environment(), capture_output=True, text=True, timeout=600)
    assert (run.returncode, run.stdout) == (0, ""), run.stdout + run.stderr
