"""When the kubelet has to restart the operator."""

from dataclasses import replace
from random import Random

import pytest

from sharing_affinity.kube.kinds import TAINT_RULES
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.runtime.replica import Replica
from sharing_affinity.runtime.settings import Settings


@pytest.mark.parametrize("version", ["v1", "v1beta2"])
async def test_replica_is_unhealthy_when_the_server_stops_serving_a_watched_beta_api(version: str) -> None:
    """Otherwise the operator would take all DeviceTaintRules for deleted, and use none of their devices."""
    replica = Replica(Settings())
    kind = replace(TAINT_RULES, group_version=f"resource.k8s.io/{version}")
    rules = Reflector(replica.client, kind, replica.controller.deliver, random=Random())
    replica.feeds.append(rules)
    assert replica.unhealthy() == []

    rules.status.served = False
    gone = "DeviceTaintRule: the API server no longer has resource.k8s.io/v1beta2"
    assert replica.unhealthy() == ([] if version == "v1" else [gone])
