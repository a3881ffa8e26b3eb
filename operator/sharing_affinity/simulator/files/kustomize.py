"""Renders the kustomizations of ``-k`` with the user's kubectl, and recognises those among other files.

The user's kubectl also applies the kustomization later. So both see the same objects.
"""

import subprocess
import sys
from pathlib import Path
from typing import Any, Final

from sharing_affinity.simulator.files.errors import InputError

BARE_NAME: Final = "Kustomization"
"""The name of a kustomization's file that ``-f DIR`` does not read, because it has no extension."""
_FILES: Final = ("kustomization.yaml", "kustomization.yml", BARE_NAME)
_GROUP: Final = "kustomize.config.k8s.io/"


class Rendered(str):
    """A directory of ``-k`` among the names of files. Messages show the text, which names the command whose
    output has their lines."""

    __slots__ = ()
    _START: Final = "<kubectl kustomize "

    @classmethod
    def of(cls, directory: str) -> Rendered:
        return cls(f"{cls._START}{directory}>")

    @property
    def directory(self) -> str:
        return self[len(self._START) : -1]

    def output(self) -> bytes:
        """Run kubectl, and pass on its warnings. Raises :class:`InputError`."""
        flag = f"-k {self.directory}"
        command = ["kubectl", "kustomize", "--", self.directory]
        try:
            # Standard input may belong to -f.
            done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        except OSError as error:
            problem = "it is not in PATH" if isinstance(error, FileNotFoundError) else error.strerror
            remedy = "Install kubectl, or pipe the output of `kustomize build` to -f -"
            raise InputError([f"{flag}: cannot run kubectl: {problem}. {remedy}"]) from None
        said = done.stderr.decode(errors="replace").splitlines()
        if done.returncode:
            raise InputError([f"{flag}: kubectl kustomize failed with exit code {done.returncode}", *said])
        for line in filter(None, said):
            print(f"warning: {flag}: {line.removeprefix('# Warning: ')}", file=sys.stderr)
        return done.stdout


def kind_of(raw: Any, file: str) -> str:
    """``Kustomization`` or ``Component`` for an object of kustomize, which needs neither kind nor apiVersion.
    Empty for all others, such as the Kustomization of Flux."""
    if not isinstance(raw, dict):
        return ""
    kind, version = raw.get("kind"), str(raw.get("apiVersion") or "")
    if version.startswith(_GROUP) or (not version and (kind == BARE_NAME or Path(file).name in _FILES)):
        return (kind or BARE_NAME) if kind in (None, "", BARE_NAME, "Component") else ""
    return ""


def left_out(kind: str, file: str) -> str:
    """The warning for such an object in a file of ``-f``."""
    folder = str(Path(file).parent) if kind == BARE_NAME and Path(file).name in _FILES else "DIR"
    target = "it" if kind == BARE_NAME else "the kustomization that uses it"
    return f"{kind}: left out, so its resources and changes are missing; to render {target}, use -k {folder}"
