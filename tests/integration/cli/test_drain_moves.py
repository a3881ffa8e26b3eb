"""``drain`` starts new pods first, with Kubernetes' own controllers and the shipped role."""

import signal
from contextlib import contextmanager

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.cli import forks
from harness.control_plane.admission import refusing_to_evict
from harness.control_plane.history import History
from harness.control_plane.operator import RBAC, command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop, outcome_of
from harness.real_controllers.progress import fewest_replicas, is_available

from e2e.api import STRATEGIC_PATCH

pytestmark = pytest.mark.integration

STAYS = {"sharingaffinity.dev/do-not-move": "true"}


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("resourcequota", "daemonset") as made:
        yield made


@pytest.fixture(scope="class")
def leader(plane):
    with running(plane[1], "--fence-settle=0") as process:
        yield process


class Repair(Shop):
    """Pods of one tier start on the only GPU of the node ``old``. `add_node` makes room elsewhere."""

    def __init__(self, stage):
        self.stage, self.cluster = stage, stage.cluster
        self.old = self.add_node("old")
        stage.template("gpu", stage.claim_spec(None))
        stage.declare(TIER, allocationPolicy="Pack")
        self.kubectl("wait", "--for=condition=Ready", f"sad/{stage.driver}", "--timeout=1m")
        self.kubeconfig = stage.caller("drainer", role="sharing-affinity-drain")
        self.device = ("device", f"{self.old}/gpu0")

    def add_node(self, name="new"):
        node = self.stage.node(name)
        self.stage.publish(node, ["gpu0"], slots=4, extractors=None, fenced=False)
        return node

    def run(self, name, replicas=1, kind="Deployment", pod=None, **metadata):
        """Start a workload, and return the names of its pods."""
        size = {} if kind == "DaemonSet" else {"replicas": replicas}
        made = apps.workload(kind, name, "gpu", {"terminationGracePeriodSeconds": 30, **(pod or {})}, **size)
        made["spec"]["template"]["metadata"] |= metadata
        made["spec"]["template"]["metadata"]["labels"][LABEL] = "online"
        self.apply(made)
        eventually(f"{name} to run", lambda: sum(map(is_available, self.pods(name).values())) == replicas)
        return sorted(self.nodes(name))

    def guard(self, app):
        self.kubectl("create", "pdb", app, f"--selector=app={app}", "--min-available=1")
        self.kubectl("wait", f"pdb/{app}", "--for=jsonpath={.status.currentHealthy}=1")

    def nodes(self, app):
        return {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in self.pods(app).values()}

    def is_whole(self, app, names):
        """Check that a Deployment has just these pods, and that none of them is released."""
        labels = {pod["metadata"]["name"]: pod["metadata"]["labels"] for pod in self.pods(app).values()}
        return sorted(labels) == names and all("pod-template-hash" in one for one in labels.values())

    def drain(self, *words, caller=None):
        return command(caller or self.kubeconfig, "drain", *words, "--settle=0", "--timeout=100s")

    @contextmanager
    def draining(self, app, *flags):
        """Yield a drain whose first new pod of ``app`` has a node and does not start, and that pod's name."""
        self.stage.starting, before = False, self.nodes(app)
        process = forks.start(
            ["drain", *self.device, "--settle=0", *flags, f"--kubeconfig={self.kubeconfig}"]
        )
        try:
            (new,) = eventually(
                "a new pod", lambda: [n for n, at in self.nodes(app).items() if at and n not in before]
            )
            yield process, new
        finally:
            process.kill()
            process.wait(60)
            process.stdout.close()


@pytest.fixture
def repair(plane, leader):
    with contest(plane[0]) as stage:
        yield Repair(stage)


def announced(done):
    return [line for line in done.stdout.splitlines() if " will " in line]


