"""Archives of the images, kept in the per-user cache.

The test image is one static program of ours: pods of the tests run it, and it is the pause container of
their sandboxes. Operator and driver are Python applications, and come from their Dockerfiles if Docker
answers. Without Docker, and for a release, they have three layers: Debian's libraries with Python; locked
wheels; our own code, the only layer that changes from day to day.
"""

import functools
import hashlib
import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from packaging.markers import Marker

from e2e import build, images, paths, progress, toolchain, versions
from e2e.errors import ClusterError
from e2e.images import base, bytecode, docker, python
from e2e.locking import exclusive
from e2e.oci import ImageConfig, Layer, write_archive, write_layout
from tools import bootstrap

ROOT = Path(__file__).parents[2]
#: Archives of one application that stay in the cache: revisions that are compared, and other clones.
KEPT = 4
# Change this if the way of building changes the result.
RECIPE = "7"

APPLICATION = "app"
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


def test_archive(architecture: str = "") -> Path:  # noqa: PT028 - no test
    """The archive of the test image for nodes of an architecture, by default this host's."""
    architecture = architecture or versions.go_architecture()
    program = test_program()
    native = sys.platform == "linux" and architecture == versions.go_architecture()
    archive = program.with_name("test.tar" if native else f"test_linux_{architecture}.tar")
    with exclusive(paths.cache_dir() / "test-image.lock", "another process is making the test image"):
        if not archive.exists():
            layer = Layer()
            layer.file("test", program.read_bytes() if native else _test_program_for(architecture), 0o755)
            config = ImageConfig(architecture, ["/test"], ["pause"])
            write_archive(archive, [images.TEST], [layer.content()], config)
    return archive


def examples_archive(folder: Path) -> Path:
    """Write a stand-in for the image of the examples, which the nodes of a local cluster cannot pull."""
    archive, layer = folder / "examples.tar", Layer()
    layer.file("test", test_program().read_bytes(), 0o755)
    config = ImageConfig(versions.go_architecture(), ["/test"], ["pause"])
    write_archive(archive, ["registry.k8s.io/pause:3.10"], [layer.content()], config)
    return archive


def _test_program_for(architecture: str) -> bytes:
    """Compile the test program for Linux on an architecture."""
    module = versions.TEST_PROGRAM.module
    go = toolchain.find_go()
    environment = {**toolchain.environment(), "GOOS": "linux", "GOARCH": architecture}
    with tempfile.TemporaryDirectory() as folder:
        command = [str(go), "build", "-ldflags=-s -w", "-o", f"{folder}/test"]
        run = subprocess.run(command, cwd=module, env=environment, capture_output=True, text=True)
        if run.returncode:
            raise ClusterError(f"cannot compile the test program for {architecture}: {run.stderr.strip()}")
        return Path(folder, "test").read_bytes()


def application_archive(
    application: Application, root: Path = ROOT, image: str = "", architecture: str = ""
) -> Path:
    """The archive of the operator's or the driver's image. It is created again when its code or its lock
    changes.

    `root` can be the tree of another revision, and `image` another name. `architecture` is that of the nodes,
    by default that of Docker's containers.
    """
    folder = paths.cache_dir() / "images"
    name = image or application.image
    architecture = architecture or docker.default_architecture()
    dockerfile = root / application.name / "Dockerfile"
    with_docker = docker.is_used()
    way = ("docker", dockerfile.read_bytes()) if with_docker else ("apt", *python.PACKAGES[architecture])
    lock = _requirements(application, root)
    key = _key(*way, architecture, name, lock, *_source_bytes(application, root))
    archive = folder / f"{application.command}-{key}.tar"
    with exclusive(paths.cache_dir() / "images.lock", "another process is making images"):
        if not archive.exists():
            folder.mkdir(parents=True, exist_ok=True)
            source = "its Dockerfile" if with_docker else "Debian's packages"
            print(f"making image {name} for {architecture} from {source}", flush=True)
            with progress.during(f"making the {application.name}'s image", has_own_bar=with_docker):
                if with_docker:
                    docker.build(dockerfile, root, name, architecture, archive)
                else:
                    write_archive(archive, [name], *_contents(application, root, architecture))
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
    base_layer = _cached(
        f"base-{architecture}-{_key(*python.PACKAGES[architecture])}",
        functools.partial(base.layer, architecture),
    )
    wheels = _cached(
        f"{application.command}-wheels-{architecture}-{_key(python.VERSION, lock)}",
        lambda: _wheels_layer(lock, MACHINES[architecture]),
    )
    config = ImageConfig(
        architecture,
        [f"/usr/local/bin/{application.command}"],
        user=application.user,
        environment={"PYTHONPATH": f"/{APPLICATION}", "PYTHONDONTWRITEBYTECODE": "1"},
    )
    return [base_layer.read_bytes(), wheels.read_bytes(), _code_layer(application, root)], config


