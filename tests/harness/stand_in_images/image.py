"""A stand-in as `docker import` takes it. Every Docker can do that, whichever image store it uses."""

from dataclasses import dataclass
from pathlib import Path

from e2e import oci

#: A hook of mmdebstrap that removes files which no program reads.
SLIM = 'cd "$1/usr/share" && rm -rf doc info locale man'


@dataclass(frozen=True, slots=True)
class Image:
    """A tar file with the whole file system, and the Dockerfile instructions that say how it runs."""

    file_system: Path
    instructions: tuple[str, ...]

    def import_command(self, name: str) -> list[str]:
        """Return the command that gives Docker this image. It reads `file_system` from standard input."""
        changes = (f"--change={line}" for line in (f"ENV PATH={oci.PATH}", *self.instructions))
        return ["docker", "import", *changes, "-", name]
