"""Gives a command what only the operator remembers: for which pods nothing moves, and which moves failed.

The pending pods have the first in their condition, and the workloads have the second in an Event. A dump has
both if it includes these objects.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress

from sharing_affinity.api import BadObject
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Finding, Variant
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader, parse_time
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, NoticeReason
from sharing_affinity.engine import PodKey, durations
from sharing_affinity.engine.features.take_back import pauses
from sharing_affinity.simulator.simulation import Simulation
lazy from sharing_affinity.commands.explain import claim_creation, reported
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.kube.kinds import CORE_EVENTS


async def of_cluster(client: Client, simulation: Simulation) -> None:
    """Take the operator's messages over, and read the Events of failed moves if a message speaks of one."""
    if not simulation.engine.take_back.is_active:
        return
    if simulation.outage:
        simulation.engine.take_back.pauses.take_over(dict.fromkeys(simulation.pods, simulation.outage))
        return
    await reported.read(client, simulation, (pod for pod in simulation.pods.values() if pod.claims))
    conditions = ((key, one.get(CLAIMS_ALLOCATED)) for key, one in simulation.conditions.items())
    if _take_over(simulation, ((key, one.get("message") or "") for key, one in conditions if one)):
        events = await claim_creation.listed(client, CORE_EVENTS, "", f"reason={NoticeReason.MOVE_FAILED}")
        _note_failures(simulation, events or ())


def of_files(simulation: Simulation) -> None:
    """Take the operator's messages and the Events of failed moves over from a dump."""
    raws = [document.raw for document in simulation.documents]
    if simulation.engine.take_back.is_active and _take_over(simulation, _messages(simulation, raws)):
        _note_failures(simulation, (raw for raw in raws if raw["kind"] == "Event"))


def _messages(simulation: Simulation, raws: Iterable[JSON]) -> Iterator[tuple[PodKey, str]]:
    keys = {pod.meta.uid: key for key, pod in simulation.pods.items()}
    for root in (Reader.document_of(raw, "Pod") for raw in raws if raw["kind"] == "Pod"):
        with suppress(BadObject):
            if (key := keys.get(root.obj("metadata").text("uid"))) is not None:
                conditions = root.obj("status").each("conditions")
                yield from (
                    (key, c.text("message")) for c in conditions if c.text("type") == CLAIMS_ALLOCATED
                )


def _take_over(simulation: Simulation, messages: Iterable[tuple[PodKey, str]]) -> bool:
    """Hand the operator's messages to the engine. Returns whether one of them speaks of a failed move."""
    now, told = simulation.now + simulation.shift, dict[PodKey, Finding | None]()
    for key, message in messages:
        pause = pauses.read(message, now)
        # With other flags, other pods may move. The limits would hold all the same.
        told[key] = None if pause and simulation.what_if and pause.variant not in pauses.TIMED else pause
    simulation.engine.take_back.pauses.take_over(told)
    simulation.after_failed_move = {
        key for key, one in told.items() if one and one.variant is Variant.MOVE_FAILED
    }
    return bool(simulation.after_failed_move)


def _note_failures(simulation: Simulation, events: Iterable[JSON]) -> None:
    """Note the last Event `MoveFailed` of each workload. A dump may have Events of either API group."""
    found = []
    for root in (Reader.document_of(event, "Event") for event in events):
        with suppress(BadObject):
            if root.text("reason") == NoticeReason.MOVE_FAILED:
                about = root.obj("regarding" if root.has("regarding") else "involvedObject")
                times = root.obj("series").text("lastObservedTime"), root.text("eventTime")
                workload = Ref(about.text("kind"), about.text("namespace"), about.text("name"))
                seen = parse_time(times[0] or times[1]) or 0.0
                found.append((seen, workload, root.text("message") or root.text("note")))
    # No pause is longer than this.
    since = simulation.now + simulation.shift - 2 * durations.REPACK_MOVES_WINDOW
    simulation.failed_moves = {workload: message for seen, workload, message in sorted(found) if seen > since}