class TestWithAnOperator:
    def test_replicas_move_without_downtime_and_the_others_are_evicted_as_announced(self, repair):
        (single,), pair = repair.run("single"), repair.run("pair", 2)
        (fixed,) = repair.run("fixed", annotations=STAYS)
        repair.guard("single")
        new, namespace = repair.add_node(), repair.stage.namespace
        dry_runs = [repair.drain(*repair.device, flag) for flag in ("--dry-run", "--dry-run=client")]
        assert [done.returncode for done in dry_runs] == [0, 0], dry_runs
        assert repair.is_whole("single", [single])
        with History(repair.cluster.kubeconfig, namespace, pods=True) as history:
            done = repair.drain(*repair.device, "--grace-period=7")
        assert done.returncode == 0, done.stderr
        *moves, down = announced(done)
        assert announced(dry_runs[0]) == announced(dry_runs[1]) == [*moves, down]
        said = f"will move: its replacement starts first, on {new}/gpu0"
        assert moves == [f"pod {namespace}/{name} {said}" for name in (*pair, single)]
        assert down.startswith(f"pod {namespace}/{fixed} will be down: an annotation")
        assert [fewest_replicas(history, app, 4) for app in ("single", "pair", "fixed")] == [1, 2, 0]
        assert [*repair.nodes("single").values(), *repair.nodes("pair").values()] == [new] * 3
        ending = (pod["metadata"] for _, _, pod in history.events)
        graces = {one["name"] for one in ending if one.get("deletionGracePeriodSeconds") == 7}
        assert graces == {single, fixed, *pair}
        notes = repair.kubectl(
            "get", "events", "--field-selector=reason=ReplacesPod", "-o=jsonpath={..message}"
        )
        assert (
            f"drain replaces pod {single} by this pod, because device {repair.old}/gpu0 is drained" in notes
        )

    def test_workload_of_an_evicted_pod_gets_an_event(self, repair):
        repair.run("notebook", kind="StatefulSet")
        (fixed,) = repair.run("fixed", annotations=STAYS)
        repair.add_node()
        assert repair.drain(*repair.device, "--dry-run").returncode == 0
        done = repair.drain(*repair.device)
        assert done.returncode == 0, done.stderr
        for workload, pod in (("statefulset/notebook", "notebook-0"), ("deployment/fixed", fixed)):
            uid = repair.kubectl("get", workload, "-o=jsonpath={.metadata.uid}")
            selector = f"--field-selector=reason=EvictedFromDevice,involvedObject.uid={uid}"
            notes = repair.kubectl("get", "events", selector, "-o=jsonpath={..message}")
            assert notes == f"drain evicted pod {pod}, because device {repair.old}/gpu0 is drained"

    def test_refused_dry_run_shows_the_plan_that_its_flag_would_give(self, repair):
        repair.run("cache", pod={"volumes": [{"name": "scratch", "emptyDir": {}}]})
        repair.add_node()
        refused = repair.drain(*repair.device, "--dry-run")
        assert (refused.returncode, "add --delete-emptydir-data" in refused.stderr) == (1, True)
        (line,) = announced(repair.drain(*repair.device, "--dry-run", "--delete-emptydir-data"))
        assert (refused.stdout.splitlines(), "will move" in line) == ([line], True)

    def test_drain_node_leaves_kubectl_drain_only_the_other_pods(self, repair):
        repair.run("single")
        repair.guard("single")
        here = {"nodeSelector": {"kubernetes.io/hostname": repair.old}}
        (daemon,) = repair.run("daemon", kind="DaemonSet", pod=here)
        (plain,) = repair.run("plain", pod={"resourceClaims": []})
        new = repair.add_node()
        assert repair.drain("node", repair.old, "--dry-run").returncode == 0
        assert repair.kubectl("get", "node", repair.old, "-o=jsonpath={.spec.unschedulable}") == ""
        with History(repair.cluster.kubeconfig, repair.stage.namespace, pods=True) as history:
            done = repair.drain("node", repair.old)
        assert done.returncode == 0, done.stderr
        assert (fewest_replicas(history, "single", 3), [*repair.nodes("single").values()]) == (1, [new])
        assert repair.nodes("daemon") | repair.nodes("plain") == {daemon: repair.old, plain: repair.old}
        assert f"kubectl drain {repair.old} --ignore-daemonsets" in done.stderr
        assert f"kubectl uncordon {repair.old}" in done.stderr
        assert "already cordoned" in repair.drain("node", repair.old).stdout
        evicted = repair.kubectl("drain", repair.old, "--ignore-daemonsets", "--timeout=60s")
        assert (evicted.count("evicting pod"), plain in evicted) == (1, True)
        misspelt = repair.drain("node", f"{repair.old}x")
        assert (misspelt.returncode, f'did you mean "{repair.old}"?' in misspelt.stderr) == (2, True)
        repair.kubectl("delete", "daemonset", "daemon")

    def test_pods_whose_moves_fail_stay_while_the_others_leave(self, repair):
        crashing, (guarded,), _ = repair.run("crashing", 2), repair.run("guarded"), repair.run("sound")
        new = repair.add_node()
        with refusing_to_evict(repair.stage, guarded):
            refused = repair.drain(*repair.device, "--dry-run")
            assert (
                refused.returncode,
                f"cannot move pod {repair.stage.namespace}/{guarded}" in refused.stderr,
            ) == (1, True)
            with repair.draining("crashing") as (drain, replacement):
                waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
                container = {
                    "name": "main",
                    "image": "none",
                    "imageID": "",
                    "ready": False,
                    "restartCount": 3,
                }
                status = {
                    "status": {"phase": "Running", "containerStatuses": [container | {"state": waiting}]}
                }
                path = repair.stage.path("pod", replacement, "status")
                repair.cluster.request("PATCH", path, status, content_type=STRATEGIC_PATCH)
                repair.stage.starting = True
                code, said = outcome_of(drain)
        assert code == 1, said
        assert f"{replacement} is in CrashLoopBackOff" in said
        for name in (*crashing, guarded):
            assert (
                f"kubectl annotate pod -n {repair.stage.namespace} {name} sharingaffinity.dev/do-not-move"
                in said
            )
        assert [*repair.nodes("sound").values()] == [new]
        eventually("the undo", lambda: repair.is_whole("crashing", crashing))
        assert repair.is_whole("guarded", [guarded])

    def test_interrupted_drain_undoes_its_move_and_a_killed_one_is_finished_by_the_next(self, repair):
        names = repair.run("single")
        new = repair.add_node()
        with repair.draining("single") as (drain, _):
            drain.send_signal(signal.SIGTERM)
            assert outcome_of(drain)[0] == 130
        eventually("the undo", lambda: repair.is_whole("single", names))
        with repair.draining("single", "--timeout=5s") as (drain, _):
            code, said = outcome_of(drain)
        assert (code, "is not drained after 5s" in said) == (1, True), said
        eventually("the undo", lambda: repair.is_whole("single", names))
        with repair.draining("single") as (_, replacement):
            pass
        repair.stage.starting = True
        done = repair.drain(*repair.device)
        assert (done.returncode, "resuming the move" in done.stdout) == (0, True), done.stderr
        assert repair.nodes("single") == {replacement: new}

    def test_caller_who_may_not_move_pods_is_told_and_evicts_them(self, repair):
        (name,) = repair.run("single")
        repair.add_node()
        rules = repair.cluster.request("GET", f"{RBAC}/clusterroles/sharing-affinity-drain")["rules"]
        no_patch = [rule | {"verbs": [one for one in rule["verbs"] if one != "patch"]} for rule in rules]
        older = [
            {
                "apiGroups": ["resource.k8s.io"],
                "resources": ["devicetaintrules"],
                "verbs": ["get", "list", "create"],
            },
            {
                "apiGroups": ["resource.k8s.io"],
                "resources": ["resourceslices", "resourceclaims"],
                "verbs": ["get", "list"],
            },
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list"]},
            {"apiGroups": [""], "resources": ["pods/eviction"], "verbs": ["create"]},
        ]
        reader, evictor = repair.stage.caller("a", rules=no_patch), repair.stage.caller("b", rules=older)
        for caller in (reader, evictor):
            assert repair.drain("node", repair.old, caller=caller).returncode == 3
        for done in (
            repair.drain(*repair.device, "--dry-run", caller=reader),
            repair.drain(*repair.device, caller=evictor),
        ):
            assert done.returncode == 0, done.stderr
            assert f"{name} will be down: you lack the permissions" in done.stdout
        assert name not in repair.nodes("single")

    @pytest.mark.long
    def test_pods_take_turns_under_a_quota_with_room_for_one_more(self, repair):
        repair.run("a"), repair.run("b")
        new = repair.add_node()
        repair.kubectl("create", "quota", "few", "--hard=pods=3")
        repair.kubectl("wait", "quota/few", "--for=jsonpath={.status.used.pods}=2")
        with History(repair.cluster.kubeconfig, repair.stage.namespace, pods=True) as history:
            done = repair.drain(*repair.device)
        assert done.returncode == 0, done.stderr
        assert [(fewest_replicas(history, app, 2), *repair.nodes(app).values()) for app in "ab"] == [
            (1, new)
        ] * 2

    @pytest.mark.long
    def test_drain_waits_for_a_rollout(self, repair):
        (old,) = repair.run("single")
        repair.stage.starting = False
        new = repair.add_node()
        repair.cluster.kubectl("cordon", repair.old)
        repair.kubectl("rollout", "restart", "deployment/single")
        eventually("the new revision", lambda: new in repair.nodes("single").values())
        process = forks.start(
            ["drain", "node", repair.old, "--settle=0", f"--kubeconfig={repair.kubeconfig}"]
        )
        said = [next(line for line in process.stdout if text in line) for text in (old, "still waiting")]
        assert "will be waited for" in said[0]
        repair.stage.starting = True
        assert (outcome_of(process)[0], repair.stage.evicted) == (0, set())

    def test_pod_that_becomes_ready_before_its_eviction_moves_instead(self, repair):
        def set_ready(status):
            body = {"status": {"conditions": [{"type": "Ready", "status": status}]}}
            path = repair.stage.path("pod", name, "status")
            repair.cluster.request("PATCH", path, body, content_type=STRATEGIC_PATCH)

        (name,) = repair.run("single")
        repair.guard("single")  # it delays the eviction
        set_ready("False")
        repair.kubectl("wait", "pdb/single", "--for=jsonpath={.status.currentHealthy}=0")
        new = repair.add_node()
        process = forks.start(
            ["drain", *repair.device, "--settle=0", "--timeout=2m", f"--kubeconfig={repair.kubeconfig}"]
        )
        for text in (f"{name} is not ready, and will be evicted", "cannot evict"):
            assert any(text in line for line in process.stdout)
        set_ready("True")
        code, said = outcome_of(process)
        assert (code, f"{name} will move" in said, [*repair.nodes("single").values()]) == (0, True, [new]), (
            said
        )

    @pytest.mark.long
    def test_pod_stays_if_its_announced_room_is_gone(self, repair):
        first, second = repair.run("pair", 2)
        repair.add_node()
        with repair.draining("pair") as (drain, _):
            repair.stage.ending, repair.stage.starting = False, True
            repair.run("rival", 3)
            repair.stage.ending = True
            code, said = outcome_of(drain)
        assert (code, f"{second} was not moved, and not evicted: no other device has room" in said) == (
            1,
            True,
        ), said
        assert repair.stage.evicted == {first}

    @pytest.mark.long
    def test_pod_without_a_probe_is_named_and_moves(self, repair):
        repair.run("single", pod={"containers": [{"name": "main", "image": "none"}]})
        repair.add_node()
        with repair.draining("single") as (drain, _):
            repair.stage.starting = True
            code, said = outcome_of(drain)
        assert (code, "it has no readiness probe, so the drain waits a minute" in said) == (0, True), said
        assert "runs until its replacement single-" in said


@pytest.mark.long
def test_without_an_operator_the_drain_says_that_pods_will_be_down(plane):
    with contest(plane[0]) as stage:
        with running(plane[1], "--fence-settle=0"):
            repair = Repair(stage)
            (name,) = repair.run("single")
            repair.add_node()
        done = repair.drain(*repair.device)
        assert done.returncode == 0, done.stderr
        (line,) = announced(done)
        assert (f"{name} will be down" in line, "operator" in line, stage.evicted) == (True, True, {name})
