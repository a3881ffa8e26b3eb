"""`doctor` names pods of the installation that do not start, although older ones may still work."""

import pytest

from sharing_affinity.commands.doctor.pods import not_started

FAILED = {"lastState": {"terminated": {"exitCode": 2}}, "restartCount": 3}


def pod(name, state, **status):
    container = {"image": "operator:1", "state": state, "ready": False, "restartCount": 0, **status}
    return {"metadata": {"name": name, "namespace": "system"}, "status": {"containerStatuses": [container]}}


def waiting(reason):
    return {"waiting": {"reason": reason}}


def test_doctor_reports_pods_with_the_same_problem_in_one_finding():
    pods = [pod("b", waiting("ErrImagePull")), pod("a", waiting("ImagePullBackOff"))]
    pods += [
        pod("c", waiting("CrashLoopBackOff"), **FAILED),
        pod("d", {"terminated": {"exitCode": 2}}, **FAILED),
    ]
    assert [(one.verdict, one.found, one.remedy) for one in not_started(pods)] == [
        ("warning", "a, b: cannot pull image operator:1", "see `kubectl -n system describe pod a`"),
        ("warning", "c, d: the container ends again and again", "see `kubectl -n system logs c`"),
    ]


@pytest.mark.parametrize(
    "healthy",
    [
        pod("starts", waiting("ContainerCreating")),
        pod("recovered", {"running": {}}, ready=True, started=True, **FAILED),
        pod("not-ready", {"running": {}}, started=True, **FAILED),
        pod("after-a-reboot", {"running": {}}, **{**FAILED, "restartCount": 1}),
        {"metadata": {"name": "unscheduled", "namespace": "system"}},
    ],
    ids=lambda raw: raw["metadata"]["name"],
)
def test_doctor_does_not_report_starting_or_recovered_pods(healthy):
    assert list(not_started([healthy])) == []
