"""With `consolidate`, one node whose holders have room elsewhere gets a block pod for its keep pod."""

from itertools import count, islice
from random import Random

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of, template
from harness.engine import memory
from harness.engine.node_groups import POOL, ZONE, Scaling, finish, node_group

from sharing_affinity.api.sharing.placeholders import NAMESPACE
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.node_groups.fleet import fleet_of

GROUP = {"autoscaler": "ClusterAutoscaler", "consolidate": True}
REMOVAL = [{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]
LABELS = POOL | {ZONE: "a"}


class Shrinking(Scaling):
    """The nodes n0, n1, ... of an adopted driver. Each has a replica of the listed apps, if it fits.

    The first letter of an app is its subnet. ``specs`` has its slots and further fields of its pods.
    """

    def __init__(self, *nodes, devices=2, driver=None, **specs):
        super().__init__(node_group(**GROUP), o.affinity_driver([o.SUBNET], **driver or {}))
        self.specs, self.apps = specs, {}
        for number, apps in enumerate(nodes):
            nics = [o.device(f"eth{index}", "4") | {"taints": [o.FENCE]} for index in range(devices)]
            self.show(o.node(name := f"n{number}", LABELS), o.device_slice(nics, pool=name))
            self.wait(10)
            for app in apps:
                if not self.devices(pod := self.replica(app)):
                    self.end(pod)
            self.show(o.node(name, LABELS, taints=REMOVAL))
        self.show(*(o.node(f"n{number}", LABELS) for number in range(len(nodes))))

    def replica(self, app):
        name, spec = f"{app}-{next(self._serial)}", dict(self.specs.get(app, {}))
        request, self.apps[name] = o.request(slots=spec.pop("slots", "1")), app
        pod = o.pod(name, status={}, **{"terminationGracePeriodSeconds": 0, **o.cpu("100m"), **spec})
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
        pod["metadata"] |= {"ownerReferences": [owner], "labels": {"app": app}}
        owners = [{"apiVersion": "v1", "kind": "Pod", "uid": pod["metadata"]["uid"], "controller": True}]
        claim = o.claim(name, app[0], requests=[request], ownerReferences=owners)
        self.show(*makers_of(pod, claim), claim, pod)
        self.run()
        return name

    def spare(self):
        before = memory.fingerprint(self.engine)
        self.plan()
        assert memory.fingerprint(self.engine) == before
        self.steer()
        assert len(self.blocked()) <= 1
        assert not self.blocked() & self.kept()
        return min(self.blocked(), default=None)

    def drain(self, node, shuffle=list.sort):
        """Do what the autoscaler and the controllers would. Returns the replacements without a device."""
        self.show(o.node(node, LABELS, taints=REMOVAL))
        assert self.spare() is None
        pods = (raw for key, raw in self.objects.items() if key[:2] == ("Pod", "default"))
        shuffle(old := [raw["metadata"]["name"] for raw in pods if raw["spec"].get("nodeName") == node])
        new = [self.replica(self.apps[name]) for name in old]
        for name in old:
            self.end(name)
        self.remove(node)
        self.wait(10)
        return [name for name in new if not self.devices(name)]


@pytest.mark.parametrize(
    ("nodes", "spare"),
    [
        (["aa", "a", "aaa"], "n1"),
        (["ab", "c"], None),
        (["aa", "b"], "n1"),
        (["ab", "ab"], "n0"),
        (["aaaab", "ac"], None),
        (["aaaa", "bbbb"], "n0"),
        (["aaaaa", "aaaa"], None),
        (["a", ""], None),
    ],
)
def test_least_used_node_is_offered_for_removal_if_its_holders_fit_on_other_used_nodes(nodes, spare):
    assert Shrinking(*nodes).spare() == spare


def test_a_node_stays_if_one_of_its_pods_could_take_the_device_that_another_needs():
    world = Shrinking("ab", ["a-job"], **{"a-job": {"restartPolicy": "Never"}})
    assert world.spare() is None
    world = Shrinking("ab", ["a-job"], devices=3, **{"a-job": {"restartPolicy": "Never"}})
    assert world.spare() == "n0"


@pytest.mark.parametrize(("cpu", "spare"), [("2", "n0"), ("2100m", None)])
def test_node_is_offered_for_removal_only_if_other_nodes_have_cpu_for_all_its_pods(cpu, spare):
    assert Shrinking("ab", "ab", a=o.cpu(cpu), b=o.cpu(cpu)).spare() == spare


def test_node_offered_for_removal_is_kept_again_without_a_gap_when_the_room_is_taken():
    world = Shrinking("a", "bb")
    world.show(node_group(generation=2, autoscaler="ClusterAutoscaler"))
    assert world.spare() is None
    world.show(node_group(generation=3, **GROUP))
    world.writes.clear()
    assert world.spare() == "n0"
    world.want("c", "d")
    assert world.spare() is None
    assert [f"{verb} {name}" for verb, name in world.writes] == [
        "create nics-block-n0",
        "delete nics-keep-n0",
        "create nics-keep-n0",
        "delete nics-block-n0",
    ]


def test_next_node_is_offered_for_removal_when_the_autoscaler_does_not_remove_the_first():
    world = Shrinking("a", "aa", "aaa")
    for node in "n0", "n1", "n2", "n0":
        assert world.spare() == node
        world.now += durations.SPARE_NODE_TURN - 1
        assert world.spare() == node
        world.now += 1


def turns(world, count, between=lambda: None):
    """Return the node that is offered for removal in each of ``count`` turns. The autoscaler removes none."""
    found = []
    for _ in range(count):
        found.append(world.spare())
        world.now += durations.SPARE_NODE_TURN
        between()
    return found


def test_all_nodes_are_offered_for_removal_in_turn_while_the_autoscaler_removes_none():
    least_used = sorted(f"n{number}" for number in range(12))
    assert turns(Shrinking(*"a" * 12, "aa"), 26) == [*least_used, "n12"] * 2


def test_new_leader_offers_the_node_after_the_one_in_the_status_for_removal():
    world = Shrinking("aaa", "a", "aa")
    assert turns(world, 6, lambda: (world.fail_over(), world.run())) == ["n1", "n2", "n0"] * 2


def test_next_node_is_offered_for_removal_after_an_interrupted_offer():
    world = Shrinking("a", "aa", "aaa")
    for node in "n0", "n1", "n2", "n0":
        assert world.spare() == node
        world.show(o.node("n2", LABELS, taints=REMOVAL))
        assert world.spare() is None
        world.show(o.node("n2", LABELS))


def test_order_of_removal_offers_spans_two_groups_and_survives_a_break_in_consolidation():
    world, other = Shrinking(*"a" * 8, "aa", "aa"), {"pool": "other"}
    world.show(o.node("n8", other), o.node("n9", other))

    def plans(count):
        found = []
        for _ in range(count):
            found.append(world.plan().spare)
            world.now += durations.SPARE_NODE_TURN
        return found

    world.show(node_group("other", nodeSelector=other, **GROUP))
    assert plans(9) == [f"n{number}" for number in range(9)]
    world.show(node_group(generation=2, autoscaler="ClusterAutoscaler"))
    assert plans(1) == ["n9"]
    world.show(node_group(generation=3, **GROUP))
    assert plans(10) == [f"n{number}" for number in range(10)]


def test_group_status_names_a_node_only_while_it_is_released_to_the_autoscaler():
    world = Shrinking("a", "bb")
    assert (
        world.spare(),
        fleet_of(world.engine.node_groups, "nics", NAMESPACE, 0.0).group.released_node,
    ) == ("n0", "n0")
    world.want("c", "d")
    assert (
        world.spare(),
        fleet_of(world.engine.node_groups, "nics", NAMESPACE, 0.0).group.released_node,
    ) == (None, "")


def test_second_plan_finds_a_removable_node_behind_many_nodes_that_must_stay():
    world = Shrinking(*"j" * 12, "aa", j={"restartPolicy": "Never"})
    assert [world.plan().spare for _ in range(2)] == ["", "n12"]


def test_new_leader_protects_the_released_node_again_until_it_has_a_plan():
    world = Shrinking("a", "aa")
    assert world.spare() == "n0"
    world.fail_over()
    assert world.steering.review(
        fleet_of(world.engine.node_groups, "nics", NAMESPACE, 0.0), None, world.now
    ).keep == ["n0"]
    world.run()
    assert world.spare() == "n1"


def test_no_node_is_offered_for_removal_while_the_group_scales_up():
    world = Shrinking("ab", "ab")
    world.want("c")
    assert world.spare() is None


def test_a_node_stays_if_the_replacement_would_get_another_setting():
    world = Shrinking("ab", "ab")
    assert world.spare()
    world.gone("ResourceClaimTemplate", "a", "default")
    world.show(template("a", o.claim("a", "c")["spec"]) | {"metadata": o.meta("a", "default")})
    assert world.spare() is None


@pytest.mark.parametrize("gone", ["n0", "n1", "a-0", "group"])
def test_scale_up_plan_changes_no_state_when_objects_are_deleted_between_its_steps(gone):
    for done in count():
        world = Shrinking("ab", "ab")
        steps = world.engine.node_planner.plan(world.now, namespace=NAMESPACE)
        if len(list(islice(steps, done))) < done:
            break
        if gone == "group":
            world.gone("SharingAffinityNodeGroup", "nics")
        else:
            (world.end if gone in world.apps else world.remove)(gone)
        before = memory.fingerprint(world.engine)
        finish(steps)
        assert memory.fingerprint(world.engine) == before


TERM = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "other"}}}


