"""Documentation that follows the code: every reason and alert has an entry, no entry is stale,
reference pages are up to date, and the site builds without a complaint."""

import ast
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from harness.manual.transcripts import GAP, File, steps

from affinity_driver.claims.status import REFUSALS
from e2e.revisions import RELEASES
from sharing_affinity import __version__
from sharing_affinity.api.reasons import CONDITION_REASONS, EVENT_REASONS, PoolState
from tools import pages, reference

ROOT = Path(__file__).parents[3]
TROUBLESHOOTING = ROOT / "docs/troubleshooting.md"
SITE = yaml.load((ROOT / "mkdocs.yml").read_text(), Loader=yaml.BaseLoader)
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
FOLDERS = ("bench", "crds", "driver", "e2e", "examples", "manifests", "operator")
ALL_PAGES = [*sorted(ROOT.glob("*.md")), *(ROOT / folder / "README.md" for folder in FOLDERS), *PAGES[1:]]
TASKS = sorted((ROOT / "docs/tasks").glob("*.md"))
FENCED = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
DRIVER = "driver/affinity_driver"
CAMEL = re.compile(r"(?:[A-Z][a-z]+)+")
#: Calls whose literal CamelCase argument is the reason of an Event or of a report that becomes one.
REPORTS = {"warn", "_warn", "_report", "_tell", "warn_claim"}


def calls(folder: str) -> Iterator[tuple[str, ast.Call]]:
    """Every call in the sources, with the name of the function."""
    for path in sorted((ROOT / folder).rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call):
                called = node.func
                yield called.attr if isinstance(called, ast.Attribute) else getattr(called, "id", ""), node


def explained() -> set[str]:
    """The reasons that have an entry: in brackets after its first sentence, or in the last table."""
    problems, harmless = TROUBLESHOOTING.read_text().split("\n## Reasons that need no action\n")
    entries = re.findall(r" \(((?:`[A-Z]\w+`(?:, )?)+)\)[.:]", problems)
    entries += re.findall(r"(?m)^\| (`[^|]+)", harmless)
    return set(re.findall(r"\w+", " ".join(entries)))


def event_reasons() -> set[str]:
    """The reasons of the operator are constants in one module. Those of the driver are in its calls."""
    found = {str(reason) for reason in EVENT_REASONS}
    for name, call in calls(DRIVER):
        if name in REPORTS:
            texts = [a.value for a in call.args if isinstance(a, ast.Constant) and isinstance(a.value, str)]
            found |= {text for text in texts[:1] if CAMEL.fullmatch(text)}
    return found | {f"Prepare{reason}" for reason in REFUSALS.values()}


def condition_reasons() -> set[str]:
    found = {str(reason) for reasons in CONDITION_REASONS.values() for reason in reasons}
    # A pool of kube-scheduler has no SharingAffinitySlice with this condition.
    found.remove(PoolState.STOCK)
    for node in ast.walk(ast.parse((ROOT / DRIVER / "publish/publisher.py").read_text())):
        if isinstance(node, ast.Dict):
            keys = [key.value if isinstance(key, ast.Constant) else None for key in node.keys]
            reasons = [value for key, value in zip(keys, node.values, strict=True) if key == "reason"]
            constants = [n.value for value in reasons for n in ast.walk(value) if isinstance(n, ast.Constant)]
            found |= {text for text in constants if isinstance(text, str)}
    return found


def test_every_reason_of_an_event_or_condition_has_an_entry() -> None:
    assert explained() == event_reasons() | condition_reasons()


def test_every_alert_has_an_entry() -> None:
    rules = yaml.safe_load((ROOT / "manifests/monitoring/rules.yaml").read_text())["spec"]["groups"]
    alerts = {rule["alert"] for group in rules for rule in group["rules"] if "alert" in rule}
    assert set(re.findall(r"^### (SharingAffinity\w+)$", TROUBLESHOOTING.read_text(), re.MULTILINE)) == alerts


@pytest.mark.parametrize("page", PAGES[1:], ids=lambda path: path.name)
def test_every_page_is_in_the_site(page: Path) -> None:
    assert str(page.relative_to(ROOT / "docs")) in str(SITE["nav"])


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_code_fits_the_page(page: Path) -> None:
    """Output is as wide as the command prints it."""
    lines = [
        line
        for block in FENCED.findall(page.read_text())
        for line in block.splitlines()
        if line.startswith("$") or not block.startswith("```console")
    ]
    assert [line for line in lines if len(line) > 90] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda path: path.name)
def test_output_leaves_out_only_whole_lines(page: Path) -> None:
    blocks = [block for block in FENCED.findall(page.read_text()) if block.lstrip().startswith("```console")]
    lines = [line.strip() for block in blocks for line in block.splitlines()]
    assert [line for line in lines if line != "..." and GAP.search(line)] == []


