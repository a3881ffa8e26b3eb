"""`make release`: everything that users install, in `dist/release`.

The folder holds the files of a release page and, in `images`, one OCI layout per image. Manifests and chart
name images by digest, which is known before anything is pushed. `--push` brings images and chart to the
registry; the same sources give the same digests, so a push that failed can be repeated.
"""

import argparse
import gzip
import hashlib
import io
import ipaddress
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Mapping
from itertools import product
from pathlib import Path

import yaml

from e2e import build, helm, images, versions
from e2e.errors import ClusterError
from e2e.images import archives, python
from sharing_affinity import __version__
from tools import chart

ROOT = chart.ROOT
TARGET = ROOT / "dist/release"
#: What a release is made from; copied, so that the version can be written into it.
SOURCES = (
    "operator",
    "driver",
    "crds",
    "manifests",
    "charts",
    "uv.lock",
    "pyproject.toml",
    "README.md",
    "LICENSE",
)
APPLICATIONS = {"operator": archives.OPERATOR, "driver": archives.DRIVER}
#: File to the folder of manifests that it holds.
MANIFESTS = {"install": "overlays/default", "driver-nic": "driver-nic", "driver-fpga": "driver-fpga"}
PLUGIN = "kubectl-sharing_affinity"
#: pipx would otherwise use its own Python, which can be older.
PYTHON = f"--python python{python.VERSION}"
LAUNCHER = f"""\
#!/bin/sh
# Runs the wheel beside this script; pipx keeps the environment for it.
exec pipx run {PYTHON} --spec "$(dirname "$(readlink -f "$0")")"/*.whl {PLUGIN} "$@"
"""


def write(version: str, registry: str, target: Path = TARGET) -> None:
    """Write all files of a release; what was in the folder is gone."""
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        _copy_sources(tree, version)
        references = {}
        for name, application in APPLICATIONS.items():
            print(f"making image {name} for {', '.join(archives.MACHINES)}", flush=True)
            digest = archives.application_layout(application, tree, target / "images" / name)
            references[application.image] = f"{registry}/{name}:{version}@{digest}"
        _write_manifests(tree, references, target)
        _write_chart(tree, version, registry, references[images.OPERATOR], target)
        _run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(target), cwd=tree)
    _write_plugin(version, registry, target)
    _write_sboms(version, target)
    notes = _notes(version, registry, references, target)
    (target / "NOTES.md").write_text(notes)
    files = sorted(path for path in target.iterdir() if path.is_file())
    sums = [f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in files]
    (target / "SHA256SUMS").write_text("".join(sums))


def push(version: str, registry: str, target: Path = TARGET) -> None:
    """Push images and chart. Credentials are those of `docker login` or `crane auth login`."""
    crane = str(build.ensure(versions.RELEASE)[0] / "crane")
    for name in APPLICATIONS:
        _run(crane, "push", "--index", str(target / "images" / name), f"{registry}/{name}:{version}")
    (package,) = target.glob("*.tgz")
    _run(str(helm.program()), "push", str(package), f"oci://{registry}/charts", *_plain_http(registry))


def _copy_sources(tree: Path, version: str) -> None:
    for name in SOURCES:
        source, copy = ROOT / name, tree / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, copy, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(source, copy)
    module = tree / "operator/sharing_affinity/__init__.py"
    module.write_text(re.sub(r'__version__ = ".*"', f'__version__ = "{version}"', module.read_text()))


def _write_manifests(tree: Path, references: Mapping[str, str], target: Path) -> None:
    (folder,) = build.ensure(versions.kubernetes(versions.DEFAULT_MINOR))
    render = chart.with_kubectl(str(folder / "kubectl"))
    for name, manifests in MANIFESTS.items():
        text = render(tree / "manifests" / manifests)
        for image, reference in references.items():
            text = text.replace(image, reference)
        (target / f"{name}.yaml").write_text(text)


def _home(registry: str) -> str:
    """The repository on GitHub. It is expected where the registry's path says, as for ghcr.io/OWNER/NAME."""
    return f"https://github.com/{registry.partition('/')[2]}"


def _write_chart(tree: Path, version: str, registry: str, reference: str, target: Path) -> None:
    repository, _, tag = reference.partition(f":{version}")
    values = tree / chart.CHART / "values.yaml"
    text = values.read_text().replace(images.OPERATOR.rpartition(":")[0], repository)
    text = text.replace('docsUrl: ""', f'docsUrl: "{_home(registry)}/blob/v{version}/"')
    values.write_text(text.replace('tag: ""', f'tag: "{version}{tag}"', 1))
    command = [str(helm.program()), "package", str(tree / chart.CHART), "--destination", str(target)]
    _run(*command, "--version", version, "--app-version", version)


def _write_plugin(version: str, registry: str, target: Path) -> None:
    """The plugin for krew: the wheel and a script that runs it."""
    (wheel,) = target.glob("*.whl")
    archive = target / f"{PLUGIN}.tar.gz"
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as members:
        for name, content in ((wheel.name, wheel.read_bytes()), (PLUGIN, LAUNCHER.encode())):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            members.addfile(entry, io.BytesIO(content))
    archive.write_bytes(gzip.compress(buffer.getvalue(), mtime=0))
    home = _home(registry)
    platform = {
        "selector": {"matchExpressions": [{"key": "os", "operator": "In", "values": ["darwin", "linux"]}]},
        "uri": f"{home}/releases/download/v{version}/{archive.name}",
        "sha256": hashlib.sha256(archive.read_bytes()).hexdigest(),
        "bin": PLUGIN,
    }
    manifest = {
        "apiVersion": "krew.googlecontainertools.github.com/v1alpha2",
        "kind": "Plugin",
        "metadata": {"name": "sharing-affinity"},
        "spec": {
            "version": f"v{version}",
            "homepage": home,
            "shortDescription": "Show why pods wait for shared devices",
            "description": "Shows locks of shared devices and why a pod is pending (KEP-5981).\n",
            "caveats": f"Install pipx and Python {python.VERSION} first.\n",
            "platforms": [platform],
        },
    }
    (target / "krew.yaml").write_text(yaml.safe_dump(manifest, sort_keys=False))


