"""A memory limit for one process, as a container has it: control groups v2, or v1."""

import os
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

_ROOT = Path("/sys/fs/cgroup")


@contextmanager
def limited(size: int) -> Iterator[Sequence[str]]:
    """The beginning of a command whose process may use ``size`` bytes."""
    v1 = (_ROOT / "memory").is_dir()
    group = (_ROOT / "memory" if v1 else _ROOT) / f"sharing-affinity-{uuid.uuid4().hex[:8]}"
    group.mkdir()
    try:
        (group / ("memory.limit_in_bytes" if v1 else "memory.max")).write_text(str(size))
        yield ("sh", "-c", 'echo $$ > "$0"/cgroup.procs && exec "$@"', str(group))
    finally:
        group.rmdir()


def missing() -> str | None:
    """Why there can be no limit on this machine, or ``None``."""
    try:
        with limited(1 << 30):
            return None
    except OSError as error:
        return f"cannot make a control group with a memory limit: {os.strerror(error.errno or 0)}"