def test_readme_has_at_most_1000_words() -> None:
    """Move a topic to its page, instead of making sentences denser."""
    assert len((ROOT / "README.md").read_text().split()) <= 1000


def test_the_tests_and_files_that_readme_names_exist() -> None:
    """The text of a link can be the start of a test's name."""
    text = (ROOT / "README.md").read_text()
    tests = re.findall(r"\[`(test_\w+)…?`\]\(([^)]+)\)", text)
    assert tests
    assert [name for name, file in tests if f"def {name}" not in (ROOT / file).read_text()] == []
    assert [file for file in re.findall(r" -f (examples/[\w./-]+)", text) if not (ROOT / file).exists()] == []


def test_the_index_links_every_page() -> None:
    linked = set(re.findall(r"\]\(([^)#]+)", (ROOT / "docs/index.md").read_text()))
    # These pages include the files of the repository's root.
    linked |= {pages.PAGES[link.removeprefix("../")] for link in linked if link.startswith("../")}
    assert {str(page.relative_to(ROOT / "docs")) for page in PAGES[1:]} <= linked


def test_the_modules_that_the_design_names_exist() -> None:
    text = (ROOT / "docs/design/index.md").read_text()
    modules = re.findall(r"`([\w/]+\.py)`", text)
    assert modules
    assert [name for name in modules if not (ROOT / "operator/sharing_affinity" / name).exists()] == []


