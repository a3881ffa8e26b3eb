"""Commands say that an unbound pod will lose its allocation to a pod of higher priority."""

import pytest
from harness.builders import objects as o

from sharing_affinity.api.stored.marks import guard_for

TAKES = "takes 1 allocation(s) on node node-a from unbound pods of lower priority"
FLAGS = pytest.mark.parametrize("flag", ["--lock-preemption=off", "--lock-preemption=evict", "--repack=true"])


@pytest.fixture
def dump(cli):
    low, claim = o.pod("low"), o.allocated(o.claim("low", "A"))
    claim["status"]["reservedFor"] = [guard_for(low["metadata"])]
    urgent = o.claim("urgent", "W"), o.pod("urgent", priority=100)
    return cli.file(o.device_class(), *o.equipped("node-a", "eth1"), low, claim, *urgent)


@FLAGS
def test_explain_says_that_an_urgent_pod_takes_the_device_of_an_unbound_pod(cli, dump, flag):
    answer = cli.answer("explain", "pod", "urgent", "-f", dump, flag, code=1)
    assert TAKES in answer["outlook"]["reason"]
    assert not {"plan", "suggestion"} & answer.keys()


@FLAGS
def test_simulate_says_that_an_urgent_pod_takes_the_device_of_an_unbound_pod(cli, dump, flag):
    (urgent,) = (pod for pod in cli.answer("simulate", "-f", dump, flag)["pods"] if pod["name"] == "urgent")
    assert TAKES in urgent["message"]
    assert "plan" not in urgent
