"""Warns that no operator allocates, for the commands that do not ask an engine with the leader's settings."""

import argparse
import asyncio
import contextlib
import sys
from collections.abc import Awaitable, Callable
from typing import Final

from sharing_affinity.api.findings import Finding
from sharing_affinity.cli._cluster import _access
from sharing_affinity.commands.cluster import leadership
from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.process import terminal

PAUSE: Final = 10.0
"""Seconds between two looks at the Lease while a command goes on."""


def ask[T](args: argparse.Namespace, work: Callable[[Client], Awaitable[T]]) -> T:
    """As `_access.ask`. An outage is reported before the work, and when it begins or ends meanwhile."""

    async def watched(client: Client) -> T:
        following = asyncio.create_task(follow(client, args.lease, await warn(client, args.lease)))
        try:
            return await work(client)
        finally:
            following.cancel()

    return _access.ask(args, watched)


async def warn(client: Client, lease: str | None, known: Finding | None = None) -> Finding | None:
    """Print the outage unless it is ``known``, and return it. Raises `NoAnswerError`."""
    try:
        leader = await leadership.find(client, lease, quick=True)
        if leader and await leadership.is_absent(client, leader):
            return known
    except ApiError:  # the command's own requests say what is wrong with the server
        leader = None
    if leader is None:
        return known
    outage = leadership.outage(leader)
    if outage and (not known or outage.cause is not known.cause):
        print(f"warning: {terminal.safe(outage.sentence)}", file=sys.stderr)
    elif known and not outage:
        print(f"note: operator {terminal.safe(leader.identity)} allocates now", file=sys.stderr)
    return outage


async def follow(client: Client, lease: str | None, known: Finding | None) -> None:
    """Report each change, until cancelled."""
    while True:
        await asyncio.sleep(PAUSE)
        with contextlib.suppress(AccessError, NoAnswerError, OSError):
            known = await warn(client, lease, known)
