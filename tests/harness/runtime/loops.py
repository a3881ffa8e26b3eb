"""The control loop with all tasks that work beside it, for tests in virtual time. Nothing is stored."""

import asyncio
import datetime
import itertools
from collections import Counter
from random import Random

from harness.engine.worlds import START
from harness.runtime.controllers import Lead, controller
from harness.runtime.virtual_time import now
from sharing_affinity.api.sharing.placeholders import Placeholders
from sharing_affinity.engine import Engine
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import FEEDS, NODE_GROUPS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import Removal, Upsert
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime import deletion_costs, mixed_keys, workload_reads
from sharing_affinity.runtime.extended_templates import ExtendedTemplates
from sharing_affinity.runtime.reporting.conditions import PodConditions
from sharing_affinity.runtime.reporting.driver_conditions import DriverConditions
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.others_affected import OthersAffected
from sharing_affinity.runtime.reporting.views import Views
from sharing_affinity.runtime.scaling.planning import Planning
from sharing_affinity.runtime.scaling.reconciler import NodeGroups, Surroundings
from sharing_affinity.runtime.writes.policy_parameter import PolicyParameter
from sharing_affinity.runtime.writes.writer import Result

WATCHED = {kind.kind: kind for kind in FEEDS}


class Agreeing:
    """Stands for the client and the writers. Lists are empty, and every write seems to succeed."""

    placeholders = Placeholders()

    def __init__(self, objects):
        self._objects, self.requests = objects, Counter()

    async def request(self, method, path, **_):
        plural = next(part for part in path.split("/")[2:][::-1] if part.endswith("s") and part != "status")
        self.requests[method, plural] += 1
        if (method, plural) == ("GET", "deviceclasses"):
            raise ApiError(404, "NotFound", path)
        return {"apiVersion": "", "kind": "", "metadata": {"name": "", "uid": ""}, "items": []}

    async def write(self, order, _wanted, _priority):
        """It is for the test to show an allocation."""
        await asyncio.sleep(1)
        claim = self._objects.get(("ResourceClaim", order.namespace, order.name), {})
        return Result(order.uid, WriteOutcome.WRITTEN if claim.get("status") else WriteOutcome.CONFLICT)

    async def release(self, order):
        return Result(order.uid, WriteOutcome.CONFLICT)

    async def _nothing(self, *_, **__):
        return None

    send = refute = unguard = problem = carry_out = delete_orphans = _nothing


class Loops:
    """``objects`` are those that the test has shown, by kind, namespace and name."""

    def __init__(self, options=None, *, leading=True, feeds=()):
        self.objects, self.lead, self.metrics = {}, Lead(leading=leading), Metrics()
        self.client = client = Agreeing(self.objects)
        self.engine, self._pacer = Engine(options), Pacer(1000, 1000, clock=now)
        self.engine.state.workload_objects.on_demand = True
        offset, serial = START - now(), itertools.count()
        shared = {"pacer": self._pacer, "wall": self._wall}
        self._writers = {
            "recorder": Recorder(
                client, identity="", namespace="", clock=now, new_id=str, remembered=4, **shared
            ),
            "conditions": PodConditions(client, clock=now, leading=self._leads, **shared),
            "views": Views(client, leading=self._leads, **shared),
        }
        self.controller = tested = controller(
            self.engine,
            writer=client,
            lead=self.lead,
            feeds=feeds,
            metrics=self.metrics,
            wall=lambda: offset + now(),
            new_uuid=lambda: f"{Random(next(serial)).getrandbits(128):032x}",
            **self._writers,
        )
        self.planning = Planning(tested, self.metrics, self._has_groups)
        recorder = self._writers["recorder"]
        self.groups = NodeGroups(
            Surroundings(client, tested, self.lead, self.planning, client, recorder, self.metrics)
        )
        self.others = OthersAffected(
            client,
            tested.ask_later,
            tested.now,
            self._leads,
            self.metrics,
            blind=tested.blind,
            revisions=tested.revisions,
            spare_time=tested.spare_time,
        )

    def _leads(self):
        return self.lead.leading

    def _wall(self):
        return datetime.datetime.fromtimestamp(self.controller.now(), datetime.UTC)

    def _has_groups(self):
        return any(kind == NODE_GROUPS.kind for kind, *_ in self.objects)

    def all(self):
        """The coroutines, for `in_background`."""
        client, tested = self.client, self.controller
        asking = {"ask": tested.ask, "blind": tested.blind, "leading": self._leads, "now": tested.now}
        asking["revisions"] = tested.revisions
        drivers = DriverConditions(
            client,
            pacer=self._pacer,
            rules_served=lambda: True,
            failing=self.metrics.failing_drivers.set,
            wall=self._wall,
            **asking | {"ask": tested.ask_later},
        )
        return [
            tested.run(),
            tested.lost_writes.run(),
            *(writer.run() for writer in self._writers.values()),
            workload_reads.run(client, tested, self._pacer, self.metrics),
            deletion_costs.run(client, tested, self._pacer),
            PolicyParameter(client, **asking).run(),
            drivers.run(),
            *([self.others.run()] if self.lead.leading else []),  # kopf's handlers start it
            self.groups.run(),
            ExtendedTemplates(client, tested, self.lead, 600.0).run(),
            mixed_keys.run(tested, self.lead, self.metrics),
        ]

    async def show(self, *raws):
        for raw in raws:
            kind, meta = raw["kind"], raw["metadata"]
            self.objects[kind, meta.get("namespace", ""), meta["name"]] = raw
            if kind in WATCHED:
                await self.controller.deliver(WATCHED[kind], [Upsert(raw)])
            if kind == NODE_GROUPS.kind and self.lead.leading:
                self.groups.follow(meta["name"], meta["uid"])

    async def gone(self, kind, namespace, name):
        uid = self.objects.pop((kind, namespace, name))["metadata"].get("uid", "")
        if kind in WATCHED:
            await self.controller.deliver(WATCHED[kind], [Removal(kind, namespace, name, uid)])

    def metric(self, name, **labels):
        return self.metrics.registry.get_sample_value(f"sharing_affinity_{name}", labels)
