"""Plays a history whose driver is adopted with a key from a pod label."""

import asyncio
import random
from typing import Any

from harness.builders import apps
from harness.control_plane import labelled
from harness.control_plane.operator import SUBNET
from harness.real_controllers import manifests
from harness.real_controllers.bounds.player import Neighbour
from harness.real_controllers.labels import judge
from harness.real_controllers.labels.steps import ANY_RUNNING, ANY_WAITING
from harness.real_controllers.moves import Move
from harness.real_controllers.player import SKIPPED, Player
from harness.real_controllers.record import (
    DEFAULT,
    MADE_WITH,
    app_of,
    ends,
    label_in,
    name_of,
    node_of,
    runs,
)
from harness.real_controllers.steps import App
from harness.real_controllers.together import cards
from harness.real_controllers.together.player import TogetherPlayer

Json = dict[str, Any]


class _Template(str):
    """The name of a ResourceClaimTemplate, with the subnet of the revision that uses it."""

    subnet: str

    def having(self, subnet: str) -> _Template:
        made = _Template(self)
        made.subnet = subnet
        return made


class _Labelling(Player):
    """The workloads of one team."""

    async def roll_setting(self, name: str, subnet: str) -> str | None:
        """Keep the template if only the label changes."""
        image, template = self._revisions[name][-1]
        if self._split(subnet)[1] != self._split(template.subnet)[1]:
            return await super().roll_setting(name, subnet)
        return await self._roll(name, image, template.having(subnet))

    async def upgrade(self, name: str, subnet: str) -> None:
        old = self._template(name)
        await super().roll_setting(name, subnet)
        await self._send("DELETE", f"{self._templates}/{old}")

    async def relabel_waiting(self, name: str, seed: int) -> str | None:
        return await self._relabel([pod for pod in self._pods(name) if not node_of(pod)], seed)

    async def relabel_running(self, name: str, seed: int) -> str | None:
        return await self._relabel(list(filter(runs, self._pods(name))), seed)

    async def _relabel(self, pods: list[Json], seed: int) -> str | None:
        """Give one pod another label. Mostly, a running pod has that label."""
        if not pods:
            return SKIPPED
        pick = random.Random(seed)
        pod = pick.choice(pods)
        used = {label_in(one["metadata"]["labels"]) for one in self._record.before("Pod") if runs(one)}
        others = sorted((used | {pick.choice("km")}) - {label_in(pod["metadata"]["labels"])})
        body = {"metadata": {"labels": {labelled.LABEL: self._written(pick.choice(others or ["o"]))}}}
        return None if await self._send("PATCH", self._nics.path("pod", name_of(pod)), body) else SKIPPED

    def _split(self, subnet: str) -> tuple[str, str | None]:
        return labelled.split(self._history.features.labels, subnet)

    def _written(self, label: str) -> str | None:
        """In every second history, pods with the default have no label."""
        return None if label == DEFAULT and self._history.seed % 2 else label

    def _manifest(self, name: str) -> Json:
        made, (label, _) = super()._manifest(name), self._split(self._template(name).subnet)
        metadata = made["spec"]["template"]["metadata"]
        metadata["annotations"][MADE_WITH] = label
        # In the patch of a rollout, null removes the label. In a new workload, it gives an empty one.
        metadata["labels"][labelled.LABEL] = self._written(label)
        return made

    async def _new_template(self, name: str, subnet: str) -> _Template:
        return _Template(await super()._new_template(name, subnet)).having(subnet)

    async def _create_template(self, name: str, template: str, subnet: str) -> None:
        spec = manifests.claim_spec(self._nics, self._split(subnet)[1], self._apps[name].part)
        made = apps.template(template, spec)
        made["spec"]["metadata"] = {"annotations": {MADE_WITH: self._history.features.labels}}
        await self._send("POST", self._templates, made)


class _LabellingNeighbour(_Labelling, Neighbour):
    pass


class LabelPlayer(_Labelling, TogetherPlayer):
    breaches = staticmethod(judge.breaches)

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments, neighbour=_LabellingNeighbour)

    async def set_up(self) -> None:
        await super().set_up()
        extractors = labelled.extractors(self._history.features.labels, SUBNET, default=DEFAULT)
        await self._bound(sharingAffinity=extractors)

    def _publish(self, node: str) -> None:
        if self._history.features.counters:
            cards.publish_card(self._nics, node, self._history.slots, has_extractors=False)
        else:
            self._nics.publish(node, ["eth1"], slots=self._history.slots, extractors=None)

    def _targets(self, target: str, move: Move | None) -> list[str]:
        if target not in (ANY_WAITING, ANY_RUNNING):
            return super()._targets(target, move)
        pods = [pod for pod in self._record.before("Pod") if not ends(pod)]
        names = sorted({app_of(p) for p in pods if (runs(p) if target == ANY_RUNNING else not node_of(p))})
        pick = random.Random(f"{self._history.seed} {len(self._record.inputs)}")
        return pick.sample(names, min(1, len(names)))

    async def burst(self, workloads: dict[str, App]) -> None:
        await asyncio.gather(*(self.start(name, app) for name, app in workloads.items()))

    async def until_joined(self) -> str:
        """Change nothing while a pod waits beside its device. A later step could wake it, and hide that."""
        await self._clock.wait(judge.JOINS + 2 * judge.SAMPLE, lambda: not judge.beside(self._record))
        return SKIPPED