def test_the_first_example_is_the_file_that_it_names() -> None:
    shown = set(re.findall(r"```yaml\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL))
    assert {yaml.safe_load(text)["kind"] for text in shown} >= {
        "ResourceClaimTemplate",
        "SharingAffinityDriver",
    }
    assert shown <= set((ROOT / "examples/two-subnets.yaml").read_text().split("---\n"))


def test_the_config_in_concepts_is_that_of_the_file_that_it_names() -> None:
    (shown,) = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/concepts.md").read_text(), re.DOTALL)
    objects = filter(None, yaml.safe_load_all((ROOT / "examples/nvidia-time-slicing.yaml").read_text()))
    (template,) = (one for one in objects if one["metadata"]["name"] == "short")
    assert yaml.safe_load(shown)["config"] == template["spec"]["spec"]["devices"]["config"]


def test_the_start_page_and_the_nvidia_page_have_the_same_class() -> None:
    texts = ((ROOT / f"docs/tasks/{name}.md").read_text() for name in ("your-cluster", "nvidia"))
    start, nvidia = (
        next(one for one in steps(text) if isinstance(one, File) and one.name == "class.yaml")
        for text in texts
    )
    assert start == nvidia


def test_reference_pages_follow_the_code() -> None:
    assert reference.outdated() == [], "run: python -m tools.reference"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of the site, with the warnings of the build in `build.log`."""
    folder = tmp_path_factory.mktemp("site")
    command = [sys.executable, "-m", "mkdocs", "build", "--site-dir", str(folder)]
    run = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert run.returncode == 0, run.stdout + run.stderr
    (folder / "build.log").write_text(run.stderr)
    return folder


def test_the_site_builds_without_warnings(site: Path) -> None:
    assert re.findall(r"(?:WARNING|ERROR) +- .*", (site / "build.log").read_text()) == []
    home = (site / "index.html").read_text()
    assert f"<title>{SITE['site_name']} (v{__version__})</title>" in home
    # Pages load nothing from other servers.
    assert "fonts.googleapis" not in home
    # Parts of README are pages of the site.
    assert 'id="the-kep-in-this-project"' in home
    assert 'id="share-a-device"' in (site / "quick-start/index.html").read_text()
    assert any('href="../../security/#' in page.read_text() for page in site.glob("tasks/*/index.html"))


def test_warnings_are_boxes_on_the_site_and_on_github(site: Path) -> None:
    assert 'class="admonition warning"' in (site / "tasks/uninstall/index.html").read_text()
    assert [page for page in site.rglob("*.html") if "[!WARNING]" in page.read_text()] == []
    # GitHub shows no box inside a list, or with a title.
    marks = {line for page in ALL_PAGES for line in page.read_text().splitlines() if "[!WARNING]" in line}
    assert marks == {"> [!WARNING]"}


def leads_somewhere(folder: Path, link: str) -> bool:
    """Whether the file and the anchor exist in the repository, where no page includes another."""
    name, _, anchor = link.partition("#")
    if not (folder / name).exists():
        return False
    if not anchor:
        return True
    text = FENCED.sub("", (folder / name).read_text())
    headings = re.findall(r"^#+ (.+)$", text, re.MULTILINE)
    anchors = [re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings]
    return anchor in anchors + re.findall(r'<a id="([\w-]+)">', text)


@pytest.mark.parametrize("page", ALL_PAGES, ids=lambda path: str(path.relative_to(ROOT)))
def test_links_work_in_the_repository(page: Path) -> None:
    prose = re.sub(r"`[^`\n]*`", "", FENCED.sub("", page.read_text()))
    links = [
        page.name + link if link.startswith("#") else link
        for link in re.findall(r"\]\((?!https?:)([^)]+)\)", prose)
    ]
    assert [link for link in links if not leads_somewhere(page.parent, link)] == []


def test_pages_that_code_and_alerts_name_exist() -> None:
    search = ["git", "grep", "-ohIE", r"docs/[a-z0-9/-]+\.md(#[a-z0-9-]+)?", "--", ":!*.md"]
    links = set(subprocess.check_output(search, cwd=ROOT, text=True).split())
    assert "docs/troubleshooting.md#sharingaffinitynoleader" in links
    assert [link for link in links if not leads_somewhere(ROOT, link)] == []


@pytest.mark.parametrize("page", TASKS, ids=lambda path: path.name)
def test_a_task_says_what_it_needs_and_how_to_undo_it(page: Path) -> None:
    wanted = ["Before you begin", "Undo", "What's next"]
    headings = re.findall(r"^## (.+)$", FENCED.sub("", page.read_text()), re.MULTILINE)
    assert [heading for heading in headings if heading in wanted] == wanted


@pytest.mark.parametrize(
    "page",
    [*TASKS, *(page for page in PAGES if page.parent in (ROOT, ROOT / "docs"))],
    ids=lambda path: path.name,
)
def test_pages_for_newcomers_do_not_use_the_words_of_the_design(page: Path) -> None:
    """Code and addresses may have them. A Service is Kubernetes' own, and "the rest" is plain English."""
    prose = re.sub(r"`[^`\n]*`|\]\([^)]*\)|<[^>\n]*>", "", FENCED.sub("", page.read_text()))
    words = (
        r"(?<!the )rest|guard|record|sample|leader|plan|second fence|(?:ask|keep|block) pod(?!s)|pause pod"
        r"|withheld|withdrawn|(?-i:service)(?! account| mesh)"
    )
    assert re.findall(rf"\b(?:{words})s?\b", prose, re.IGNORECASE) == []


def test_only_pages_about_versions_name_old_releases() -> None:
    table = (ROOT / "CONTRIBUTING.md").read_text()
    versions = set(re.findall(r"^\| (\d+\.\d+\.\d+)", table, re.MULTILINE)) - {__version__}
    foreign = re.compile(
        r"(?:NVIDIA(?:'s(?: DRA)? driver)?|cel-python) v?[\d.]+|https://github.com/kubernetes-sigs/\S+"
    )
    texts = {page: foreign.sub("", FENCED.sub("", page.read_text())) for page in ALL_PAGES}
    found = {
        str(page.relative_to(ROOT))
        for page, text in texts.items()
        if versions.intersection(re.findall(r"\d+(?:\.\d+)+", text))
    }
    assert found == {"CHANGELOG.md", "CONTRIBUTING.md", "docs/tasks/upgrade.md"}


def test_only_the_table_of_releases_names_commits() -> None:
    """Addresses may pin the source of another project, and the names of pods have hashes."""
    others = re.compile(r"https://\S+|-\w+-[a-z0-9]{5}(?![a-z0-9])")
    commit = re.compile(r"\b(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,40}\b")
    found = {
        str(page.relative_to(ROOT)): commit.findall(others.sub("", page.read_text())) for page in ALL_PAGES
    }
    stored = (ROOT / "tests/compatibility/stored/README.md").read_text()
    releases = commit.findall(stored.partition("The commits of the releases are")[2].partition("\n")[0])
    assert {page: commits for page, commits in found.items() if commits} == {"CONTRIBUTING.md": releases}
    assert releases[-len(RELEASES) :] == list(RELEASES)


def test_rules_are_called_by_name() -> None:
    """Codes for rules are defined nowhere in this repository; sharing_affinity/__init__.py has the names."""
    code = re.compile(r"\bH\d{1,2}\b|settled semantics|\btest_[a-d]\d\d_|\b[A-G]-\d\d\b", re.IGNORECASE)
    files = [
        ROOT / name for name in subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).split()
    ]
    texts = [path for path in files if path.suffix in (".py", ".md", ".toml", ".yaml") and path.exists()]
    found = [path.name for path in texts if path != Path(__file__) and code.search(path.read_text())]
    assert found == []
