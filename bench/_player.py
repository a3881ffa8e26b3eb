"""Plays the events of `bench instructions` under callgrind, with the checkout in PYTHONPATH.

This program runs alone, and uses only names that the checkout of `--other` has too.
"""

import ctypes
import gc
import itertools
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from sharing_affinity.api.names import DELETE_PROTECTION_FINALIZER, RECORD_ANNOTATION
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.stored.marks import guard_for
from sharing_affinity.api.stored.record import encode
from sharing_affinity.engine import Applied, Engine, Gone, Placed
from sharing_affinity.kube import kinds, reflector
from sharing_affinity.kube.decoders import decoders

Json = dict[str, Any]
NOW = 1_800_000_000.0
"""The time of all decisions and binds. Later, the pods would count as never started."""


class Player:
    def __init__(self, folder: Path) -> None:
        self.dumps: list[str] = []
        """For each file that callgrind has written, the figure that it belongs to."""
        self._marks = ctypes.CDLL(str(folder / "marks.so"))
        self._engine, self._serial = Engine(), itertools.count(1)
        self._now = NOW - 60  # for the first step, which has the slices: a fence counts after 10 seconds
        self._known = {kind.kind: reflector.Known(kind) for kind in kinds.FEEDS}
        self._decoders = {kind.kind: decoders(kind).event for kind in kinds.FEEDS}

    def play(self, events: list[tuple[str, Json]], figure: str) -> list[Placed]:
        """Apply the events, and decide. With a ``figure``, the instructions are counted."""
        lines = [self._line(*event) for event in events if event[1]["kind"] in self._known]
        if figure:
            self._marks.begin()
        for kind, line in lines:
            for change in self._known[kind].event(self._decoders[kind](line)):
                if isinstance(change, reflector.Upsert):
                    self._engine.observe(Applied(change.raw), self._now)
                else:
                    self._engine.observe(
                        Gone(change.kind, change.namespace, change.name, change.uid), self._now
                    )
        if figure and any(change == "ADDED" and raw["kind"] == "ResourceClaim" for change, raw in events[:1]):
            self._marks.end()
            self.dumps.append(figure)
            figure = "its decision"
        decided = list(self._engine.run_until_settled(self._now, self._uuid))
        self._engine.settle()
        if figure:
            self._marks.end()
            self.dumps.append(figure)
        self._now = NOW
        return [one.decision for one in decided if isinstance(one.decision, Placed) and one.decision.writes]

    def _line(self, change: str, raw: Json) -> tuple[str, bytes]:
        raw = {**raw, "metadata": {**raw["metadata"], "resourceVersion": str(next(self._serial))}}
        return raw["kind"], json.dumps({"type": change, "object": raw}, separators=(",", ":")).encode()

    def _uuid(self) -> str:
        return f"00000000-0000-4000-8000-{next(self._serial):012}"


def echoes(placed: Placed, latest: dict[str, Json]) -> Iterator[tuple[str, Json]]:
    """Make the events that follow a decision: two writes of the operator, and those of kube-scheduler."""
    (write,) = placed.writes
    claim, pod = latest[write.name], latest[placed.pod[1]]
    record = {RECORD_ANNOTATION: encode(write.record.with_attempt(write.name))}
    metadata = claim["metadata"] | {"finalizers": [DELETE_PROTECTION_FINALIZER]}
    claim = claim | {"metadata": metadata | {"annotations": metadata["annotations"] | record}}
    yield "MODIFIED", claim
    for consumer in (*([guard_for(write.reserved_for)] if write.guarded else ()), write.reserved_for):
        yield "MODIFIED", claim | {"status": {"allocation": write.allocation, "reservedFor": [consumer]}}
    yield "MODIFIED", pod | {"status": pod["status"] | {"nominatedNodeName": placed.node}}
    since = format_time(NOW)
    status = {"conditions": [{"type": "PodScheduled", "status": "True", "lastTransitionTime": since}]}
    yield (
        "MODIFIED",
        pod | {"spec": pod["spec"] | {"nodeName": placed.node}, "status": pod["status"] | status},
    )


def endings(latest: dict[str, Json]) -> Iterator[tuple[str, Json]]:
    """Let the bound pods start and end, and then delete their claims."""
    for raw in latest.values():
        if raw["kind"] == "Pod":
            raw = raw | {"status": raw["status"] | {"phase": "Running", "startTime": format_time(NOW)}}
            yield from (("MODIFIED", raw), ("DELETED", raw))
    yield from (("DELETED", raw) for raw in latest.values() if raw["kind"] == "ResourceClaim")


def play(player: Player, script: Json) -> Json:
    """Play all steps, and say what became of the counted pods."""
    counted: list[Placed] = []
    bound: dict[str, Json] = {}
    for name, steps in script.items():
        figure = "" if name == "warm" else name
        for events in steps:
            if placements := player.play(events, figure):
                latest = {raw["metadata"]["name"]: raw for _, raw in events}
                echoed = [event for placed in placements for event in echoes(placed, latest)]
                player.play(echoed, figure)
                if figure:
                    counted += placements
                    bound |= {raw["metadata"]["name"]: raw for _, raw in echoed}
    player.play(list(endings(bound)), "its start and end")
    starts = {kind: sum(getattr(placed, kind) for placed in counted) for kind in ("warm", "cold")}
    return {"dumps": player.dumps, "nodes": [placed.node for placed in counted], **starts}


def main(folder: Path) -> None:
    gc.disable()  # a collection would fall into any step
    played = play(Player(folder), json.loads((folder / "script.json").read_text()))
    print(json.dumps(played))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
