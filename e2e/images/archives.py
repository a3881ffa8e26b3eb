"""OCI archives of the images, kept in the per-user cache; made without a Docker daemon if there is apt-get.

The test image is one static program of ours: pods of the tests run it, and it is the pause container of
their sandboxes. Operator and driver are Python applications: a base layer of Debian's Python, taken
apart from its packages and put together again as a file system that never exists on the host; a layer
of locked wheels; a layer of our own code, the only one that changes from day to day. They correspond to
the Dockerfiles, which start from a public base image instead.
"""

import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from e2e import build, debian, images, paths, versions
from e2e.errors import ClusterError
from e2e.images import bytecode
from e2e.locking import exclusive
from e2e.oci import ImageConfig, Layer, write_archive, write_layout
from tools import uv

ROOT = Path(__file__).parents[2]
#: Where earlier revisions have their locks, entry points and Dockerfiles.
IMAGES = Path("e2e/images")
#: Archives of one application that stay in the cache: revisions that are compared, and other clones.
KEPT = 4
# Change this if the way of building changes the result.
RECIPE = "4"

BASE_PACKAGES = ("python3", "libstdc++6", "coreutils")
# Not followed: only maintainer scripts need them, and none is run.
WITHOUT = frozenset({"debconf", "dpkg", "perl-base", "media-types", "mailcap"})
USR_MERGE = ("bin", "sbin", "lib", "lib64")
UNWANTED = ("usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/lintian", "usr/share/info")
APPLICATION = "app"
USERS = "root:x:0:0:root:/root:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/tmp:/sbin/nologin\n"
GROUPS = "root:x:0:\nnonroot:x:65532:\n"
#: Architectures as Go and Debian name them, and as wheels do.
MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}


@dataclass(frozen=True, slots=True)
class Application:
    """A Python program that becomes an image.

    `name` is its folder, and the extra with its dependencies; `sources` are folders of the repository, with
    where they go below the application's folder; `command` is the program's name on PATH, the entry point,
    and `module` what it runs.
    """

    image: str
    name: str
    sources: tuple[tuple[str, str], ...]
    command: str
    module: str
    user: str


OPERATOR = Application(
    images.OPERATOR,
    "operator",
    (
        ("operator/kubernetes_cel", "kubernetes_cel"),
        ("operator/sharing_affinity", "sharing_affinity"),
        ("crds", "sharing_affinity/_crds"),
        ("manifests/policies", "sharing_affinity/_policies"),
    ),
    "sharing-affinity",
    "sharing_affinity",
    "65532:65532",
)
DRIVER = Application(
    images.DRIVER,
    "driver",
    (
        ("operator/kubernetes_cel", "kubernetes_cel"),
        ("operator/sharing_affinity", "sharing_affinity"),
        ("driver/affinity_driver", "affinity_driver"),
    ),
    "affinity-driver",
    "affinity_driver",
    "",
)


def test_program() -> Path:
    """The test image's program, for running it outside of a container."""
    (folder,) = build.ensure(versions.TEST_PROGRAM)
    return folder / "test"


def test_archive() -> Path:
    """The archive of the test image."""
    program = test_program()
    archive = program.with_name("test.tar")
    if not archive.exists():
        layer = Layer()
        layer.file("test", program.read_bytes(), 0o755)
        config = ImageConfig(versions.go_architecture(), ["/test"], ["pause"])
        write_archive(archive, [images.TEST], [layer.content()], config)
    return archive


