"""``explain`` computes an answer only if no unseen object could change it."""

import pytest
from harness.builders import objects as o
from harness.engine.preempting import Preempting

from sharing_affinity.api.names import RECORD_ANNOTATION
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED
from sharing_affinity.cli._cluster import _live
from sharing_affinity.cli._printing import explanations
from sharing_affinity.commands.cluster import partial_view
from sharing_affinity.commands.explain.explanation import explanation
from sharing_affinity.engine import Options
from sharing_affinity.simulator import offline

TOLD = {"type": CLAIMS_ALLOCATED, "status": "False", "reason": "FailedAffinityAllocation", "message": "told"}
VOLUME = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


def explain(unseen, claim, **spec):
    pod = {**o.pod("p", **spec), "status": {"phase": "Pending", "conditions": [TOLD]}}
    objects = [o.device_class(), *o.equipped("node-a"), claim, pod]
    simulation = _live.of_objects(objects, Options(fence_settle=0.0), offline.EPOCH)
    simulation.unseen = frozenset([unseen])
    return explanation(simulation, ("default", "p"))


@pytest.mark.parametrize("unseen", [*sorted(partial_view.FOR_DEVICES), "Node", "Lease"])
def test_explain_repeats_the_pod_condition_when_the_caller_cannot_list_a_needed_kind(unseen):
    answer = explain(unseen, o.claim("p", "A"))
    assert (answer["node"], answer["message"], answer["devices"]) == (None, "told", [])


def test_unreadable_volumes_affect_only_the_answer_for_a_pod_with_volumes():
    assert explain("PersistentVolumeClaim", o.claim("p", "A"))["reason"] == "Allocatable"
    assert explain("PersistentVolumeClaim", o.claim("p", "A"), **VOLUME)["message"] == "told"


def test_explain_computes_only_device_refusals_when_nodes_are_unreadable():
    assert [node["cause"] for node in explain("Node", o.claim("p"))["nodes"]] == ["NO_KEYS"]
    assert explain("Node", o.claim("p", "A"), nodeSelector={"zone": "a"})["message"] == "told"


def test_explain_ignores_the_pod_condition_once_the_claim_is_allocated():
    answer = explain("ResourceClaim", o.allocated(o.claim("p", "A"), "eth1"))
    assert (answer["node"], answer["finding"]["cause"]) == (None, "ALLOCATED")


def test_tenant_sees_an_unknown_setting_if_the_claim_has_recorded_no_keys(capsys):
    world = Preempting("off", o.node(), o.affinity_driver([]), o.device_slice())
    world.start("p", "A")
    assert RECORD_ANNOTATION in str(world.objects)
    simulation = _live.of_objects(list(world.objects.values()), Options(fence_settle=0.0), offline.EPOCH)
    assert explanation(simulation, ("default", "p"))["devices"][0]["setting"] == {}

    simulation.unseen = frozenset(["ResourceClaim"])
    answer = explanation(simulation, ("default", "p"))
    assert answer["devices"][0]["setting"] is None
    explanations.show(answer, wide=False)
    assert "unknown: the claim records no setting" in capsys.readouterr().out
