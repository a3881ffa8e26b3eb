"""The Go on PATH, and the environment in which it builds the programs of the tests.

If a module needs a newer Go, Go downloads that toolchain from the module proxy and checks it.
"""

import os
import shutil
from collections.abc import Mapping
from pathlib import Path

from e2e.errors import ClusterError


def find_go() -> Path:
    """Return the `go` program. Raises ClusterError if there is none."""
    found = shutil.which("go")
    if found is None:
        raise ClusterError("no go on PATH: install Go 1.27 or newer, see https://go.dev/doc/install")
    return Path(found)


def environment() -> Mapping[str, str]:
    """Return the environment for `go`: static programs, from the pinned modules only."""
    return {
        **os.environ,
        "CGO_ENABLED": "0",
        "GOTOOLCHAIN": "auto",
        "GOFLAGS": "-mod=readonly -trimpath -buildvcs=false",
        "GOWORK": "off",
    }