def application_archive(application: Application, root: Path = ROOT, image: str = "") -> Path:
    """The archive of the operator's or the driver's image. It is created again when its code or its lock
    changes.

    `root` can be the tree of another revision, and `image` another name.
    """
    folder = paths.cache_dir() / "images"
    name = image or application.image
    lock = _requirements(application, root)
    key = _key("application", debian.release(), name, lock, *_source_bytes(application, root))
    archive = folder / f"{application.command}-{key}.tar"
    with exclusive(paths.cache_dir() / "images.lock", "another process is making images"):
        if not archive.exists() and shutil.which("apt-get") is None:
            _build_with_docker(application, root, name, archive)
        elif not archive.exists():
            write_archive(archive, [name], *_contents(application, root, versions.go_architecture()))
        archive.touch()
        made = [path for path in folder.glob(f"{application.command}-*.tar") if "-wheels-" not in path.name]
        for older in sorted(made, key=lambda path: path.stat().st_mtime)[:-KEPT]:
            older.unlink()
    return archive


def application_layout(application: Application, root: Path, folder: Path) -> str:
    """Write the image for all architectures as an OCI layout into a new folder; returns its digest."""
    with exclusive(paths.cache_dir() / "images.lock", "another process is making images"):
        return write_layout(folder, [_contents(application, root, name) for name in MACHINES])


def _contents(application: Application, root: Path, architecture: str) -> tuple[list[bytes], ImageConfig]:
    """The layers of an image and what it runs, for any architecture that Debian and the wheels have."""
    lock = _requirements(application, root)
    base = _cached(
        f"base-{architecture}-{_key(debian.release())}", functools.partial(_base_layer, architecture)
    )
    python = _python_of(base.read_bytes())
    wheels = _cached(
        f"{application.command}-wheels-{architecture}-{_key(debian.release(), lock)}",
        lambda: _wheels_layer(lock, python, MACHINES[architecture]),
    )
    config = ImageConfig(
        architecture,
        [f"/usr/local/bin/{application.command}"],
        user=application.user,
        environment={"PYTHONPATH": f"/{APPLICATION}", "PYTHONDONTWRITEBYTECODE": "1"},
    )
    return [base.read_bytes(), wheels.read_bytes(), _code_layer(application, root, python)], config


