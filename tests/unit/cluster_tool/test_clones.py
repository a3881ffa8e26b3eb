"""Images work whatever modes and line ends the files of a clone have."""

import io
import re
import subprocess
import tarfile
from pathlib import Path

import pytest

from e2e.images import archives

ROOT = Path(__file__).parents[3]

pytestmark = pytest.mark.parametrize(
    "application", [archives.OPERATOR, archives.DRIVER], ids=lambda application: application.name
)


def check_out(root: Path, name: str, content: bytes) -> Path:
    """Write a file as git does with umask 027 and core.autocrlf."""
    file = root / name
    file.parent.mkdir(0o750, parents=True, exist_ok=True)
    file.write_bytes(content.replace(b"\n", b"\r\n"))
    file.chmod(0o640)
    return file


def test_dockerfile(application, tmp_path):
    """Run the steps between the copies and the compiler, in a folder. COPY keeps modes and line ends."""
    script = (ROOT / application.name / "entrypoint").read_bytes()
    program = check_out(tmp_path, f"usr/local/bin/{application.command}", script)
    files = [check_out(tmp_path, f"app/{target}/a.py", b"") for _, target in application.sources]
    text = (ROOT / application.name / "Dockerfile").read_text().replace("\\\n", "")
    for step in re.findall(r"(?m)^RUN (.*)", text.rpartition("\nCOPY ")[2].partition("RUN python")[0]):
        subprocess.run(["sh", "-ec", step.replace(" /", " ./")], cwd=tmp_path, check=True)
    assert (program.read_bytes(), program.stat().st_mode & 0o777) == (script, 0o755)
    assert {(one.parent.stat().st_mode & 0o777, one.stat().st_mode & 0o777) for one in files} == {
        (0o755, 0o644)
    }


def test_without_docker(application, tmp_path, monkeypatch):
    monkeypatch.setattr(archives.bytecode, "add", lambda *_: None)
    script = (ROOT / application.name / "entrypoint").read_bytes()
    check_out(tmp_path, f"{application.name}/entrypoint", script)
    for source, _ in application.sources:
        check_out(tmp_path, f"{source}/a.py", b"")
    with tarfile.open(fileobj=io.BytesIO(archives._code_layer(application, tmp_path))) as layer:
        assert layer.extractfile(f"usr/local/bin/{application.command}").read() == script
        assert {member.mode for member in layer if not member.issym()} == {0o644, 0o755}
