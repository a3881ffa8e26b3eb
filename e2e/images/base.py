"""The first layer of an image that is made without Docker: Debian's libraries, and Python.

The packages are taken apart and put together again as a file system that never exists on the host.
"""

import re
import subprocess
import tempfile
from pathlib import Path

from e2e import debian
from e2e.errors import ClusterError
from e2e.images import bytecode, python
from e2e.oci import Layer

PACKAGES = (*python.LIBRARIES, "libstdc++6", "coreutils")
# Not followed: only maintainer scripts need them, and none is run.
WITHOUT = frozenset({"debconf", "dpkg", "perl-base"})
USR_MERGE = ("bin", "sbin", "lib", "lib64")
UNWANTED = ("usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/info")
#: What stays of the documentation: licence notices, and the links by which packages share a folder of them.
NOTICES = re.compile(r"usr/share/doc/[^/]+(/(copyright|NOTICE[^/]*))?")
#: Only some files of this package are taken: those by which scanners know Debian, and the licence
#: texts to which the notices refer.
BASE_FILES = "base-files"
FROM_BASE_FILES = (
    "etc/debian_version",
    "etc/os-release",
    "usr/lib/os-release",
    "usr/share/common-licenses",
    "usr/share/doc/base-files/copyright",
)
USERS = "root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/tmp:/sbin/nologin\n"
GROUPS = "root:x:0:\nnonroot:x:65532:\n"
OTHER_WAYS = (
    "With Docker, the images come from their Dockerfiles. make demo CLUSTER=control-plane needs no images. "
    f"make release needs Debian or Ubuntu, for example the container python:{python.VERSION}"
)


def layer(architecture: str) -> bytes:
    """Return the layer for an architecture. Raises ClusterError."""
    made = Layer()
    try:
        add_packages(made, architecture)
        python.add(made, architecture)
    except ClusterError as error:
        raise ClusterError(f"cannot make images without Docker: {error}\n{OTHER_WAYS}") from None
    made.file("etc/passwd", USERS.encode(), 0o644)
    made.file("etc/group", GROUPS.encode(), 0o644)
    made.folder("tmp", 0o1777)
    for name in ("proc", "sys", "dev", "run", "root"):
        made.folder(name, 0o755)
    bytecode.add(made)
    return made.content()


def add_packages(made: Layer, architecture: str) -> None:
    """Add the files of Debian's packages, and the list of those packages."""
    for name in USR_MERGE:
        made.symlink(name, f"usr/{name}")
    with tempfile.TemporaryDirectory() as folder:
        apt = debian.for_images(architecture, Path(folder))
        for archive in apt.download(sorted({*apt.closure(PACKAGES, WITHOUT), BASE_FILES}), Path(folder)):
            package = archive.name.partition("_")[0]
            with subprocess.Popen(
                ["dpkg-deb", "--fsys-tarfile", str(archive)], stdout=subprocess.PIPE
            ) as unpack:
                assert unpack.stdout is not None
                made.merge(unpack.stdout, _place_base_file if package == BASE_FILES else _place)
            if unpack.returncode:
                raise ClusterError(f"dpkg-deb cannot unpack {archive.name}")
            # Without this file, an SBOM or a scanner would find no package of the distribution.
            fields = subprocess.check_output(["dpkg-deb", "--field", str(archive)])
            made.file(f"var/lib/dpkg/status.d/{package}", fields, 0o644)


def _place_base_file(name: str) -> str | None:
    return name if name.startswith(FROM_BASE_FILES) else None


def _place(name: str) -> str | None:
    """Where a package's file goes: top-level folders are links into usr; of documentation, notices stay."""
    top, _, rest = name.partition("/")
    if top in USR_MERGE:
        if not rest:
            return None
        name = f"usr/{name}"
    return None if name.startswith(UNWANTED) and not NOTICES.fullmatch(name) else name
