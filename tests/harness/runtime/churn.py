"""Days in a cluster whose names, values and namespaces never come back, and a scale for what stays in memory.

A story is played once in a model of a cluster, and its events are recorded. Each day shows them to the same
operator again, under new names.
"""

import asyncio
import gc
import json
import re
import types
from collections import Counter, deque
from contextlib import contextmanager
from unittest.mock import patch

from harness.engine.worlds import START, World
from harness.runtime.virtual_time import spend
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.workloads.objects import Answers

DAY = 86400.0
_OF_TENANTS = r'default(?=\\?"[,}\]])|(?<="subnetID": ")|(?<=subnet\\":\\")|web|waiter|batch|uid-|\bw\d|agent'
_OF_THE_CLUSTER = r"example|shared-nic|nics|node-(?=\d)|NICConfig|eth|(?<=/zone\": \")"


def record(world, story):
    """Play a story. Returns the moments between two turns: the time, and the objects that have changed.

    A deleted object is None. The first moment has the objects that were there before.
    """
    moments, known, extract = [(START, list(world.objects.items()))], dict(world.objects), World.extract

    def note(self):
        if self is world:
            changed = [(key, raw) for key, raw in self.objects.items() if known.get(key) is not raw]
            changed += [(key, None) for key in known if key not in self.objects]
            known.clear()
            known.update(self.objects)
            if changed and (len(moments) == 1 or moments[-1][0] != self.now):
                moments.append((self.now, []))
            moments[-1][1].extend(changed)
        extract(self)

    with patch.object(World, "extract", note):
        story(world)
    return [*moments, (world.now, [])]


async def play(loops, moments, day, *, lasting):
    """Show a story under the names of a day, and delete its objects. If the cluster is ``lasting``, its first
    nodes, drivers and node groups stay, and only the tenants are new."""
    names = re.compile(_OF_TENANTS if lasting else f"{_OF_TENANTS}|{_OF_THE_CLUSTER}")
    text = names.sub(rf"\g<0>d{day:04}", json.dumps(moments))
    text = text.replace(format_time(START)[:10], format_time(START + day * DAY)[:10])
    moments = json.loads(text)
    staying = {tuple(key) for key, _ in moments[0][1] if lasting and not key[1]}
    staying -= {tuple(key) for _, events in moments[1:] for key, _ in events}
    for at, events in moments:
        await _skip_to(loops, at + day * DAY)
        for key, raw in events:
            if raw is None:
                await loops.gone(*key)
            elif not (day and tuple(key) in staying):
                await loops.show(raw)
            if key[0] == "Pod":
                await asyncio.sleep(0.01)
        await asyncio.sleep(0.1)
    for key in [key for key in reversed(loops.objects) if key not in staying]:
        await loops.gone(*key)
    for hours in (1, 2, 3):
        await _skip_to(loops, START + day * DAY + hours * 3600)
        await asyncio.sleep(1.5)


async def _skip_to(loops, time):
    spend(max(0.0, time - loops.controller.now()))
    await asyncio.sleep(0.01)


def reading(loops):
    """A replacement for `workloads.read` that knows the objects of a story."""

    async def read(_client, refs, _pacer=None):
        found = {ref: loops.objects[ref] for ref in refs if ref in loops.objects}
        return Answers(found, {ref: 404 for ref in refs if ref not in found})

    return read


def weigh(roots, whole=()):
    """Count the references that can be reached from the roots, by the attribute that leads to them.

    The attributes in ``whole`` count with all that is below them.
    """
    found, seen, todo = Counter(), set(), deque((root, "") for root in roots)
    while todo:
        one, owner = todo.popleft()
        found[owner] += 1
        if id(one) in seen or isinstance(one, type | types.ModuleType | asyncio.AbstractEventLoop):
            continue
        seen.add(id(one))
        if isinstance(one, types.FunctionType):
            todo += ((cell, owner) for cell in one.__closure__ or ())
        elif isinstance(one, dict):
            todo += ((part, owner) for part in (*one, *one.values()))
        elif isinstance(one, types.CoroutineType):
            if not one.cr_running:  # leave out the caller, whose variables hold earlier weights
                todo += ((part, one.__qualname__) for part in gc.get_referents(one))
        elif owner not in whole and "sharing_affinity" in type(one).__module__ and hasattr(one, "__dict__"):
            todo += ((part, f"{type(one).__name__}.{name}") for name, part in vars(one).items())
        else:
            todo += ((part, owner) for part in gc.get_referents(one))
    return found


@contextmanager
def garbage():
    """Afterwards, the Counter has the objects of the block that only a collection frees, by type."""
    found, enabled = Counter(), gc.isenabled()
    gc.disable()
    gc.freeze()  # older objects do not count, and take no time
    try:
        yield found
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect()
        found.update(type(one).__qualname__ for one in gc.garbage)
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.unfreeze()
        if enabled:
            gc.enable()
