"""Which pods of a drain start first, where, and why the others would be down."""

import pytest
from harness.builders import objects as o
from harness.builders.running import HASH, TIER, dump, find, release

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of
from sharing_affinity.api.names import RESOURCE_API_VERSION
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.commands.drain.planning import DrainPlanner, Fate
from sharing_affinity.engine import Options
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.simulator import offline
from sharing_affinity.simulator.files.documents import Document

GPU0 = DeviceName(o.DRIVER, "n0", "gpu0")
NOT_READY = [{"type": "Ready", "status": "False"}]
CRASHING = {
    "conditions": NOT_READY,
    "containerStatuses": [{"name": "main", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}],
}


def cluster(*gpus, **options):
    return dump(*gpus, keys=[TIER], **options)


class Drain:
    """The plan for the first GPU, or for the first node. ``said`` has each pod's fate and place, by name."""

    def __init__(self, objects, *, node="", announced=None, stalled=(), **scope):
        if node:
            find(objects, "Node", node).setdefault("spec", {})["unschedulable"] = True
        cordons = [] if node else [cordon_of(GPU0, RESOURCE_API_VERSION)]
        self.simulation = offline.build(map(Document, [*objects, *cordons]), Options())
        offline.settle(self.simulation)
        state = self.simulation.engine.handle

        def is_closed(device):
            return device[1] == node if node else device == GPU0

        pods = {p.meta.uid: p for p in state.pods.values() if any(map(is_closed, state.devices_of(p)))}
        planner = DrainPlanner(self.simulation, Scope(must_leave=True, **scope), is_closed, node, stalled)
        places = dict.fromkeys(pods, announced) if announced else {}
        forecasts = planner.plan(pods.values(), places)
        self.forecasts = {pods[uid].meta.name: one for uid, one in forecasts.items()}
        self.startable = [move.pod.meta.name for move in planner.startable(forecasts)]
        self.said = {
            name: (one.fate, "/".join(one.move.destination.devices[0][1:]) if one.move else one.reason)
            for name, one in self.forecasts.items()
        }


def test_each_replacement_keeps_its_room_and_the_most_important_pod_chooses_first():
    drain = Drain(cluster("AB", "CCC", pods={"B": {"priority": 5}}))
    assert drain.said == {
        "online-b-0": (Fate.MOVES, "n0/gpu1"),
        "online-a-0": (Fate.DOWN, "no other device has room for its replacement"),
    }


def test_moves_get_the_room_before_the_replacements_of_evicted_pods():
    drain = Drain(cluster("AB", "CCC", kinds={"A": "StatefulSet"}))
    assert drain.said["online-b-0"] == (Fate.MOVES, "n0/gpu1")
    assert drain.said["online-a-0"] == (
        Fate.DOWN,
        "only a Deployment can start the new pod first; also, no other device has room for its replacement",
    )


def test_replicas_beyond_max_surge_are_announced_but_begin_later():
    drain = Drain(cluster("AAB", ""))
    assert {*drain.said.values()} == {(Fate.MOVES, "n0/gpu1")}
    assert drain.startable == ["online-a-0", "online-b-0"]


def test_spread_leaves_a_clean_device_for_the_next_tier():
    drain = Drain(cluster("aa", "BB", "", "", per_node=2, policy="Spread"), node="n0")
    assert {fate for fate, _ in drain.said.values()} == {Fate.MOVES}
    assert drain.said["offline-a-0"] == drain.said["offline-a-1"] != drain.said["online-b-0"]


def test_replacement_takes_a_worse_node_rather_than_being_down():
    assert Drain(cluster("A", "A", per_node=1), node="n0").said == {"online-a-0": (Fate.MOVES, "n1/gpu0")}


def test_pod_that_tolerates_the_cordon_of_its_node_leaves_the_node():
    pods = {"A": {"tolerations": [{"operator": "Exists"}]}}
    drain = Drain(cluster("A", "", "", per_node=2, pods=pods), node="n0")
    assert drain.said == {"online-a-0": (Fate.MOVES, "n1/gpu0")}


def test_later_plan_keeps_the_announced_device():
    announced = Destination("n0", ((o.DRIVER, "n0", "gpu2"),))
    assert Drain(cluster("A", "B", "")).said == {"online-a-0": (Fate.MOVES, "n0/gpu1")}
    assert Drain(cluster("A", "B", ""), announced=announced).said == {"online-a-0": (Fate.MOVES, "n0/gpu2")}


def test_pod_with_two_devices_gets_two_without_the_drained_one():
    objects = cluster("A", "", "")
    claim = find(objects, "ResourceClaim", "online-a-0")
    for spec in (claim["spec"], find(objects, "ResourceClaimTemplate", "gpu")["spec"]["spec"]):
        spec["devices"]["requests"][0]["exactly"]["count"] = 2
    results = claim["status"]["allocation"]["devices"]["results"]
    results.append(results[0] | {"device": "gpu1"})
    devices = Drain(objects).forecasts["online-a-0"].move.destination.devices
    assert [name for _, _, name in devices] == ["gpu1", "gpu2"]


