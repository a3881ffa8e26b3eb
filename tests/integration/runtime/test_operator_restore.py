"""etcd is restored from a backup while the operator runs: nothing may be allocated by what it remembers.

Each test has a control plane of its own, since other tests could not go on after a restore.
https://github.com/kubernetes/kubernetes/issues/107457 describes how clients miss everything.
"""

import signal
from pathlib import Path

import pytest
from harness.control_plane.backups import BUMPED, Etcd
from harness.control_plane.operator import QUICK_LEASE, Process, Site, eventually, install, running

from e2e import local
from e2e.cluster import Cluster
from e2e.product import LEASE

pytestmark = [pytest.mark.integration, pytest.mark.faults]

FAST = (*QUICK_LEASE, "--fence-settle", "0", "--cool-down", "1", "--exclusion", "1")
ALONE = ("--no-leader-elect",)
NAMESPACE = "t-restored"


@pytest.fixture
def site(own_control_plane: Cluster) -> Site:
    """One device, in use for subnet a. The namespace goes with the control plane."""
    own_control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    local.wait_usable(own_control_plane, NAMESPACE)
    made = Site(own_control_plane, NAMESPACE)
    made.publish(made.node("n1"), ["eth1"])
    made.run("before", "a")
    return made


def free(site: Site) -> bool:
    """Whether the operator shows the device as free."""
    row = site.table()[f"n1-{site.tag}/eth1"]
    return row["state"] == "Clean" and not row.get("holders")


def save_and_free_the_device(etcd: Etcd, backup: Path, site: Site, leader: Process) -> None:
    # Until a pod is bound, kube-scheduler may take its claim back for another one.
    eventually("the first pod", lambda: site.node_of("before"), process=leader)
    # The view from before the allocation shows a free device, too.
    eventually("the device to be in use", lambda: not free(site), process=leader)
    etcd.save(backup)
    site.delete_pod("before")
    site.delete_claim("before")
    eventually("the device to be free", lambda: free(site), process=leader)


def kill_components(cluster: Cluster) -> None:
    """With what they remember of the time after the backup, they would free what is in use."""
    for component in ("controller-manager", "scheduler", "apiserver"):
        cluster.kill(component)


def misses_the_server(process: Process) -> bool:
    """Whether the watch of claims has failed to connect."""
    return any('"kind": "ResourceClaim"' in line and "cannot connect" in line for line in process.lines)


def ended(*processes: Process) -> None:
    """Each has ended by itself, and said why."""
    for process in processes:
        assert process.process.wait(60) == 1
        assert process.said("the API server went back to an earlier state")


@pytest.mark.parametrize(
    ("options", "flags"),
    [
        pytest.param((), BUMPED, id="elected-bumped"),
        pytest.param((), (), id="elected-plain", marks=pytest.mark.long),
        pytest.param(ALONE, BUMPED, id="alone-bumped", marks=pytest.mark.long),
        pytest.param(ALONE, (), id="alone-plain"),
    ],
)
def test_operator_exits_and_allocates_nothing_from_stale_memory_after_an_etcd_restore(
    own_control_plane: Cluster, site: Site, tmp_path: Path, flags: tuple[str, ...], options: tuple[str, ...]
) -> None:
    kubeconfig, etcd = install(own_control_plane), Etcd(own_control_plane)
    with running(kubeconfig, *FAST, *options) as leader:
        save_and_free_the_device(etcd, tmp_path / "backup.db", site, leader)
        kill_components(own_control_plane)
        # The next two steps can take less time than the operator waits before it connects again.
        eventually("the outage", lambda: misses_the_server(leader), process=leader)
        etcd.restore(tmp_path / "backup.db", *flags)
        own_control_plane.start("apiserver")
        site.run("after", "b")
        ended(leader)
        assert site.allocation("after") is None

    for component in ("controller-manager", "scheduler"):
        own_control_plane.start(component)
    with running(kubeconfig, *FAST, *options) as successor:
        eventually("the reason", lambda: site.condition_of("after"), process=successor)
        assert site.allocation("before")
        assert site.allocation("after") is None


@pytest.mark.parametrize(
    ("options", "flags"), [((), ()), (ALONE, BUMPED)], ids=["elected-plain", "alone-bumped"]
)
def test_operator_detects_an_etcd_restore_that_happened_while_it_was_paused(
    own_control_plane: Cluster, site: Site, tmp_path: Path, flags: tuple[str, ...], options: tuple[str, ...]
) -> None:
    kubeconfig, etcd = install(own_control_plane), Etcd(own_control_plane)
    with running(kubeconfig, *FAST, *options) as leader:
        save_and_free_the_device(etcd, tmp_path / "backup.db", site, leader)
        leader.process.send_signal(signal.SIGSTOP)
        try:
            kill_components(own_control_plane)
            etcd.restore(tmp_path / "backup.db", *flags)
            own_control_plane.start("apiserver")
        finally:
            leader.process.send_signal(signal.SIGCONT)
        ended(leader)


def test_leader_and_standby_exit_when_etcd_is_restored_behind_a_running_api_server(
    own_control_plane: Cluster, site: Site, tmp_path: Path
) -> None:
    """Its watches go on, and say nothing."""
    kubeconfig, etcd = install(own_control_plane), Etcd(own_control_plane)
    with running(kubeconfig, *FAST) as leader, running(kubeconfig, *FAST, wait=False) as standby:
        eventually("the standby", lambda: standby.get("/readyz")[0] == 200, process=standby)
        etcd.save(tmp_path / "backup.db")
        renewals = set()

        def renewed_often() -> bool:
            renewals.add(own_control_plane.request("GET", LEASE)["spec"]["renewTime"])
            return len(renewals) > 8

        eventually("renewals after the backup", renewed_often)
        etcd.restore(tmp_path / "backup.db")
        ended(leader, standby)
