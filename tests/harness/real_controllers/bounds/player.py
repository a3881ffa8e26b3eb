"""Plays a history with two teams. Rivals, and workloads with odd numbers, belong to the second one."""

import copy

from harness.real_controllers.bounds import judge
from harness.real_controllers.player import NEIGHBOUR, Player


class TeamsPlayer(Player):
    breaches = staticmethod(judge.breaches)

    def __init__(self, *arguments, neighbour=None):
        super().__init__(*arguments)
        neighbour = neighbour or Neighbour
        self._neighbour = neighbour(*arguments, namespace=self._namespace + NEIGHBOUR)

    async def set_up(self):
        await super().set_up()
        self._neighbour.move_in(self._nics, self._gpus, self._nodes)
        await self._neighbour.set_up()

    async def read_events(self):
        await super().read_events()
        await self._neighbour.read_events()

    async def clear(self):
        await self._neighbour.clear()
        await super().clear()

    async def _do(self, step):
        is_odd = step.target.startswith(("app", "more")) and int(step.target[-1]) % 2
        is_theirs = is_odd or step.target.startswith("rival")
        if not is_theirs:
            await super()._do(step)
        if is_theirs or step.action == "drain":
            await self._neighbour._do(step)

    async def limit(self, limits):
        own, others = limits
        await self._bound(lockLimits={"default": others, "namespaces": {self._namespace: own}})

    async def accept(self, subnets):
        await self._bound(acceptedValues={"subnet": subnets})


class Neighbour(Player):
    """Uses the nodes and drivers of the first team."""

    def move_in(self, nics, gpus, nodes):
        self._nics, self._gpus, self._nodes = copy.copy(nics), gpus, nodes
        self._nics.namespace = self._namespace

    def _make_sites(self):
        pass

    def _close_sites(self):
        self._nics.delete_pods()