def test_pod_leaves_a_device_whose_no_execute_taint_it_tolerates_for_a_while():
    objects, taint = cluster("A", ""), {"key": "example.com/lost", "effect": "NoExecute"}
    (published,) = (raw for raw in objects if raw["kind"] == "ResourceSlice")
    published["spec"]["devices"][0]["taints"] = [taint]
    claims = (
        find(objects, "ResourceClaim", "online-a-0"),
        find(objects, "ResourceClaimTemplate", "gpu")["spec"],
    )
    for claim in claims:
        toleration = {**taint, "operator": "Exists", "tolerationSeconds": 600}
        claim["spec"]["devices"]["requests"][0]["exactly"]["tolerations"] = [toleration]
    assert Drain(objects).said == {"online-a-0": (Fate.MOVES, "n0/gpu1")}


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"specs": {"A": {"strategy": {"type": "Recreate"}}}}, "strategy Recreate"),
        ({"kinds": {"A": "Job"}}, "loses its unsaved work"),
        ({"pods": {"A": {"volumes": [{"name": "cache", "emptyDir": {}}]}}}, "--delete-emptydir-data"),
        ({"pods": {"A": {"volumes": [{"name": "disk", "hostPath": {"path": "/data"}}]}}}, "volume disk"),
    ],
)
def test_pod_that_would_be_down_gets_the_reason(options, reason):
    ((fate, said),) = Drain(cluster("A", "", per_node=1, **options)).said.values()
    assert (fate, reason in said) == (Fate.DOWN, True), said


def test_empty_dir_moves_with_consent():
    objects = cluster("A", "", pods={"A": {"volumes": [{"name": "cache", "emptyDir": {}}]}})
    assert Drain(objects, deletes_empty_dirs=True).startable == ["online-a-0"]


def test_pod_without_a_probe_moves_and_is_named():
    objects = cluster("AB", "", pods={"A": {"containers": [{"name": "main", "image": "none"}]}})
    proofs = {name: (one.fate, one.proves_readiness) for name, one in Drain(objects).forecasts.items()}
    assert proofs == {"online-a-0": (Fate.MOVES, False), "online-b-0": (Fate.MOVES, True)}


def test_unready_pod_is_evicted_and_does_not_hold_its_sibling():
    objects = cluster("AA", "")
    find(objects, "Pod", "online-a-0")["status"]["conditions"] = NOT_READY
    assert Drain(objects).said == {"online-a-0": (Fate.UNREADY, ""), "online-a-1": (Fate.MOVES, "n0/gpu1")}


def test_pod_waits_for_an_ending_sibling_although_another_one_crashes():
    objects = cluster("A", "AA")
    for kind, name in (("Deployment", "online-a"), ("ReplicaSet", f"online-a-{HASH}")):
        find(objects, kind, name)["spec"]["replicas"] = 2
    find(objects, "Pod", "online-a-1")["metadata"]["deletionTimestamp"] = "2999-01-01T00:00:00Z"
    find(objects, "Pod", "online-a-2")["status"] |= CRASHING
    assert Drain(objects).said == {"online-a-0": (Fate.WAITS, "n0/gpu1")}


def test_pods_wait_for_an_open_move_unless_they_have_opted_out():
    objects = cluster("AAA", "")
    release(objects, "online-a-0", "n0", "gpu1")
    find(objects, "Pod", "online-a-2")["metadata"]["annotations"] = {
        "sharingaffinity.dev/do-not-move": "true"
    }
    drain = Drain(objects)
    assert [drain.said[f"online-a-{number}"][0] for number in range(3)] == [Fate.WAITS, Fate.WAITS, Fate.DOWN]
    assert ("do-not-move" in drain.said["online-a-2"][1], drain.startable) == (True, [])


@pytest.mark.parametrize("trouble", ["none", "refused pod", "crash loop"])
def test_rollout_is_waited_for_only_while_it_progresses(trouble):
    objects = cluster("A", "A")
    find(objects, "Deployment", "online-a")["spec"]["replicas"] = 1
    if trouble == "crash loop":
        find(objects, "Pod", "online-a-1")["status"] |= CRASHING
    drain = Drain(objects, stalled=[Ref("Deployment", "default", "online-a")] * (trouble == "refused pod"))
    forecast = drain.forecasts["online-a-0"]
    assert forecast.fate is (Fate.WAITS if trouble == "none" else Fate.DOWN)
    assert (forecast.reason, drain.startable) == ("its workload is rolling out or scaling", [])
