"""Decides when each pod of a drain moves, and which pods are left to be evicted.

1. A pod is evicted only if that was announced, or if it is not ready. If its move fails, it stays.
2. Moves go first. Evictions wait until the announced moves have begun, so that no replacement of an evicted
   pod takes their room. They also wait for the open moves of their own ReplicaSet.
3. The plan is made again before further moves begin. A pod that has lost its place gets a short time to find
   one, because budgets, quotas and devices follow the earlier moves with a delay.
"""

import time
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final

from sharing_affinity.api.names import DO_NOT_MOVE_ANNOTATION
from sharing_affinity.api.shell_words import word
from sharing_affinity.api.stored.moves import Destination
from sharing_affinity.commands.drain.announcement import line, tell
from sharing_affinity.commands.drain.holders import User
from sharing_affinity.commands.drain.open_moves import OpenMoves
from sharing_affinity.commands.drain.outlook import Outlook
from sharing_affinity.commands.drain.planning import Fate, Forecast
from sharing_affinity.runtime.moves.owner import polls

type Planning = Callable[[Collection[User], Mapping[str, Destination]], Awaitable[Outlook]]

PATIENCE: Final = 30.0
"""Seconds to wait for an operator, and for a pod's place. They outlast a failover."""
_PAUSE: Final = 2.0
"""The least time between two plans. Each reads the whole cluster, so a slow plan gets a longer pause."""
_NOT_EVICTED: Final = (Fate.MOVES, Fate.WAITS)


class Mover:
    """Announces what happens to the pods of a drain, and begins their moves."""

    def __init__(self, moves: OpenMoves, planning: Planning) -> None:
        self._moves, self._planning = moves, planning
        self._announced: dict[str, Forecast] = {}
        self._reasons: dict[str, str] = {}
        """By pod UID, why its move could not begin in the last plan."""
        self._hindered_since: dict[str, float] = {}
        self._holds_evictions = False
        self._next_plan = 0.0

    @property
    def is_busy(self) -> bool:
        self._moves.collect()
        return self._moves.any_is_open

    async def foresee(self, users: Collection[User], *, awaits_operator: bool) -> list[str]:
        """Decide on the pods that are new, or have become ready. Returns the lines to print."""
        if not (new := {user.uid: user for user in users if not self._is_announced(user)}):
            return []
        outlook = await self._planning(new.values(), {})
        if outlook.lacks_operator and awaits_operator:
            tell(f"waiting up to {PATIENCE:.0f}s for an operator")
            async for _ in polls(PATIENCE):
                if not (outlook := await self._planning(new.values(), {})).lacks_operator:
                    break
        self._announced |= outlook.forecasts
        return [line(new[uid], forecast) for uid, forecast in outlook.forecasts.items()]

    async def refusals(self) -> list[str]:
        """Ask the API server whether a guard on evictions would stop one of the announced moves."""
        pods = (one.move.pod for one in self._announced.values() if one.move and one.fate in _NOT_EVICTED)
        return list(filter(None, [await self._moves.refusal(pod) for pod in pods]))

    def progress(self, user: User) -> str:
        """Say what the move of a pod waits for. Empty: the pod does not move."""
        if not self._is_moving(user):
            return ""
        if self._moves.is_open(user):
            return f"{user} runs until {self._moves.replacement(user)} works"
        return f"{user} has yet to move: {self._reasons.get(user.uid) or 'other pods move first'}"

    def failure(self, user: User) -> str:
        """Say why a pod stays although it was to move, and what the user can do. Else return ""."""
        if not (self._was_to_move(user) and (reason := self._moves.failure(user))):
            return ""
        by_hand = (
            f"kubectl annotate pod -n {word(user.namespace)} {word(user.name)} {DO_NOT_MOVE_ANNOTATION}=true"
        )
        return (
            f"{user} was not moved, and not evicted: {reason}. Remove the cause and drain again. To have "
            f"it evicted, with downtime, first run `{by_hand}`"
        )

    def allows_eviction(self, user: User) -> bool:
        is_announced = self._is_announced(user) and not self._was_to_move(user)
        return is_announced and not (self._holds_evictions or self._moves.is_open_beside(user))

    def _is_announced(self, user: User) -> bool:
        forecast = self._announced.get(user.uid)
        return forecast is not None and not (forecast.fate is Fate.UNREADY and user.ready)

    async def advance(self, users: Collection[User]) -> None:
        """Begin the moves that can begin now. ``users`` are the pods that have yet to leave."""
        self._moves.collect()
        waiting = self._waiting(users)
        if time.monotonic() >= self._next_plan and not all(map(self._moves.is_open_beside, waiting)):
            await self._plan_and_begin(waiting)
        self._holds_evictions = any(
            self._announced[one.uid].fate is Fate.MOVES for one in self._waiting(users)
        )

    async def _plan_and_begin(self, waiting: Collection[User]) -> None:
        began = time.monotonic()
        places = {uid: one.move.destination for uid, one in self._announced.items() if one.move}
        outlook = await self._planning(waiting, places)
        self._next_plan = time.monotonic() + max(_PAUSE, 3 * (time.monotonic() - began))
        self._moves.resume(outlook.released, {user.uid for user in waiting})
        await self._moves.begin_all(outlook.startable)
        for user in waiting:
            if forecast := outlook.forecasts.get(user.uid):
                self._review(user, forecast)

    def _review(self, user: User, forecast: Forecast) -> None:
        """Follow a new forecast for a pod that was announced to move."""
        self._reasons[user.uid], now = forecast.reason, time.monotonic()
        if forecast.fate is Fate.UNREADY:
            self._announced[user.uid] = forecast
            print(line(user, forecast), flush=True)
        elif forecast.fate is not Fate.DOWN or self._moves.any_is_open:
            self._hindered_since.pop(user.uid, None)
        elif now > self._hindered_since.setdefault(user.uid, now) + PATIENCE:
            self._moves.leave_alone(user, forecast.reason)

    def _waiting(self, users: Collection[User]) -> list[User]:
        return [user for user in users if self._is_moving(user) and not self._moves.is_open(user)]

    def _was_to_move(self, user: User) -> bool:
        return user.uid in self._announced and self._announced[user.uid].fate in _NOT_EVICTED

    def _is_moving(self, user: User) -> bool:
        return self._was_to_move(user) and (self._moves.is_open(user) or not self._moves.failure(user))
