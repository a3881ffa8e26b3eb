"""What a newcomer does: an ordinary user with Docker follows the quick start, and runs demo and tests."""

import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.machines.laptop import Laptop
from harness.manual.reader import Reader
from harness.manual.transcripts import Driver, Script, sections, steps

ROOT = Path(__file__).parents[2]
PAGE = sections((ROOT / "docs/quick-start.md").read_text())
ACTIVATE = ". .cache/kind/activate"
PODS = (
    "kubectl get pods --all-namespaces -o go-template="
    "'{{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}} {{end}}{{end}}'"
)
#: The kubeconfig of a user who has another cluster.
OTHER_CLUSTER = """\
apiVersion: v1
kind: Config
current-context: work
contexts: [{name: work, context: {cluster: work}}]
clusters: [{name: work, cluster: {server: "https://127.0.0.1:1"}}]
"""


class User(Reader):
    """The laptop's user, in the clone. Each command has a new shell, which first runs `profile`."""

    def __init__(self, laptop):
        self.laptop = laptop
        self.profile = "true"
        self.environment = {}

    def execute(self, command):
        script = f"cd clone && {self.profile} && {shlex.join(command)}"
        return self.laptop.run(script, stderr=subprocess.PIPE)

    def output(self, script, code=0):
        run = self.execute(["bash", "-ec", script])
        assert run.returncode == code, f"$ {script}\n{run.stdout}{run.stderr}"
        return run.stdout

    def read(self, section):
        """Take the steps of a section of the quick start. Its cluster has the driver."""
        for step in steps(PAGE[section]):
            if not isinstance(step, Driver):
                self.take(step, None)


def block(section, text):
    """The only `sh` block of a section that contains this text."""
    (found,) = (s.text for s in steps(PAGE[section]) if isinstance(s, Script) and text in s.text)
    return found


@pytest.fixture(scope="module")
def laptop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Laptop]:
    with Laptop(tmp_path_factory.mktemp("laptop")) as made:
        made.clone(ROOT)
        yield made


@pytest.fixture
def user(laptop):
    made = User(laptop)
    made.output(f"mkdir -p ~/.kube; printf %s {shlex.quote(OTHER_CLUSTER)} >~/.kube/config")
    yield made
    laptop.run("rm -r .kube; docker ps --all --quiet | xargs -r docker rm --force --volumes")


def assert_nothing_is_left(user):
    assert user.output("docker ps --all --quiet; docker volume ls --quiet") == ""
    assert "sharing-affinity" not in user.output("docker image ls; cat ~/.kube/config")
    assert user.output("git status --porcelain") == ""


def test_quick_start_with_make(user):
    start = time.monotonic()
    printed = user.output(block("Start a cluster", "make kind-up"))
    user.profile = ACTIVATE
    user.read("Share a device")
    print(f"{printed}\nfrom the clone to two settings on shared devices: {time.monotonic() - start:.0f} s")

    *commands, explain, removal = re.findall(r"^  (\S.*)$", printed.partition("is ready")[2], re.MULTILINE)
    assert (commands[0], removal) == (ACTIVATE, "make kind-down")
    locks = user.output("\n".join(commands))
    assert sorted(re.findall(r"Locked +subnet=(\S+)", locks)) == ["subnet-a", "subnet-b"]
    assert "no value for sharing affinity key subnet" in user.output(explain, code=1)
    user.output(block("Share a device", "kubectl delete"))
    user.read("Make the example driver ordinary")
    user.read("Adopt a driver")
    user.output(block("Undo the adoption", "kubectl delete").splitlines()[0])  # only the pods

    # Again: nothing changes, although the adoption has changed the driver.
    before = set(user.output(PODS).split())
    user.output("make kind-up")
    assert set(user.output(PODS).split()) == before

    # After a restart of Docker, `make clean`, and a change to the driver.
    user.output("docker stop sharing-affinity-control-plane")
    user.output("echo '# changed' >>driver/affinity_driver/__init__.py")
    user.output("rm -r .cache/kind; make kind-up; git checkout driver")
    replaced = before - set(user.output(PODS).split())
    assert [name.rpartition("-")[0] for name in replaced] == ["affinity-driver-nic"]
    (driver,) = set(user.output(PODS).split()) - before
    changed = f"kubectl exec -n sharing-affinity-drivers {driver} -- cat /app/affinity_driver/__init__.py"
    assert user.output(changed).endswith("# changed\n")

    assert "unset KUBECONFIG" in user.output(block("Remove everything", "make kind-down"))
    user.profile = "true"
    assert "There is no kind cluster" in user.output("make kind-down")
    user.output(block("Remove everything", "docker image rm"))
    assert_nothing_is_left(user)
    assert user.output("cat ~/.kube/config") == OTHER_CLUSTER


def test_quick_start_cluster_plays_the_stories(user):
    """docs/stories.md on kind. tests/e2e/test_stories.py plays it on the local cluster."""
    user.output(block("Start a cluster", "make kind-up"))
    user.profile = ACTIVATE
    user.output(block("Share a device", "kubectl wait"))
    user.follow((ROOT / "docs/stories.md").read_text())
    assert user.output("kubectl get pods,deployments,resourceclaimtemplates") == ""
    user.output(block("Remove everything", "make kind-down"))
    user.profile = "true"
    user.output(block("Remove everything", "docker image rm"))
    assert_nothing_is_left(user)


def test_quick_start_by_hand(user):
    user.profile = f"export PATH={user.laptop.programs()}:$HOME/.local/bin:$PATH"
    start = time.monotonic()
    user.output(block("Start a cluster", "kind create cluster"))
    user.output(block("Start a cluster", "pipx install"))
    user.read("Share a device")
    print(f"from the clone to two settings on shared devices: {time.monotonic() - start:.0f} s")
    user.read("Make the example driver ordinary")
    user.read("Adopt a driver")
    user.read("Undo the adoption")
    user.read("Restore the example driver")
    # Task pages apply overlays, so the patch of the driver must leave no conflict.
    user.output("kubectl apply --server-side -k manifests/overlays/quick-start")
    user.read("Add simulated FPGAs")
    user.output(block("Remove everything", "kind delete cluster"))
    user.output(block("Remove everything", "docker image rm"))
    assert_nothing_is_left(user)
    assert user.output("kubectl config get-contexts -o name; ! command -v sharing-affinity") == "work\n"


@pytest.mark.parametrize("command", ["make demo", "make test STAGES=e2e CLUSTER=kind"])
def test_newcomer(laptop: Laptop, command: str) -> None:
    run = laptop.run(f"cd clone && {command}", seconds=3600)
    assert run.returncode == 0, run.stdout
    assert not laptop.run("docker ps --quiet").stdout
    assert "kubernetes-" not in laptop.run("ls .cache/dra-sharing-affinity/bin").stdout
