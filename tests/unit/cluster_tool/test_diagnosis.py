"""What a failed run says about pods that do not run."""

from typing import Any

from e2e import diagnosis


def event(reason: str, message: str, **fields: Any) -> dict[str, Any]:
    return {"type": "Warning", "involvedObject": {"uid": "1"}, "reason": reason, "message": message, **fields}


def test_a_pod_that_does_not_run_is_explained_by_its_containers_and_latest_warnings() -> None:
    waiting = {"waiting": {"reason": "ImagePullBackOff", "message": "Back-off pulling image"}}
    pod = {
        "metadata": {"namespace": "default", "name": "one", "uid": "1"},
        "spec": {"nodeName": "node-a"},
        "status": {"phase": "Pending", "containerStatuses": [{"name": "main", "state": waiting}]},
    }
    events = [
        event("Failed", "no such\nhost", lastTimestamp="2026-01-01T00:00:03Z"),
        event("FailedScheduling", "0/1 nodes", eventTime="2026-01-01T00:00:02.000000Z"),
        event("First", "long ago", lastTimestamp="2026-01-01T00:00:00Z"),
        event("Second", "a while ago", series={"lastObservedTime": "2026-01-01T00:00:01.000000Z"}),
        {**event("Other", "another pod"), "involvedObject": {"uid": "2"}},
        {**event("Scheduled", "bound"), "type": "Normal"},
    ]
    assert list(diagnosis.explained(pod, events)) == [
        "default/one on node-a: Pending",
        "  main: ImagePullBackOff: Back-off pulling image",
        "  Second: a while ago",
        "  FailedScheduling: 0/1 nodes",
        "  Failed: no such host",
    ]


def test_pods_that_run_or_have_ended_well_are_left_out() -> None:
    def status(phase: str, ready: str) -> dict[str, Any]:
        return {"status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]}}

    assert diagnosis.ready(status("Running", "True"))
    assert diagnosis.ready(status("Succeeded", "False"))
    assert not diagnosis.ready(status("Running", "False"))
    assert not diagnosis.ready({"status": {}})
