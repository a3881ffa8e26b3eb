"""The default operator moves no pod. It tells a waiting pod why, and `rebalance` serves the pod."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from compatibility import schemas
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.history import History
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop
from harness.real_controllers.progress import fewest_replicas, is_available

pytestmark = pytest.mark.integration

CACHE = {"volumes": [{"name": "cache", "emptyDir": {}}]}
ONE_BY_ONE = {"strategy": {"rollingUpdate": {"maxSurge": 1}}}


@pytest.fixture(scope="module")
def plane():
    with (
        cluster_with_priorities("resourcequota", may_end_pods=False) as (cluster, kubeconfig),
        running(kubeconfig, "--fence-settle=0"),
    ):
        yield cluster


@pytest.fixture
def shop(plane):
    with contest(plane) as stage:
        yield Shop(stage)


def use_all_gpus(shop, replicas, pod=None, spec=None):
    """Spread `reports` over the three GPUs, and only then require the tier."""
    shop.adopt("Spread")
    shop.serve("Deployment", "reports", replicas, pod, spec)
    patch = json.dumps({"spec": {"sharingAffinity": [TIER]}})
    shop.kubectl("patch", "sad", shop.stage.driver, "--type=merge", "-p", patch)
    eventually(
        "three locks", lambda: [one["lock"] for one in capacity(shop)["locks"]] == [{"tier": "reports"}]
    )
    assert capacity(shop)["devices"]["locked"] == 3
    shop.before = set(shop.pods())


def let_wait(shop, name, replicas):
    """Create a Deployment of another tier. Returns the names of its pods once all are refused."""
    made = apps.workload("Deployment", name, "gpu", {}, replicas=replicas)
    made["spec"]["template"]["metadata"]["labels"][LABEL] = name
    shop.apply(made)
    eventually(f"the pods of {name}", lambda: len(shop.pods(name)) == replicas)
    names = sorted(pod["metadata"]["name"] for pod in shop.pods(name).values())
    for one in names:
        eventually(f"the refusal of {one}", lambda one=one: shop.stage.condition_of(one))
    return names


def ask(shop, name, *words):
    done = command(shop.cluster.kubeconfig, name, *words, "-o", "json")
    schemas.validator(name).validate(answer := json.loads(done.stdout))
    return answer


def capacity(shop):
    return ask(shop, "capacity", "--driver", shop.stage.driver)["drivers"][0]


def until_running(shop, name, replicas):
    eventually(f"{name} to run", lambda: sum(map(is_available, shop.pods(name).values())) == replicas)


def test_command_that_explain_and_capacity_name_starts_the_waiting_pods(shop):
    use_all_gpus(shop, 3, CACHE)
    waiting = let_wait(shop, "late", 8)
    told = shop.stage.condition_of(waiting[0])["message"]
    assert "Other pods would fit on fewer devices; `sharing-affinity capacity`" in told
    assert "reports" not in told

    report = capacity(shop)
    assert (len(report["rebalance"]["for"]), report["drains"], report["scaleUp"]["nodes"]) == (8, [], 0)
    advice = ask(shop, "explain", "pod", waiting[0], "-n", shop.stage.namespace)["suggestion"]["advice"]
    assert advice.startswith(f"run `{report['rebalance']['command']}`; that deletes the emptyDir data")
    assert not shop.rebalance()["moves"]

    flags = report["rebalance"]["command"].split()[2:]
    foreseen = shop.rebalance("--dry-run", *flags)
    assert shop.is_as_before()
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        done = shop.rebalance(*flags)
    assert sorted(pod["name"] for pod in done["served"]) == waiting
    assert (len(done["moves"]), done["waitingPods"]) == (2, {"before": 8, "after": 0})
    assert (done["served"], done["density"]) == (foreseen["served"], foreseen["density"])
    assert fewest_replicas(history, "reports", 3 + 8) == 3
    until_running(shop, "late", 8)
    assert not shop.rebalance(*flags)["moves"]


def test_device_is_emptied_in_several_rounds_and_no_replacement_moves_again(shop):
    use_all_gpus(shop, 6, spec=ONE_BY_ONE)
    originals = {pod["metadata"]["name"] for pod in shop.pods().values()}
    let_wait(shop, "late", 5)
    done = shop.rebalance()
    assert originals.issuperset(move["name"] for move in done["moves"])
    assert len({move["from"][0]["device"] for move in done["moves"]}) == 1
    assert (len(done["moves"]), len(done["served"]), done["waitingPods"]["after"]) == (2, 4, 1)
    until_running(shop, "late", 4)


def test_each_of_two_waiting_tiers_gets_an_emptied_device(shop):
    use_all_gpus(shop, 3)
    let_wait(shop, "first", 3)
    let_wait(shop, "second", 3)
    done = shop.rebalance()
    assert (len(done["moves"]), len(done["served"])) == (2, 6)
    until_running(shop, "first", 3)
    until_running(shop, "second", 3)


def test_run_waits_for_an_old_pod_that_ends_slowly_and_moves_no_further_pod(shop):
    use_all_gpus(shop, 3)
    let_wait(shop, "late", 1)
    shop.stage.ending = False
    with ThreadPoolExecutor() as pool:
        run = pool.submit(shop.rebalance)
        eventually("the eviction", lambda: shop.stage.evicted)
        assert not shop.rebalance("--dry-run")["moves"]
        shop.stage.ending = True
    assert (len(run.result()["moves"]), len(run.result()["served"])) == (1, 1)


def test_killed_run_is_finished_by_a_run_without_moves(shop):
    use_all_gpus(shop, 3)
    let_wait(shop, "late", 1)
    shop.interrupt()
    shop.stage.starting = True
    report = capacity(shop)
    assert report["rebalance"]["command"] == "sharing-affinity rebalance --max-moves=0"
    assert (report["drains"], report["scaleUp"]["nodes"]) == ([], 0)
    assert len(shop.rebalance("--max-moves=0")["moves"]) == 1
    until_running(shop, "late", 1)
    assert len(shop.stage.evicted) == 1


def test_run_ends_if_the_new_pod_never_becomes_ready(shop):
    use_all_gpus(shop, 3)
    let_wait(shop, "late", 1)
    shop.stage.starting = False
    done = shop.rebalance("--timeout=1s")
    assert ([one["name"] for one in done["failed"]], done["served"]) == (["reports"], [])
    assert shop.is_as_before()


def test_no_move_begins_for_a_waiting_pod_if_a_quota_would_stop_it(shop):
    use_all_gpus(shop, 3)
    (waiting,) = let_wait(shop, "late", 1)
    shop.kubectl("create", "quota", "full", "--hard=pods=4")
    eventually("the quota", lambda: "4" in shop.kubectl("get", "quota/full", "-o=jsonpath={.status.used}"))
    done = shop.rebalance()
    assert (done["moves"], done["failed"], done["served"]) == ([], [], [])
    (stay,) = ask(shop, "explain", "pod", waiting, "-n", shop.stage.namespace)["stays"]
    assert f"ResourceQuota {shop.stage.namespace}/full" in stay["reason"]
    assert shop.is_as_before()
