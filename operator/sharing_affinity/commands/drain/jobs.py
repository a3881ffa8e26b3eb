"""Warns of the Jobs that the evictions of a drain can make fail."""

from collections.abc import Iterable
from contextlib import suppress

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.apps.jobs import Evicted, read_retries
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.commands.drain.holders import User
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client


async def job_warnings(client: Client, victims: Iterable[User]) -> list[str]:
    """Return a warning for each Job that these evictions can make fail, or that cannot be read.

    The drain continues anyway, because a broken device has to be emptied.
    """
    jobs: dict[Ref, list[Evicted]] = {}
    for user in victims:
        if user.owner.kind == "Job":
            jobs.setdefault(user.owner, []).append(Evicted(user.index_failures))
    answers, lines = await workloads.read(client, jobs), []
    for ref, pods in sorted(jobs.items()):
        risk = "" if answers.failed.get(ref) == 404 else "it cannot be read, so its retries are not known"
        with suppress(KeyError, BadObject):
            risk = read_retries(Reader.document_of(answers.found[ref], ref.kind)).risk(pods)
        if risk:
            lines.append(f"evicting {len(pods)} pod(s) can fail {ref}: {risk}")
    return lines
