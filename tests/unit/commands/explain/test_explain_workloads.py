"""`explain` of a workload or a selector, with files."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

from sharing_affinity.commands.explain import grouped_answers
from sharing_affinity.simulator.files.kinds import VERSIONS

RUNS = {"nodeName": "n0", "status": {"phase": "Running"}}


def cluster(cli, *raws, name="objects.yaml"):
    """Two nodes, each with one device of two slots."""
    machines = [o.device_class(), *(template(subnet, o.claim("", subnet)["spec"]) for subnet in "ab")]
    for node in ("n0", "n1"):
        machines += [
            o.node(node),
            o.metadata_slice(pool=node),
            o.device_slice([o.device(slots="2")], pool=node),
        ]
    return cli.file(*machines, *raws, name=name)


def owned(raw, kind, name, **labels):
    owner = {
        "apiVersion": VERSIONS.get(kind, "example.com/v1"),
        "kind": kind,
        "name": name,
        "uid": name,
        "controller": True,
    }
    return {**raw, "metadata": {**raw["metadata"], "ownerReferences": [owner], "labels": labels}}


def pod(name, subnet="a", **spec):
    return o.pod(name, **{"resourceClaims": [{"name": "nic", "resourceClaimTemplateName": subnet}], **spec})


def names(content):
    return [[one["name"] for one in group["pods"]] for group in content["groups"]]


def sizes(content):
    return [(len(group["pods"]), group["answer"]["node"] is not None) for group in content["groups"]]


def test_pods_with_equal_answers_are_grouped_and_problems_come_first(cli):
    file = cluster(cli, workload("Deployment", "web", "a", replicas=7), workload("Job", "web-2", "absent"))
    content = cli.answer("explain", "deployment/web", "-f", file, code=1)

    assert content["workload"] == {"kind": "Deployment", "namespace": "default", "name": "web"}
    assert sizes(content) == [(3, False), (4, True)]
    first = content["groups"][0]
    assert first["answer"] == cli.answer("explain", "pod", first["pods"][0]["name"], "-f", file, code=1)
    out = cli.run("explain", "deployment/web", "-f", file)[1]
    assert out.startswith("Deployment default/web: 0 of 7 pods run, and 4 can start\n\n3 pods (default/web-")
    assert out.count("insufficient") == 1
    assert "and 1 more): Allocatable on nodes n0, n1" in out
    wide = cli.run("explain", "deployment/web", "-f", file, "-o", "wide")[1]
    assert all(name in wide for group in names(content) for name in group)


def test_replicas_form_one_group_although_their_claim_names_differ(cli, monkeypatch):
    whole, explain = [], grouped_answers.explanation

    def counting(simulation, key, brief=False, remedies=None):
        whole.extend([] if brief else [key])
        return explain(simulation, key, brief, remedies)

    monkeypatch.setattr(grouped_answers, "explanation", counting)
    classless = template("c", o.claim("", "a", requests=[o.request(device_class="absent")])["spec"])
    file = cluster(cli, classless, workload("Deployment", "web", "c", replicas=20))

    assert sizes(cli.answer("explain", "deploy/web", "-f", file, code=1)) == [(20, False)]
    assert len(whole) == 1


def test_pods_with_different_problems_form_separate_groups(cli):
    file = cluster(
        cli, *(owned(pod(f"p{n}", absent), "Other", "o", app="x") for n, absent in enumerate("uvu"))
    )
    assert names(cli.answer("explain", "-l", "app=x", "-f", file, code=1)) == [["p0", "p2"], ["p1"]]


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        ("Deployment", "deploy/web"), ("Deployment", "deployment web"), ("Deployment", "deployment.apps/web"),
        ("Deployment", "Deployment/web"), ("Deployment", "deployments.v1.apps web"),
        ("Deployment", "deploy default/web"), ("StatefulSet", "sts/web"), ("StatefulSet", "statefulsets web"),
        ("DaemonSet", "ds/web"), ("ReplicaSet", "rs web"), ("Job", "job.batch/web"),
    ],
)  # fmt: skip
def test_explain_accepts_the_kubectl_spellings_of_a_workload(cli, kind, words):
    file = cluster(cli, workload(kind, "web", "a"))
    content = cli.answer("explain", *words.split(), "-f", file)

    assert (content["workload"]["kind"], len(content["groups"])) == (kind, 1)
    assert cli.answer("explain", "-f", file, *words.split()) == content
    assert cli.answer("explain", words.split()[0], "-n", "default", *words.split()[1:], "-f", file) == content


def test_folders_and_namespaces_may_be_named_like_kinds(cli, monkeypatch):
    monkeypatch.chdir(cli.folder)
    (cli.folder / "deploy").mkdir()
    file = cluster(cli)
    cli.file(workload("Deployment", "web", "a"), name="deploy/app.yaml")

    for files in (["deploy", file], [file, "deploy"], [file, "deploy/app.yaml"]):
        assert len(cli.answer("explain", "-n", "jobs", "-f", *files, "pods")["pods"]) == 1
        assert sizes(cli.answer("explain", "-n", "jobs", "-f", *files, "deploy", "web")) == [(1, True)]


def test_explain_finds_the_pods_of_a_workload_by_their_owner_references(cli):
    done = {"status": {"phase": "Succeeded"}}
    manual = owned(workload("Job", "manual", "a"), "CronJob", "night")
    file = cluster(
        cli,
        owned(pod("old", resourceClaims=[], **RUNS), "ReplicaSet", "web-1", **{"pod-template-hash": "1"}),
        owned(pod("new", resourceClaims=[], **RUNS), "ReplicaSet", "web-2", **{"pod-template-hash": "2"}),
        owned(pod("namesake", "absent"), "ReplicaSet", "web-api-1", **{"pod-template-hash": "1"}),
        owned(pod("legacy", "absent"), "ReplicationController", "web"),
        owned(pod("scheduled"), "Job", "night-29000000"),
        owned(pod("finished", **done), "Job", "night-28000000"),
        owned(pod("started"), "Job", "manual"),
        manual,
    )
    assert names(cli.answer("explain", "deploy/web", "-f", file)) == [["new", "old"]]
    assert names(cli.answer("explain", "rs/web-1", "-f", file)) == [["old"]]
    assert names(cli.answer("explain", "rc/web", "-f", file, code=1)) == [["legacy"]]
    assert names(cli.answer("explain", "cj/night", "-f", file)) == [["scheduled", "started"]]


def cron_job(**metadata):
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "web", **metadata}, "spec": {}}


def ended(kind):
    return {
        **workload("Job", "web", "a"),
        "status": {"conditions": [{"type": kind, "status": "True", "reason": "R"}]},
    }


@pytest.mark.parametrize(
    ("raw", "code", "said"),
    [
        (workload("Deployment", "web", "a", replicas=0), 0, "it is scaled to 0"),
        (workload("Job", "web", "a", suspend=True), 0, "it is suspended"),
        (ended("Complete"), 0, "it is complete"),
        (ended("Failed"), 1, "it has failed: R"),
        (workload("DaemonSet", "web", "a", {"nodeSelector": {"a": "b"}}), 1, "it has no pods"),
        (cron_job(uid="u"), 0, "none of its Jobs is active"),
        (cron_job(), 1, "it has no pods, because the manifest of a CronJob is not simulated"),
    ],
)
def test_explain_says_why_a_workload_has_no_pods(cli, raw, code, said):
    found, out, _ = cli.run("explain", raw["kind"], "web", "-f", cluster(cli, raw))
    assert found == code
    assert out.startswith(f"{raw['kind']} default/web: {said}")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("deploy/webb", 'deployment "webb" not found in namespace "default"; did you mean "web"?'),
        ("sts/web", 'did you mean "deployment/web"?'),
        ("deploy/other/web", 'namespace "default" has one'),
    ],
)
def test_explain_suggests_a_similar_workload_for_an_unknown_name(cli, words, said):
    code, _, err = cli.run("explain", words, "-f", cluster(cli, workload("Deployment", "web", "a")))
    assert code == 2
    assert said in err


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ("app=a", "a"), ("app==b", "b"), ("app!=a", "bc"), ("app", "ab"), ("!app", "c"), ("", "abc"),
        ("app in (a, b),example.com/n>1", "b"), ("app notin (b),example.com/n<2", "a"), ("app=", ""),
    ],
)  # fmt: skip
def test_explain_selects_pods_by_label_selector(cli, selector, expected):
    labels = {"a": {"app": "a", "example.com/n": "1"}, "b": {"app": "b", "example.com/n": "2"}, "c": {}}
    file = cluster(cli, *(owned(pod(name), "Other", "o", **mine) for name, mine in labels.items()))
    content = cli.answer("explain", "pods", "-l", selector, "-f", file)

    assert "".join(name for group in names(content) for name in group) == expected
    assert content["message"] == ("" if expected else 'no pods match the selector in namespace "default"')


def test_explain_applies_a_selector_to_all_namespaces_or_to_one(cli):
    pods = (o.pod("web", namespace=name, resourceClaims=[], **RUNS) for name in ("one", "two"))
    file = cluster(cli, *pods)
    assert names(cli.answer("explain", "-l", "app=web", "-A", "-f", file)) == [["web"], ["web"]]
    assert names(cli.answer("explain", "-l", "app=web", "-n", "two", "-f", file)) == [["web"]]


@pytest.mark.parametrize(
    ("words", "kind", "pods"),
    [
        (["rollout/web"], "Rollout", ["canary", "stable"]),
        (["rollouts.argoproj.io", "web"], "Rollout", ["canary", "stable"]),
        (["cloneset/web"], "CloneSet", ["clone"]),
        (["jobset/web"], "JobSet", ["step"]),
        (["leaderworkerset/web"], "LeaderWorkerSet", ["web-0", "web-0-0"]),
    ],
)
def test_explain_finds_a_custom_workload_kind_through_the_owners_of_pods(cli, words, kind, pods):
    def made(pod_name, kind, name, *owner):
        controller = owned(workload(kind, name, "a", {"resourceClaims": []}), *owner)
        return controller, owned(pod(pod_name, resourceClaims=[], **RUNS), kind, name, app=name)

    file = cluster(
        cli,
        *made("stable", "ReplicaSet", "web-1", "Rollout", "web"),
        *made("canary", "ReplicaSet", "web-2", "Rollout", "web"),
        *made("other", "ReplicaSet", "api-1", "Rollout", "api"),
        *made("web-0", "StatefulSet", "web", "LeaderWorkerSet", "web"),
        *made("web-0-0", "StatefulSet", "web-0", "Pod", "web-0"),
        *made("step", "Job", "web-a", "JobSet", "web"),
        owned(pod("clone"), "CloneSet", "web"),
    )
    content = cli.answer("explain", *words, "-f", file)

    assert content["workload"] == {"kind": kind, "namespace": "default", "name": "web"}
    assert sorted(name for group in names(content) for name in group) == pods


def test_explain_reports_not_found_for_a_prefix_that_is_neither_namespace_nor_kind(cli):
    code, _, error = cli.run("explain", "rollout/web", "-f", cluster(cli, pod("web")))
    assert (code, 'pod "web" not found in namespace "rollout"' in error) == (2, True)
