"""Names of sockets, and the driver processes that run on this node.

The path of a Unix socket has at most 107 bytes. Kubelet folders and driver names can be long, so the first
of several names is used that fits.

During an upgrade two processes of a driver run. Each notes its sockets in a file that it keeps locked. If a
file is not locked, its process was killed, and the next process removes its sockets.
"""

import base64
import fcntl
import hashlib
import json
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

MAX_PATH = 107
REGISTERED = "registered"


class SocketPathError(Exception):
    """No name fits; the kubelet's root or the driver's name must be shorter."""


def registration_socket(registry: Path, driver: str, instance: str) -> Path:
    """The registration socket, named as in the Go library. Raises SocketPathError."""
    names = [
        f"{driver}-{instance}-reg.sock",
        f"{driver}-{_hash(instance, 8)}-reg.sock",
        f"dra-{_hash(f'{driver}{chr(0)}{instance}', 16)}-reg.sock",
    ]
    return _first_that_fits(registry, names)


def plugin_socket(directory: Path, instance: str) -> Path:
    """The socket of the service DRAPlugin. Raises SocketPathError."""
    names = (instance, _hash(instance, 8), _hash(instance, 4))
    return _first_that_fits(directory, [f"dra-{name}.sock" for name in names])


def _hash(value: str, size: int) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(value.encode()).digest()[:size]).rstrip(b"=").decode()


def _first_that_fits(directory: Path, names: Sequence[str]) -> Path:
    for name in names:
        path = directory / name
        if len(os.fsencode(path)) <= MAX_PATH:
            return path
    longest = MAX_PATH - len(names[-1]) - 1
    raise SocketPathError(f"{directory} is too long for a socket in it; use at most {longest} bytes")


@dataclass(frozen=True, slots=True)
class LiveInstance:
    """A running process. ``registration`` is ``registered``, the kubelet's error, or ""."""

    endpoint: Path
    registrar: Path
    registration: str


@dataclass(eq=False)
class Instance:
    """The note of this process; ``sockets`` are endpoint and registration socket."""

    directory: Path
    name: str
    sockets: Sequence[Path]

    def __post_init__(self) -> None:
        self._path = _note_path(self.directory, self.name)
        self._descriptor = -1

    def claim(self) -> list[Path]:
        """Write the note, and remove the sockets of killed processes. Returns what was removed."""
        while not self._lock():
            os.close(self._descriptor)
        removed = _remove_sockets(_noted(self._descriptor)[:2])
        self.tell("")
        for path in sorted(self.directory.glob("instance-*.json")):
            if path != self._path:
                removed += self._sweep(path)
        return removed

    def _lock(self) -> bool:
        """Lock the note; False if another process has removed it between opening and locking."""
        self._descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return os.fstat(self._descriptor).st_nlink > 0

    def tell(self, registration: str) -> None:
        note = json.dumps([*map(str, self.sockets), *([registration] if registration else [])]).encode()
        os.pwrite(self._descriptor, note, 0)
        os.ftruncate(self._descriptor, len(note))

    def release(self) -> None:
        _remove_sockets(map(str, self.sockets))
        self._path.unlink(missing_ok=True)
        os.close(self._descriptor)

    def _sweep(self, path: Path) -> list[Path]:
        with suppress(FileNotFoundError, BlockingIOError), path.open("rb+") as note:
            fcntl.flock(note, fcntl.LOCK_EX | fcntl.LOCK_NB)
            own = set(map(str, self.sockets))
            removed = _remove_sockets(name for name in _noted(note.fileno())[:2] if name not in own)
            path.unlink(missing_ok=True)
            return removed
        return []


def live_instances(directory: Path) -> list[LiveInstance]:
    """The running processes of the driver in ``directory``."""
    found = []
    for path in sorted(directory.glob("instance-*.json")):
        with suppress(FileNotFoundError), path.open("rb+") as note:
            try:
                fcntl.flock(note, fcntl.LOCK_SH | fcntl.LOCK_NB)
            except BlockingIOError:
                noted = _noted(note.fileno())
                if len(noted) >= 2:
                    found.append(LiveInstance(Path(noted[0]), Path(noted[1]), "".join(noted[2:3])))
    return found


def _note_path(directory: Path, name: str) -> Path:
    return directory / f"instance-{_hash(name, 8)}.json"


def _noted(descriptor: int) -> list[str]:
    """Endpoint, registration socket, and perhaps the kubelet's answer."""
    try:
        return [str(item) for item in json.loads(os.pread(descriptor, 65536, 0) or b"[]")]
    except ValueError, TypeError:
        return []


def _remove_sockets(names: Iterable[str]) -> list[Path]:
    sockets = [path for path in map(Path, names) if path.is_socket()]
    for path in sockets:
        path.unlink(missing_ok=True)
    return sockets
