"""Runs histories side by side on one control plane, with one clock and one set of kubelets."""

import asyncio
from functools import partial
from itertools import tee

from harness.control_plane.background import in_background
from harness.real_controllers.clock import Clock
from harness.real_controllers.kubelets import SlowKubelets
from harness.real_controllers.pace import BEAT
from harness.real_controllers.player import NEIGHBOUR
from harness.real_controllers.record import PLACEHOLDER, Record
from harness.real_controllers.steps import namespace_of
from harness.real_controllers.webhook_states import webhook_for
from harness.week.feed import follow
from sharing_affinity.api.sharing.placeholders import GROUP_LABEL
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

_WATCHED = {"Pod": "/api/v1/pods", "ResourceClaim": "/apis/resource.k8s.io/v1/resourceclaims"}


async def side_by_side(cluster, operator, histories, make_player, report, *, at_once):
    """Play each history, and call ``report`` with it and its record."""
    histories, again = tee(histories)
    async with (
        webhook_for(cluster, [one.seed for one in again]),
        Client(Login(str(cluster.kubeconfig))) as client,
    ):
        clock = Clock(client, operator)
        kubelets, records = SlowKubelets(client, clock), {}

        def see(kind, changes):
            for body, there in changes:
                body["metadata"].pop("managedFields", None)
                if record := records.get(body["metadata"]["namespace"].removesuffix(NEIGHBOUR)):
                    record.see(kind, body, there)
                elif record := records.get(body["metadata"].get("labels", {}).get(GROUP_LABEL)):
                    record.see(PLACEHOLDER, body, there)
                if kind == "Pod":
                    kubelets.see(body, there)

        async def lane():
            await clock.wait(1)
            for history in histories:
                record = Record(clock.beats, clock.times, clock.operator_starts, BEAT)
                records[namespace_of(history.seed)] = record
                player = make_player(history, record, cluster, client, clock, kubelets, operator)
                await player.play()
                await player.until_decided()
                del records[namespace_of(history.seed)]
                await player.read_events()
                report(history, record)
                await player.clear()

        watches = [follow(client, path, partial(see, kind)) for kind, path in _WATCHED.items()]
        async with (
            in_background(*watches, clock.run(), kubelets.raise_errors()),
            asyncio.TaskGroup() as lanes,
        ):
            for _ in range(at_once):
                lanes.create_task(lane())
        print(f"{len(clock.beats)} beats in {clock.times[-1] - clock.times[0]:.0f} seconds")
