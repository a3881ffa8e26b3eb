"""`simulate` plays StatefulSets by the version of Kubernetes, and DaemonSets after a rollback."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.rollout_dumps import Dump

NO_EFFECT = "spec.updateStrategy.rollingUpdate.maxUnavailable: has no effect"


def update(**fields):
    return {"rollingUpdate": fields}


def stored(strategy, claim_template="a"):
    made = workload("StatefulSet", "w", claim_template, updateStrategy=strategy)
    return {**made, "metadata": o.meta("w", "default", "w"), "status": {"updateRevision": "old"}}


@pytest.mark.parametrize("policy", ["OrderedReady", "Parallel"])
@pytest.mark.parametrize(("version", "warning"), [("1.36", "stops"), ("1.37", ""), ("1.38", "")])
def test_max_unavailable_has_no_effect_on_1_36(cli, policy, version, warning):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 2)
    found = dump.apply(version=version, podManagementPolicy=policy, updateStrategy=update(maxUnavailable=2))
    assert (found, NO_EFFECT in dump.errors) == (warning, version == "1.36")


@pytest.mark.parametrize(
    ("version", "before", "warning"),
    [("1.36", update(partition=0, maxUnavailable=1), ""), ("1.37", update(partition=0), "stops")],
)
def test_the_stored_object_shows_a_gate_that_lacks_its_default(cli, version, before, warning):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 2)
    dump.objects.append(stored(before))
    found = dump.apply(version=version, updateStrategy=update(maxUnavailable=2))
    assert (found, NO_EFFECT in dump.errors) == (warning, bool(warning))


@pytest.mark.parametrize(("version", "warning"), [("1.37", ""), ("1.38", "stops")])
def test_since_1_38_a_percentage_is_of_the_pods_from_the_partition_on(cli, version, warning):
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n1/a", 2).run("n2/a", 2)
    assert dump.apply(version=version, updateStrategy=update(maxUnavailable="50%", partition=2)) == warning


@pytest.mark.parametrize(("version", "left"), [("1.36", [0]), ("1.37", [0, 1]), ("1.38", [0])])
def test_a_pending_pod_below_the_partition_stops_a_parallel_rollout_only_on_1_37(cli, version, left):
    dump = Dump(cli, "StatefulSet", "n1/a").run("")
    dump.objects[-2]["spec"]["nodeSelector"] = {"no": "where"}
    dump.run("n1/a").apply(
        version=version, podManagementPolicy="Parallel", updateStrategy=update(partition=1)
    )
    assert dump.left == left


@pytest.mark.parametrize(
    ("policy", "version", "waits"),
    [
        ("OrderedReady", "1.38", True),
        ("Parallel", "1.36", False),
        ("Parallel", "1.37", True),
        ("Parallel", "1.38", False),
    ],
)
def test_a_running_pod_that_is_not_ready_can_hold_a_rollout_back(cli, policy, version, waits):
    dump = Dump(cli, "StatefulSet", "n1/a", "n2/a").run("n1/a", ready=False).run("n2/a")
    dump.apply(version=version, podManagementPolicy=policy, updateStrategy=update(partition=1))
    assert ("the rollout stops until pod w-0 is ready" in dump.errors, 1 in dump.left) == (waits, waits)


@pytest.mark.parametrize(("version", "left"), [("1.36", [0, 1]), ("1.37", [1, 2])])
def test_since_1_37_an_old_pod_that_is_not_ready_goes_first(cli, version, left):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", ready=False).run("n1/a", 2)
    assert (dump.apply(version=version, podManagementPolicy="Parallel"), dump.left) == ("stops", left)


@pytest.mark.parametrize(
    ("policy", "made"), [("OrderedReady", {"w-1": False}), ("Parallel", {"w-1": False, "w-2": False})]
)
def test_an_ordered_batch_returns_one_by_one_from_its_lowest_ordinal(cli, policy, made):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 3)
    assert dump.apply(podManagementPolicy=policy, updateStrategy=update(maxUnavailable=2)) == "stops"
    assert (dump.made, dump.left) == (made, [0])


@pytest.mark.parametrize("version", ["1.36", "1.37"])
def test_recreate_is_refused_before_1_38(cli, version):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 2)
    dump.apply(version=version, updateStrategy={"type": "Recreate"})
    assert (dump.made, dump.left, "before 1.38 refuses Recreate" in dump.errors) == ({}, [0, 1], True)


def test_recreate_works_on_a_server_that_has_stored_it(cli):
    dump = Dump(cli, "StatefulSet", "n1/a").run("n1/a", 2)
    dump.objects.append(stored({"type": "Recreate"}))
    assert (dump.apply(updateStrategy={"type": "Recreate"}), dump.left, dump.errors) == ("", [], "")


def rolled_back(cli, updated, *revisions):
    """A DaemonSet in generation 3, with subnet A. Pods are given as hash and generation."""
    dump = Dump(cli, "DaemonSet", *(f"n{n}/a" for n in range(len(revisions))), slots=2)
    for number, (revision, generation) in enumerate(revisions):
        dump.run(f"n{number}/a", revision=revision)
        dump.objects[-2]["metadata"]["labels"]["pod-template-generation"] = str(generation)
    metadata = o.meta("w", "default", "w", annotations={"deprecated.daemonset.template.generation": "3"})
    status = {"updatedNumberScheduled": updated}
    dump.objects.append({**workload("DaemonSet", "w", "a"), "metadata": metadata, "status": status})
    return dump


@pytest.mark.parametrize(
    ("updated", "revisions", "left"),
    [
        (2, [("old", 1), ("old", 3)], [0, 1]),
        (2, [("old", 1), ("old", 1)], [0, 1]),
        (1, [("new", 2), ("old", 1)], [1]),
        (2, [("other", 2), ("old", 1), ("old", 1)], [1, 2]),
        (1, [("old", 1), ("other", 3)], [1]),
        (0, [("old", 1), ("old", 1)], []),
    ],
)
def test_after_a_rollback_a_daemon_set_keeps_the_pods_with_its_hash(cli, updated, revisions, left):
    dump = rolled_back(cli, updated, *revisions)
    assert (dump.apply("a"), dump.left) == ("", left)


def test_a_changed_daemon_set_of_a_dump_is_told_a_remedy(cli):
    dump = rolled_back(cli, 1, ("old", 3))
    manifest = workload("DaemonSet", "w", "b", updateStrategy=update(maxSurge=1, maxUnavailable=0))
    assert "set maxSurge to 0" in cli.run("simulate", "-o", "json", "-f", dump.file(manifest))[1]
