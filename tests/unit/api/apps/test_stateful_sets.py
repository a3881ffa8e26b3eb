"""The limit that the controller of StatefulSets applies, by version of Kubernetes."""

import pytest

from sharing_affinity.api.apps.controllers import parse_controller
from sharing_affinity.api.kubernetes_version import KubernetesVersion


def stored(strategy, **spec):
    template = {"spec": {"containers": [{"name": "main", "image": "db"}]}}
    spec = {"replicas": 4, "updateStrategy": strategy, "template": template, **spec}
    metadata = {"namespace": "default", "name": "db"}
    return parse_controller({"kind": "StatefulSet", "metadata": metadata, "spec": spec})


@pytest.mark.parametrize(
    ("update", "limits"),
    [
        ({"maxUnavailable": 3}, (3, 3, 3)),
        ({"maxUnavailable": "10%"}, (1, 1, 1)),
        ({"maxUnavailable": "50%", "partition": 2}, (2, 2, 1)),
        ({"partition": 0}, (None, None, None)),
        (None, (None, 1, 1)),
    ],
)
def test_the_limit_on_1_36_and_1_37_and_1_38(update, limits):
    strategy = {"type": "RollingUpdate"} | ({"rollingUpdate": update} if update else {})
    view = stored(strategy, ordinals={"start": 5})
    assert tuple(view.max_unavailable(KubernetesVersion(1, minor)) for minor in (36, 37, 38)) == limits


def test_the_partition_counts_from_the_first_ordinal():
    view = stored({"rollingUpdate": {"partition": 2}}, ordinals={"start": 5}, podManagementPolicy="Parallel")
    assert (view.partition, view.parallel, view.rolls) == (7, True, True)


@pytest.mark.parametrize("strategy", ["OnDelete", "Recreate"])
def test_only_a_rolling_update_rolls(strategy):
    assert not stored({"type": strategy}).rolls