@pytest.mark.parametrize(
    "options",
    [
        {"a": {"topologySpreadConstraints": [TERM | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]}},
        {"a": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}}},
        {"driver": {"lockLimits": {"default": 2}}},
    ],
)
def test_a_pod_whose_place_depends_on_other_nodes_keeps_its_node(options):
    world = Shrinking("a", "a", **options)
    assert (world.spare(), world.kept()) == (None, {"n0", "n1"})


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
@pytest.mark.parametrize("seeds", [15, pytest.param(200, marks=pytest.mark.long)])
def test_all_pods_of_a_removed_node_get_a_device_in_any_order_of_replacement(policy, seeds):
    removed = 0
    for seed in range(seeds):
        random = Random(seed)
        apps = random.sample(["a1", "a2", "a3", "b1", "b2", "c", "d"], random.randint(1, 6))
        specs = {app: {"slots": random.choice("11234"), **o.cpu(random.choice("01123"))} for app in apps}
        nodes = [random.choices(apps, k=random.randint(1, 4)) for _ in range(random.randint(2, 5))]
        world = Shrinking(*nodes, devices=random.randint(1, 4), driver={"allocationPolicy": policy}, **specs)
        while node := world.spare():
            assert world.drain(node, random.shuffle) == [], f"seed {seed}"
            removed += 1
    assert removed > seeds / 2


@pytest.mark.parametrize(("allowed", "spare"), [(0, "n1"), (1, "n0")])
def test_node_is_not_offered_for_removal_while_a_disruption_budget_forbids_eviction(allowed, spare):
    world = Shrinking("a", "bb")
    budget = {"kind": "PodDisruptionBudget", "metadata": {"namespace": "default", "name": "a", "uid": "a"}}
    budget |= {"spec": {"selector": {"matchLabels": {"app": "a"}}}, "status": {"disruptionsAllowed": allowed}}
    world.show(budget)
    assert world.spare() == spare