def _write_sboms(version: str, target: Path) -> None:
    """Let Syft list the packages of each image."""
    if shutil.which("syft") is None:
        print("no syft on PATH, so this release has no SBOM", flush=True)
        return
    for name, architecture in product(APPLICATIONS, archives.MACHINES):
        with tempfile.TemporaryDirectory() as folder:
            _unpack(target / "images" / name, architecture, Path(folder))
            source = (
                f"dir:{folder}",
                f"--base-path={folder}",
                f"--source-name={name}",
                f"--source-version={version}",
            )
            output = f"--output=spdx-json={target}/{name}-{architecture}.spdx.json"
            _run("env", "SYFT_CHECK_FOR_APP_UPDATE=false", "syft", "scan", *source, output)


def _notes(version: str, registry: str, references: Mapping[str, str], target: Path) -> str:
    changes = re.split(r"^## (.*)\n", (ROOT / "CHANGELOG.md").read_text(), flags=re.MULTILINE)
    sections = dict(zip(changes[1::2], changes[2::2], strict=True))
    # A pre-release has the notes of the release that it precedes.
    titles = (
        title
        for wanted in (version, "Unreleased", version.partition("-")[0])
        for title in sections
        if wanted in title
    )
    found = sections.get(next(titles, ""), "").replace("](#", "](CHANGELOG.md#")
    lines = [
        # The page of a release is outside of the repository's tree.
        re.sub(r"\]\((?!https?:)", f"]({_home(registry)}/blob/v{version}/", found.strip()),
        "",
        "## Install",
        "```",
        f"helm install sharing-affinity oci://{registry}/charts/sharing-affinity --version {version} \\",
        f"  --namespace {chart.NAMESPACE} --create-namespace",
        "```",
        "or `kubectl apply --server-side -f install.yaml`.",
        f"For the command line, run `pipx install {PYTHON}` with the wheel.",
        "",
        "## Images",
        *(f"- `{reference}`" for reference in references.values()),
        "",
        _foreign(target),
    ]
    return "\n".join(lines) + "\n"


def _foreign(target: Path) -> str:
    """Start the image that is not for this machine under qemu-user, if there is one; a sentence about it."""
    (foreign,) = (name for name in archives.MACHINES if name != versions.go_architecture())
    machine = archives.MACHINES[foreign]
    qemu = shutil.which(f"qemu-{machine}-static") or shutil.which(f"qemu-{machine}")
    if qemu is None:
        return f"The images for {foreign} were built, but not run."
    for name, application in APPLICATIONS.items():
        with tempfile.TemporaryDirectory() as folder:
            _unpack(target / "images" / name, foreign, Path(folder))
            program = [
                f"{folder}/{python.PROGRAM}",
                f"{folder}/usr/local/bin/{application.command}",
                "--help",
            ]
            _run(qemu, "-L", folder, "-E", f"PYTHONPATH={folder}/{archives.APPLICATION}", *program)
    return f"The images for {foreign} were started under qemu-user, not on such a machine."


def _unpack(layout: Path, architecture: str, folder: Path) -> None:
    def read(digest: str) -> bytes:
        return (layout / "blobs" / digest.replace(":", "/")).read_bytes()

    index = yaml.safe_load((layout / "index.json").read_text())
    (entry,) = (one for one in index["manifests"] if one["platform"]["architecture"] == architecture)
    for layer in yaml.safe_load(read(entry["digest"]))["layers"]:
        with tarfile.open(fileobj=io.BytesIO(read(layer["digest"])), mode="r:gz") as archive:
            archive.extractall(folder, filter="fully_trusted")


def _plain_http(registry: str) -> list[str]:
    """Registries on private addresses have no certificates; crane sees it the same way."""
    try:
        private = ipaddress.ip_address(registry.partition("/")[0].rpartition(":")[0]).is_private
    except ValueError:
        private = registry.startswith("localhost")
    return ["--plain-http"] if private else []


def _run(*command: str, cwd: Path = ROOT) -> None:
    run = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=900, check=False)
    if run.returncode:
        raise ClusterError(f"{' '.join(command)}: {(run.stderr or run.stdout).strip()}")


def _version(text: str) -> str:
    if not re.fullmatch(r"\d+\.\d+\.\d+(-[0-9a-z.]+)?", text):
        raise argparse.ArgumentTypeError("must be like 1.2.3")
    return text


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="make release", description=__doc__)
    parser.add_argument(
        "--version", type=_version, default=__version__, help="version to release (default: %(default)s)"
    )
    parser.add_argument(
        "--registry", help=f"registry and path, such as ghcr.io/OWNER/REPOSITORY (default: {images.REGISTRY})"
    )
    parser.add_argument("--push", action="store_true", help="push images and chart as well")
    args = parser.parse_args(argv)
    if args.push and not args.registry:
        parser.error("PUSH=1 needs REGISTRY=, such as ghcr.io/OWNER/REPOSITORY")
    try:
        write(args.version, args.registry or images.REGISTRY)
        if args.push:
            push(args.version, args.registry)
    except ClusterError as error:
        print(f"make release: {error}", file=sys.stderr)
        return 1
    print((TARGET / "SHA256SUMS").read_text(), end="")
    return 0


if __name__ == "__main__":
    sys.exit(main())
