"""Evicts the pods of a drain, and retries when a PodDisruptionBudget refuses. Never deletes a pod."""

import math
import sys
import time
from contextlib import suppress
from typing import Final

from sharing_affinity.api import BadObject, parse_pod
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.commands.drain.cordons import SERVER_DRY_RUN
from sharing_affinity.commands.drain.holders import User
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.evictions import eviction
from sharing_affinity.runtime.moves.owner import Owner

RETRY: Final = 5.0
"""Seconds between two attempts to evict a pod, as in kubectl."""


class Evictor:
    """Evicts pods, and remembers the refused evictions for a retry.

    ``client`` must not retry requests by itself, or one PodDisruptionBudget would delay all other pods.
    ``subject`` names what is drained.
    """

    def __init__(self, client: Client, subject: str, grace_period: int) -> None:
        self._client, self._subject, self._grace_period = client, subject, grace_period
        self._next_attempt: dict[str, float] = {}
        self.refused: dict[str, str] = {}
        """By pod UID, the reason why the last eviction was refused. These evictions are retried."""
        self.failed: dict[str, str] = {}
        """By pod UID, the reason why the pod cannot be evicted. These evictions are not retried."""

    async def evict(self, user: User, *, dry_run: bool = False) -> None:
        """Try to evict the pod, unless an earlier attempt was final or the next retry is not due yet.

        A pod that was not ready is evicted only if it has not changed, because it may be serving by now.
        """
        if time.monotonic() < self._next_attempt.get(user.uid, -math.inf):
            return
        if user.uid not in self._next_attempt:
            suffix = " (server dry run)" if dry_run else ""
            print(f"evicting {user}{suffix}", flush=True)
        self._next_attempt[user.uid] = math.inf
        before = self.refused.pop(user.uid, "")
        path, body = eviction(user.namespace, user.name, user.uid)
        if not user.ready and user.resource_version:
            body["deleteOptions"]["preconditions"]["resourceVersion"] = user.resource_version
        if self._grace_period >= 0:
            body["deleteOptions"]["gracePeriodSeconds"] = self._grace_period
        try:
            await self._client.request("POST", path, body=body, params=SERVER_DRY_RUN if dry_run else None)
        except (ApiError, NoAnswerError) as error:
            problem = f"cannot evict {user}: {_reason(error)}"
            if not _may_pass(error):
                self.failed[user.uid] = problem
                return
            self._next_attempt[user.uid] = time.monotonic() + RETRY
            if isinstance(error, ApiError) and error.status in (404, 409):
                return  # the pod is gone, was replaced, or has just changed
            self.refused[user.uid] = problem
            if problem != before and not dry_run:
                print(f"{problem}; retrying every {RETRY:.0f}s", file=sys.stderr)
        else:
            if not dry_run:
                await self._record(user)

    async def _record(self, user: User) -> None:
        """Write an Event on the pod's workload, because `kubectl describe` cannot show a deleted pod."""
        note = f"drain evicted pod {user.name}, because {self._subject} is drained"
        with suppress(ApiError, NoAnswerError, BadObject):  # a drain must not depend on its Events
            if (pod := parse_pod(user.raw)).controller:
                await Owner.of(self._client, pod).record_event(NoticeReason.EVICTED, note, command="drain")


def _has_two_budgets(error: Exception) -> bool:
    """Check whether an eviction failed because the pod has more than one PodDisruptionBudget.

    The API server answers with a plain 500, so only the message shows this.
    """
    return "more than one PodDisruptionBudget" in str(error)


def _may_pass(error: ApiError | NoAnswerError) -> bool:
    if isinstance(error, NoAnswerError):
        return not _has_two_budgets(error)
    # In a terminating namespace, Kubernetes refuses evictions and deletes the pods itself.
    return error.status in (404, 409, 429) or "because it is being terminated" in error.message


def _reason(error: ApiError | NoAnswerError) -> str:
    if _has_two_budgets(error):
        return "it has more than one PodDisruptionBudget; change their selectors"
    return ("; ".join(error.causes) or error.message if isinstance(error, ApiError) else str(error)).rstrip(
        "."
    )
