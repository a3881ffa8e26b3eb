"""PodGroups are read in the version that the API server has."""

import os

import pytest

from e2e import local
from e2e.options import Options
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import POD_GROUPS
from sharing_affinity.kubeconfig.login import Login

pytestmark = [pytest.mark.integration, pytest.mark.long]


@pytest.mark.parametrize(
    ("kubernetes", "version"), [("1.36", "v1alpha2"), ("1.37", "v1beta1"), ("1.38", "v1beta1")]
)
async def test_pod_groups(kubernetes, version):
    api = f"scheduling.k8s.io/{version}"
    switches = {"feature_gates": "GenericWorkload=true", "runtime_config": f"{api}=true"}
    cluster = local.up(Options(f"pytest-pg-{os.getpid()}", kubernetes, nodes=0, **switches))
    try:
        spec = {"schedulingPolicy": {"gang": {"minCount": 2}}}
        cluster.apply({"apiVersion": api, "kind": "PodGroup", "metadata": {"name": "gang"}, "spec": spec})
        async with Client(Login(str(cluster.kubeconfig), None)) as client:
            (group,) = await snapshot.read(client, [POD_GROUPS])
    finally:
        cluster.down()
    assert (group["apiVersion"], group["metadata"]["name"]) == (api, "gang")
