"""The repository's own shape: `operator/` never shadows the standard library, the lock fits pyproject.

The folder `operator/` is safe only as long as it is no package: with an `__init__.py` it would replace the
standard library's `operator`, and with it nearly every import, wherever the repository root is on
`sys.path`.
"""

import importlib.metadata
import importlib.util
import json
import operator
import re
import shutil
import subprocess
import sys
import sysconfig
import tomllib
import zipfile
from pathlib import Path

import pytest
from harness.plugins import sizes
from packaging import tags
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name, parse_wheel_filename

from tools import bootstrap

ROOT = Path(__file__).parents[3]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())
LOCK = (ROOT / "uv.lock").read_text()
PARTS = PROJECT["project"]["optional-dependencies"] | PROJECT["dependency-groups"]


def test_operator_is_the_standard_library() -> None:
    stdlib = Path(sysconfig.get_path("stdlib")).resolve()
    assert operator.__file__ is not None
    assert Path(operator.__file__).resolve().is_relative_to(stdlib)
    spec = importlib.util.find_spec("operator")
    assert spec is not None
    assert spec.origin == operator.__file__


@pytest.mark.parametrize("folder", ["operator", "driver", "tests"])
def test_folder_is_not_a_package(folder: str) -> None:
    assert not (ROOT / folder / "__init__.py").exists()


def test_fresh_interpreter_at_repository_root() -> None:
    code = "import sys; sys.modules.pop('operator', None); import operator; print(operator.__file__)"
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=True, timeout=60
    )
    assert str(ROOT / "operator") not in done.stdout


def test_lock_file_fits_pyproject():
    command = [
        bootstrap.VENV / "bin/uv",
        "lock",
        "--check",
        "--offline",
        "--no-config",
        "--python",
        sys.executable,
    ]
    done = subprocess.run(command, cwd=ROOT, env={"UV_NO_CACHE": "1"}, capture_output=True, text=True)
    assert done.returncode == 0, f"make lock\n{done.stderr}"


def imported_in(folder):
    """The top-level modules that a folder imports, also in functions. Parsing would take seconds."""
    # ruff allows one module for each statement.
    statement = re.compile(
        r"^ *(?:lazy )?(?:from (\w+)[\w.]* import |import (\w+)[\w.]*(?: as \w+)?(?:  #.*)?$)", re.MULTILINE
    )
    texts = (path.read_text() for path in (ROOT / folder).rglob("*.py"))
    return {first or second for text in texts for first, second in statement.findall(text)}


@pytest.fixture(scope="module")
def distributions():
    """The installed packages that provide each top-level module."""
    found = importlib.metadata.packages_distributions()
    return {module: set(map(canonicalize_name, names)) for module, names in found.items()}


@pytest.mark.parametrize(
    ("folder", "parts"),
    [
        ("operator/kubernetes_cel", []),
        ("operator/sharing_affinity", ["operator"]),
        ("driver", ["driver"]),
        *((folder, list(PARTS)) for folder in ("bench", "e2e", "tools", "tests")),
    ],
)
def test_each_imported_package_is_declared(folder, parts, distributions):
    """A package that only another package requires can go with any update."""
    lines = [*PROJECT["project"]["dependencies"], *(line for part in parts for line in PARTS[part])]
    declared = {canonicalize_name(Requirement(line).name) for line in lines if isinstance(line, str)}
    roots = (ROOT, ROOT / "operator", ROOT / "driver", ROOT / "tests")
    foreign = {
        name
        for name in imported_in(folder) - sys.stdlib_module_names
        if not any((root / name).is_dir() for root in roots)
    }
    assert foreign
    assert sorted(name for name in foreign if not distributions.get(name, set()) & declared) == []


def test_lock_file_has_hashes_and_names_no_mirror():
    packages = [one for one in tomllib.loads(LOCK)["package"] if one["name"] != PROJECT["project"]["name"]]
    assert set(re.findall(r"\w+://[^/]*", LOCK)) == {"https://pypi.org", "https://files.pythonhosted.org"}
    for package in packages:
        assert package["source"] == {"registry": "https://pypi.org/simple"}
        assert all("url" in wheel and wheel["hash"].startswith("sha256:") for wheel in package["wheels"])


@pytest.fixture(scope="module")
def wheels_of_the_command_line():
    """The tags of the locked wheels, by each requirement of `make try`."""
    locked = {f"{one['name']}=={one.get('version')}": one for one in tomllib.loads(LOCK)["package"]}
    return {
        Requirement(line): {
            tag
            for wheel in locked[line.split()[0]]["wheels"]
            for tag in parse_wheel_filename(wheel["url"].rpartition("/")[2])[3]
        }
        for line in bootstrap.export(*bootstrap.PARTS["cli"], "--no-hashes").splitlines()
    }