def _requirements(application: Application, root: Path) -> str:
    """The pins of a revision. A tree that was extracted without its lock file gets the present ones."""
    project = root if (root / "uv.lock").exists() else ROOT
    return bootstrap.export(f"--extra={application.name}", project=project)


def _wheels_layer(requirements: str, machine: str) -> bytes:
    """The locked wheels for the image's Python and C library, which need not be this host's."""
    # pip takes only the platforms that are named. 2.41 is the C library of Debian 13.
    platforms = [*(f"manylinux_2_{minor}" for minor in range(41, 16, -1)), "manylinux2014"]
    target = [f"--python-version={python.VERSION}", *(f"--platform={name}_{machine}" for name in platforms)]
    with tempfile.TemporaryDirectory() as folder:
        try:
            bootstrap.install(_for_image(requirements, machine), "--target", folder, *target)
        except bootstrap.SetupError as error:
            raise ClusterError(f"cannot fetch the wheels of an image: {error}") from None
        shutil.rmtree(Path(folder) / "bin", ignore_errors=True)  # scripts with this host's interpreter
        layer = Layer()
        layer.tree(Path(folder), APPLICATION)
        bytecode.add(layer)
        return layer.content()


def _for_image(requirements: str, machine: str) -> str:
    """Evaluate the markers of exported requirements for an image. pip would evaluate them for this host."""
    image = {
        "python_version": python.VERSION,
        "python_full_version": f"{python.VERSION}.0",
        "sys_platform": "linux",
        "platform_machine": machine,
    }
    lines = []
    for line in requirements.replace("\\\n", "").splitlines():
        requirement, option, hashes = line.partition("--hash=")
        pin, _, marker = requirement.partition(";")
        if not marker or Marker(marker.strip()).evaluate(image):
            lines.append(f"{pin.strip()} {option}{hashes}")
    return "\n".join(lines)


def _code_layer(application: Application, root: Path) -> bytes:
    layer = Layer()
    for source, target in application.sources:
        layer.tree(root / source, f"{APPLICATION}/{target}")
    layer.file(f"{APPLICATION}/sharing_affinity/LICENSE", (ROOT / "LICENSE").read_bytes(), 0o644)
    bytecode.add(layer)
    script = root / application.name / "entrypoint"
    layer.file(f"usr/local/bin/{application.command}", script.read_bytes().replace(b"\r\n", b"\n"), 0o755)
    return layer.content()


def _source_bytes(application: Application, root: Path) -> list[bytes]:
    found = [(root / application.name / "entrypoint").read_bytes()]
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


def _key(*parts: str | bytes) -> str:
    encoded = [part if isinstance(part, bytes) else part.encode() for part in (RECIPE, *parts)]
    digest = hashlib.sha256(json.dumps([hashlib.sha256(part).hexdigest() for part in encoded]).encode())
    return digest.hexdigest()[:12]


def write(target: Path, names: Sequence[str] = (), architecture: str = "") -> list[Path]:
    """Copy the archives of these images, by default of all, into a folder, as `test.tar` and so on."""
    architecture = architecture or docker.default_architecture()
    archives: dict[str, Callable[[], Path]] = {
        "test": functools.partial(test_archive, architecture),
        "operator": functools.partial(application_archive, OPERATOR, architecture=architecture),
        "driver": functools.partial(application_archive, DRIVER, architecture=architecture),
    }
    target.mkdir(parents=True, exist_ok=True)
    return [Path(shutil.copy(archives[name](), target / f"{name}.tar")) for name in names or archives]
