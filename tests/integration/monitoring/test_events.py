"""The API server accepts the operator's Events, whatever their objects and notes are."""

import datetime
import time
import uuid

import pytest
from harness.control_plane.background import in_background

from e2e.cluster import PATIENCE, Cluster
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.events import About
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting.events import Recorder


@pytest.mark.parametrize(
    ("name", "note", "identity"),
    [
        pytest.param("a" * 199 + "-b", "waits", "me", id="name cut at a dash"),
        pytest.param("a" * 199 + ".b", "waits", "me", id="name cut at a dot"),
        pytest.param("pod", "網" * 900, "me", id="note of many bytes"),
        pytest.param("pod", "waits", "ü" * 100, id="identity of many bytes"),
    ],
)
async def test_api_server_accepts_events_with_long_names_and_multibyte_text(
    control_plane: Cluster, namespace: str, name: str, note: str, identity: str
) -> None:
    async with Client(Login(str(control_plane.kubeconfig))) as client:
        recorder = Recorder(
            client,
            pacer=Pacer(1000, 1000),
            identity=identity,
            namespace=namespace,
            clock=time.monotonic,
            wall=lambda: datetime.datetime.now(datetime.UTC),
            new_id=lambda: str(uuid.uuid4()),
        )
        recorder.emit(About("Pod", namespace, name, "uid"), "Waiting", note)
        async with in_background(recorder.run()):
            await recorder.flush(PATIENCE)

    (event,) = control_plane.request("GET", f"/apis/events.k8s.io/v1/namespaces/{namespace}/events")["items"]
    assert event["regarding"]["name"] == name
    assert event["note"].startswith(note[:300])