@pytest.mark.parametrize(
    "host", ["linux x86_64", "linux aarch64", "darwin x86_64", "darwin arm64", "win32 amd64"]
)
def test_the_command_line_needs_no_compiler(wheels_of_the_command_line, host):
    system, machine = host.split()
    platforms = {
        "linux": [f"manylinux_2_{glibc}_{machine}" for glibc in range(5, 29)],
        "darwin": list(tags.mac_platforms((15, 0), machine)),
        "win32": [f"win_{machine}"],
    }[system]
    usable = {*tags.cpython_tags((3, 15), ["cp315"], platforms)}
    usable |= {tags.Tag("py3", "none", platform) for platform in ("any", *platforms)}
    there = {"sys_platform": system, "python_full_version": "3.15.0"}
    missing = [wanted for wanted, offered in wheels_of_the_command_line.items() if not offered & usable]
    assert [wanted.name for wanted in missing if not wanted.marker or wanted.marker.evaluate(there)] == []


def test_ci_and_the_images_have_the_oldest_supported_python():
    oldest = PROJECT["project"]["requires-python"].removeprefix(">=")
    assert (ROOT / ".python-version").read_text().strip() == oldest
    assert not any("python-version:" in path.read_text() for path in (ROOT / ".github/workflows").iterdir())


def test_layers_name_existing_modules() -> None:
    """Only layers in parentheses may be absent, and import-linter overlooks a mistyped one."""
    layers = " ".join(PROJECT["tool"]["importlinter"]["contracts"][0]["layers"])
    mandatory = [name for name in re.findall(r"[\w.]+", re.sub(r"\([^)]*\)", "", layers)) if "." in name]
    for name in mandatory:
        assert importlib.util.find_spec(name) is not None, name


def run(*command, cwd):
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def dist(tmp_path_factory):
    """`python -m build` makes the sdist, and the wheel from the sdist."""
    folder = tmp_path_factory.mktemp("dist")
    run(sys.executable, "-m", "build", "--no-isolation", "--outdir", folder, ROOT, cwd=folder)
    return folder


def repository(folder):
    """Commit the working tree, as far as git does not ignore it, to a new repository."""
    run("git", "init", "--quiet", "--bare", folder, cwd=folder.parent)
    git = ("git", f"--git-dir={folder}", f"--work-tree={ROOT}", "-c", "user.name=test", "-c", "user.email=")
    run(*git, "add", "--", ".", ":!tests", cwd=ROOT)
    run(*git, "commit", "--quiet", "--no-gpg-sign", "--no-verify", "--message=test", cwd=ROOT)
    return f"git+{folder.as_uri()}"


# git is no prerequisite: a tree from an archive may be tested without it.
@pytest.mark.parametrize("form", sizes.first(1, ["*.whl", "*.tar.gz", *["git"] * bool(shutil.which("git"))]))
def test_an_installed_package_runs_the_main_job_outside_the_checkout(form, dist, tmp_path):
    source = repository(tmp_path / "repository") if form == "git" else next(dist.glob(form))
    run(sys.executable, "-m", "venv", "--without-pip", "venv", cwd=tmp_path)
    python, program = tmp_path / "venv/bin/python", tmp_path / "venv/bin/sharing-affinity"
    # Lends the dependencies. Python reads no .pth file in that folder, so the checkout stays out of reach.
    (site,) = tmp_path.glob("venv/lib/*/site-packages")
    (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    flags = ("--no-index", "--no-deps", "--no-build-isolation", "--no-compile", "--no-cache-dir", "-I")
    run(python, "-m", "pip", "--isolated", "install", *flags, source, cwd=tmp_path)
    assert str(site) in run(python, "-c", "import sharing_affinity as s; print(s.__file__)", cwd=tmp_path)
    example = shutil.copy(ROOT / "examples/nic-subnet.yaml", tmp_path)
    result = json.loads(run(program, "simulate", "-f", example, "-o", "json", cwd=tmp_path))
    assert [pod["name"] for pod in result["pods"] if not pod["node"]] == ["plain"]
    assert [device["lock"] for device in result["devices"]] == [
        {"subnet": "subnet-x"},
        {"subnet": "subnet-y"},
    ]
    assert (site / "sharing_affinity/_policies/fence.yaml").exists()


def test_wheel_has_the_packages_and_the_crds_and_nothing_else(dist: Path) -> None:
    (wheel,) = dist.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        names = archive.namelist()
    tops = {name.partition("/")[0] for name in names}
    packages = {"kubernetes_cel", "sharing_affinity", "affinity_driver"}
    assert {top for top in tops if not top.endswith(".dist-info")} == packages
    assert {f"{package}/py.typed" for package in packages} <= set(names)
    crds = {path.name for path in (ROOT / "crds").glob("sharingaffinity.dev_*.yaml")}
    assert {f"sharing_affinity/_crds/{name}" for name in crds} <= set(names)
    for package, folder in {"kubernetes_cel": "operator", "sharing_affinity": "operator"}.items():
        modules = {str(p.relative_to(ROOT / folder)) for p in (ROOT / folder / package).rglob("*.py")}
        assert modules <= set(names)
