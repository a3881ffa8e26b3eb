"""The prediction of which pods can move does not rely on an outdated read of their workload."""

from copy import deepcopy

import pytest
from harness.builders.running import HASH, find
from harness.engine.lent_gpus import Spread

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.engine.workloads.objects import Answers


@pytest.mark.parametrize(("kind", "name"), [("ReplicaSet", f"online-a-{HASH}"), ("Deployment", "online-a")])
@pytest.mark.parametrize(("replicas", "is_read"), [(0, True), (1, False)])
def test_workload_that_was_read_without_replicas_is_read_again_for_a_new_pod(replicas, is_read, kind, name):
    world, ref = Spread("A", ""), Ref(kind, "default", name)
    objects, raw = world.engine.workload_objects, deepcopy(find(world.dump, ref.kind, ref.name))
    objects.on_demand, raw["spec"]["replicas"] = True, replicas
    objects.note(Answers({ref: raw}, {}), world.now)
    world.now += 1
    world.scale_up("online-a-0")
    assert (ref in objects.wanted) == is_read
