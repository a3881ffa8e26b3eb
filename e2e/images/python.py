"""The Python of images that are made without Docker: conda-forge's build, on the libraries of Debian.

No release of Debian has this version. As in the base image of the Dockerfiles, only the interpreter and its
standard library are not Debian's. So a scanner has Debian's advisories for OpenSSL and the other libraries.
"""

import re
import zipfile
from functools import partial

from e2e import downloads, paths
from e2e.oci import Layer

VERSION = "3.15"
CHANNEL = "https://conda.anaconda.org/conda-forge"
#: For each architecture: the package's folder in the channel, its name, and its SHA-256.
PACKAGES = {
    "amd64": (
        "linux-64",
        "python-3.15.1-h6e52b48_100_cp315",
        "4e6119d277912509cfb7d68788533ca6d53e30322ff0fdcf4d8bafd60b0d6f2d",
    ),
    "arm64": (
        "linux-aarch64",
        "python-3.15.1-h0c7c799_100_cp315",
        "06d875253aa1e46a5ba23c62ff4426ac2b45f7c1bdcc9637528f398241a59fe3",
    ),
}
#: The Debian packages to which the interpreter and its modules are linked.
LIBRARIES = (
    "libbz2-1.0",
    "libexpat1",
    "libffi8",
    "libgcc-s1",
    "liblzma5",
    "libmpdec4",
    "libsqlite3-0",
    "libssl3t64",
    "libuuid1",
    "libzstd1",
    "zlib1g",
)
PROGRAM = "usr/local/bin/python3"
WANTED = re.compile(r"bin/python[\d.]*$|lib/python3")
#: What serves terminals, desktops, compilers and conda itself, and bytecode that names other paths.
UNWANTED = re.compile(r"/(__pycache__|config-3|conda-site|idlelib|_?curses|_?tkinter|readline|turtle)")
INSTALLER = "/ensurepip/"


def add(layer: Layer, architecture: str, with_pip: bool = False) -> None:
    """Put Python into `/usr/local` of a layer. With `with_pip`, it can install pip, as `venv` does."""
    folder, name, sha256 = PACKAGES[architecture]
    target = paths.cache_dir() / "images" / f"{name}.conda"
    with zipfile.ZipFile(downloads.download(f"{CHANNEL}/{folder}/{name}.conda", sha256, target)) as package:
        with package.open(f"pkg-{name}.tar.zst") as files:
            layer.merge(files, partial(_place, with_pip))
        # Scanners know a package of conda by its record, and Trivy looks for that only below "envs".
        described = {
            "info/index.json": f"usr/local/envs/image/conda-meta/{name}.json",
            "info/licenses/LICENSE": "usr/share/doc/python/copyright",
        }
        with package.open(f"info-{name}.tar.zst") as files:
            layer.merge(files, described.get)


def _place(with_pip: bool, name: str) -> str | None:
    if not WANTED.match(name) or UNWANTED.search(name) or (INSTALLER in name and not with_pip):
        return None
    return f"usr/local/{name}"
