"""When `doctor --wait` checks again, and when it ends."""

from unittest.mock import AsyncMock

import pytest

from sharing_affinity.checks.findings import WARNING, WRONG, CheckResult
from sharing_affinity.commands.doctor import cluster
from sharing_affinity.kube.errors import ApiError, NoAnswerError

STARTING = [CheckResult("leader", WRONG, "no operator leads")]
STARTED = [CheckResult("webhook", WARNING, "not installed")]


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch):
    monkeypatch.setattr(cluster, "PAUSE", 0)


async def test_doctor_wait_retries_through_startup_errors_and_prints_each_once(capsys):
    rounds = [NoAnswerError("refused"), ApiError(404, "", "absent"), STARTING, STARTING, STARTED]
    assert await cluster.until_healthy(AsyncMock(side_effect=rounds), 3600) == STARTED
    assert capsys.readouterr().err.splitlines()[1:] == [
        "waiting for the API server: 404: absent",
        "waiting for leader",
    ]


async def test_doctor_wait_returns_the_last_findings_on_timeout():
    assert await cluster.until_healthy(AsyncMock(return_value=STARTING), 0.01) == STARTING


@pytest.mark.parametrize(("status", "seconds"), [(401, 3600), (403, 3600), (503, 0)])
async def test_doctor_wait_raises_on_auth_errors_and_on_errors_after_the_timeout(status, seconds):
    with pytest.raises(ApiError):
        await cluster.until_healthy(AsyncMock(side_effect=[ApiError(status, "", ""), STARTED]), seconds)