def _build_with_docker(application: Application, root: Path, name: str, archive: Path) -> None:
    """The same image from its Dockerfile, for hosts without Debian's packages."""
    print(f"building {name} with docker, since there is no apt-get here", flush=True)
    dockerfile = _file(application, root, "Dockerfile", f"Dockerfile.{application.name}")
    partial = archive.with_name(f"{archive.name}.partial")
    partial.parent.mkdir(parents=True, exist_ok=True)
    # Attestations make an image an index with a platform that no node can import.
    environment = {**os.environ, "BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
    for command in (
        ["docker", "build", f"--tag={name}", f"--file={dockerfile}", str(root)],
        ["docker", "save", f"--output={partial}", name],
    ):
        try:
            subprocess.run(command, env=environment, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise ClusterError(f"cannot make {name}: {error}") from None
    partial.replace(archive)


def _base_layer(architecture: str) -> bytes:
    foreign = "" if architecture == versions.go_architecture() else architecture
    apt = debian.apt_for(BASE_PACKAGES, foreign)
    packages = apt.closure(BASE_PACKAGES, WITHOUT)
    layer = Layer()
    for name in USR_MERGE:
        layer.symlink(name, f"usr/{name}")
    with tempfile.TemporaryDirectory() as folder:
        for archive in apt.download(packages, Path(folder)):
            with subprocess.Popen(
                ["dpkg-deb", "--fsys-tarfile", str(archive)], stdout=subprocess.PIPE
            ) as unpack:
                assert unpack.stdout is not None
                layer.merge(unpack.stdout, _place)
            if unpack.returncode:
                raise ClusterError(f"dpkg-deb cannot unpack {archive.name}")
    layer.file("etc/passwd", USERS.encode(), 0o644)
    layer.file("etc/group", GROUPS.encode(), 0o644)
    layer.folder("tmp", 0o1777)
    for name in ("proc", "sys", "dev", "run", "root"):
        layer.folder(name, 0o755)
    bytecode.add(layer, _python_of(layer.content()))
    return layer.content()


def _place(name: str) -> str | None:
    """Where a package's file goes: top-level folders are links into usr; documentation stays out."""
    top, _, rest = name.partition("/")
    if top in USR_MERGE:
        if not rest:
            return None
        name = f"usr/{name}"
    return None if name.startswith(UNWANTED) else name


def _file(application: Application, root: Path, name: str, earlier: str) -> Path:
    path = root / application.name / name
    return path if path.exists() else root / IMAGES / earlier


def _requirements(application: Application, root: Path) -> str:
    """The pins of a revision. A tree that was extracted without its lock file gets the present ones."""
    if (earlier := root / IMAGES / f"{application.name}.lock").exists():
        return earlier.read_text()
    return uv.export(f"--extra={application.name}", project=root if (root / "uv.lock").exists() else ROOT)


def _wheels_layer(requirements: str, python: str, machine: str) -> bytes:
    """The locked wheels for the image's Python and C library, which need not be this host's."""
    target = (f"--python-version={python}", f"--python-platform={machine}-manylinux_2_36")
    with tempfile.TemporaryDirectory() as folder:
        try:
            uv.install(requirements, "--target", folder, *target)
        except uv.SetupError as error:
            raise ClusterError(f"cannot fetch the wheels of an image: {error}") from None
        Path(folder, ".lock").unlink(missing_ok=True)
        shutil.rmtree(Path(folder) / "bin", ignore_errors=True)  # scripts with this host's interpreter
        layer = Layer()
        layer.tree(Path(folder), APPLICATION)
        bytecode.add(layer, python)
        return layer.content()


def _code_layer(application: Application, root: Path, python: str) -> bytes:
    layer = Layer()
    for source, target in application.sources:
        layer.tree(root / source, f"{APPLICATION}/{target}")
    bytecode.add(layer, python)
    layer.symlink("usr/local/bin/python3", "/usr/bin/python3")  # where the Dockerfiles' base has it
    script = _file(application, root, "entrypoint", application.command)
    layer.file(f"usr/local/bin/{application.command}", script.read_bytes().replace(b"\r\n", b"\n"), 0o755)
    return layer.content()


def _source_bytes(application: Application, root: Path) -> list[bytes]:
    found = [_file(application, root, "entrypoint", application.command).read_bytes()]
    for source, target in application.sources:
        for path in sorted((root / source).rglob("*")):
            if path.is_file() and "__pycache__" not in path.parts:
                found += [f"{target}/{path.relative_to(root / source)}".encode(), path.read_bytes()]
    return found


def _cached(name: str, make: Callable[[], bytes]) -> Path:
    path = paths.cache_dir() / "images" / f"{name}.layer"
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        print(f"making image layer {name}", flush=True)
        partial = path.with_name(f"{path.name}.partial")
        partial.write_bytes(make())
        partial.replace(path)
    return path


def _python_of(base: bytes) -> str:
    """The version of Python in a base layer, as "3.11"."""
    found = re.search(rb"usr/bin/python(3\.\d+)\x00", base)
    if found is None:
        raise ClusterError("no Python in the base layer")
    return found[1].decode()


def _key(*parts: str | bytes) -> str:
    encoded = [part if isinstance(part, bytes) else part.encode() for part in (RECIPE, *parts)]
    digest = hashlib.sha256(json.dumps([hashlib.sha256(part).hexdigest() for part in encoded]).encode())
    return digest.hexdigest()[:12]


def write(target: Path, names: Sequence[str] = ()) -> list[Path]:
    """Copy the archives of these images, by default of all, into a folder, as `test.tar` and so on."""
    archives: dict[str, Callable[[], Path]] = {
        "test": test_archive,
        "operator": functools.partial(application_archive, OPERATOR),
        "driver": functools.partial(application_archive, DRIVER),
    }
    target.mkdir(parents=True, exist_ok=True)
    return [Path(shutil.copy(archives[name](), target / f"{name}.tar")) for name in names or archives]
