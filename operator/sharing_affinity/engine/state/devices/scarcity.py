"""Estimates which device models of a driver are scarce, because allocated claims accept only some models.

The *pressure* on a model is the part of it that such claims would need in a full cluster, if demand stayed as
it is. Claims that hold a tenth of all that is held, and accept a fifth of the devices, give these a pressure
of 0.5. The pressures of all selections add up. Pending pods do not count.

A decision evaluates no selector. The device index has evaluated those of each claim that this process placed.
After a restart, :meth:`Scarcity.work` evaluates the others, before the index serves the first pod.

Selectors of requests and of DeviceClasses count. So do node selectors that follow the model.

A model counts as scarce only after a pod that selects it has a device. This affects the choice of the node,
not of the device on it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import product
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.allocator import Selectors
from sharing_affinity.api import DeviceClass, Node
from sharing_affinity.engine.state.devices.device_index import Signature
from sharing_affinity.engine.state.devices.models import Model, Models, Reads
from sharing_affinity.engine.state.devices.pool_cache import PoolCache, Refreshed
from sharing_affinity.engine.state.devices.selections import NodeRule, Selection, Selections

_SELECTIONS: Final = 32
"""For each driver, only this many selections are examined: those whose claims hold the most capacity."""
_TAIL: Final = 8
"""This many of the smallest examined selections also stand for all selections that are not examined."""
_MODELS: Final = 64
_EXAMPLES: Final = 256
"""A selector is ignored if it distinguishes more than `_MODELS` node groups or `_EXAMPLES` devices."""
_READS: Final = 8
"""Maximum number of ways to group the nodes of a driver."""
_WITNESSES: Final = 8
"""The number of nodes of each model on which a node selector is tested."""
_URGENT: Final = 1_000_000
"""Once these evaluations have reached this CEL cost, all other work goes first."""
_TEXT: Final = 10 << 10
"""Selectors with more characters are ignored.

Running pods may exceed the size limits, and compiling their selectors takes minutes.
"""


class Pressures(NamedTuple):
    """The demand for each device model of one driver, for each way to group the driver's nodes."""

    groups: Mapping[Models, Mapping[Model, float]]

    def on(self, node: str) -> float:
        total = 0.0
        for models, pressures in self.groups.items():
            if node in models.of:
                total += pressures.get(models.of[node], 0)
        return total

    def least(self) -> list[Model]:
        """List the device models of the finest grouping, the model with the lowest demand first."""
        finest = max(self.groups, key=lambda models: len(models.all))
        return sorted(finest.all.values(), key=lambda model: (self.on(model.names[0]), model.names[0]))


class _Question(NamedTuple):
    """One evaluation to make: a selector, and an example device of a model."""

    text: str
    model: Model
    example: int


class _Reach(NamedTuple):
    """The groups of nodes with the device models that a request accepts.

    ``rarity`` is the number of all devices divided by the number of accepted ones.
    """

    models: Models
    accepted: tuple[Model, ...]
    rarity: float


@dataclass(slots=True)
class _Driver:
    """The cached node groups and selector results of one driver."""

    groupings: dict[Reads, Models] = field(default_factory=dict)
    reads: dict[Selection, Reads | None] = field(default_factory=dict)
    reaches: dict[Selection, _Reach | None] = field(default_factory=dict)
    verdicts: dict[Selection, dict[_Question, bool]] = field(default_factory=dict)


class _UnknownError(Exception):
    """A selector still has to be evaluated."""


class Scarcity:
    """Estimates how scarce each device model is, from the allocated claims that accept only some models.

    The caller reports changes of nodes, pools and classes.
    """

    def __init__(
        self,
        selections: Selections,
        nodes: Mapping[str, Node],
        pool_cache: PoolCache,
        classes: Mapping[str, DeviceClass],
        selectors: Selectors,
    ) -> None:
        self._selections, self._nodes, self._pool_cache = selections, nodes, pool_cache
        self._classes, self._selectors = classes, selectors
        self._drivers: dict[str, _Driver] = {}
        self._pressures: dict[str, Pressures] = {}
        self._outdated, self._spent = False, 0
        self._missing: list[tuple[Selection, _Question]] = []

    def node_changed(self, name: str, before: Node | None, after: Node | None) -> None:
        if not (before and after and before.labels == after.labels and before.is_down == after.is_down):
            self._regroup(name, exists=after is not None)

    def pool_changed(self, pool: Refreshed) -> None:
        self._selections.pool_changed(pool.id)
        for version in filter(None, (pool.before, pool.after)):
            if version.affinity and version.node_name in self._nodes:
                self._regroup(version.node_name, exists=True)

    def _regroup(self, node: str, *, exists: bool) -> None:
        for known in self._drivers.values():
            for models in known.groupings.values():
                models.changed(node, exists=exists)
        self._outdated = True

    def class_changed(self, name: str) -> None:
        self._outdated = True
        if name in self._classes and _read_devices(self._classes[name].selectors):
            self._selections.may_select = True

    def pressures(self) -> Mapping[str, Pressures]:
        """Return the demand for each device model, by driver.

        A driver is left out if its allocated claims accept all its models.
        """
        if self._selections.refresh() or self._outdated:
            self._add_up()
        return self._pressures

    def _add_up(self) -> None:
        self._missing, self._pressures = [], {}
        if self._outdated:
            self._forget()
        for driver in self._selections.ranked:
            known = self._drivers.get(driver) or self._drivers.setdefault(driver, _Driver())
            if groups := self._sum(driver, known):
                self._pressures[driver] = Pressures(groups)
        if not self._missing:
            self._spent = 0

    def _forget(self) -> None:
        """Drop the cached results after a change of nodes, pools or classes.

        A driver keeps its node groups while it has nodes, so that its next claim causes no scan of all nodes.
        """
        self._outdated = False
        for driver, known in list(self._drivers.items()):
            known.reads, known.reaches = {}, {}
            if not any(self._models(reads, known).all for reads in known.groupings):
                del self._drivers[driver]

    # --- between decisions ---

    @property
    def waiting(self) -> int:
        """The number of CEL selector evaluations that the estimate of scarce device models is waiting for."""
        return len(self._missing)

    @property
    def debt(self) -> float:
        """The CEL cost spent on the estimate so far, which orders its evaluations among other work.

        It is infinity if no evaluation remains, or while the cost is so low that they go first anyway.
        """
        return self._spent if self._missing and self._spent >= _URGENT else inf

    def is_urgent(self) -> bool:
        """Check whether the estimate of scarce models needs a CEL evaluation ahead of other work.

        That is so if a selector result is missing, and the evaluations so far were cheap.
        """
        self.pressures()
        return bool(self._missing) and self._spent < _URGENT

    def work(self) -> None:
        """Evaluate one missing CEL selector on an example device of one model, and update the estimate."""
        self.pressures()
        if self._missing:
            selection, question = self._missing.pop()
            device = question.model.examples()[question.example]
            verdict, cost = self._selectors.evaluate(question.text, selection.driver, device)
            self._drivers[selection.driver].verdicts[selection][question] = verdict is True
            self._spent += cost
            self._add_up()

    # --- which models a selection accepts ---

    def _sum(self, driver: str, known: _Driver) -> dict[Models, dict[Model, float]]:
        largest = [held for _, _, held in self._selections.ranked[driver][:_SELECTIONS]]
        total = rest = self._selections.totals[driver]
        used: dict[Reads, None] = {}
        reaches = []
        for held in largest:
            rest -= held.amount
            reaches.append(self._reach(held.selection, known, used))
        if len(known.reads) > 2 * _SELECTIONS:
            known.reads, known.reaches = {}, {}
        if len(known.verdicts) > 2 * _SELECTIONS:
            kept = {held.selection for held in largest}
            known.verdicts = {one: found for one, found in known.verdicts.items() if one in kept}
        if not used:
            return {}
        for reads in [one for one in known.groupings if one not in used][:-_READS]:
            del known.groupings[reads]
            known.reads, known.reaches = {}, {}
        sums: dict[Models, dict[Model, float]] = {}
        for rank, (held, reach) in enumerate(zip(largest, reaches, strict=True)):
            if reach is not None:
                amount = held.amount + (rest / _TAIL if rank >= _SELECTIONS - _TAIL else 0)
                pressures = sums.setdefault(reach.models, {})
                for model in reach.accepted:
                    pressures[model] = pressures.get(model, 0) + reach.rarity * amount / total
        return sums

    def _reach(self, selection: Selection, known: _Driver, used: dict[Reads, None]) -> _Reach | None:
        """Return the device models that the selectors of a group of allocated requests accept.

        Returns None if they accept all models or none, still wait for CEL, or exceed a limit. ``used``
        collects the ways to group nodes that were needed.
        """
        if selection not in known.reads:
            known.reads[selection] = self._reads(selection, known)
        reads = known.reads[selection]
        if reads is None or (reads not in used and len(used) == _READS):
            return None
        used[reads] = None
        if selection not in known.reaches:
            try:
                known.reaches[selection] = self._judge(selection, self._models(reads, known), known)
            except _UnknownError:
                return None
        return known.reaches[selection]

    def _signatures(self, selection: Selection) -> list[Signature]:
        classes = self._classes
        return [classes[name].selectors + own for name, own in selection.ways if name in classes]

    def _reads(self, selection: Selection, known: _Driver) -> Reads | None:
        """Return the device attributes and capacities that the selectors of ``selection`` read.

        Returns None if neither they nor the pod's node selection can distinguish models, or if the selectors
        are too long.
        """
        texts = [text for signature in self._signatures(selection) for text in signature]
        if (selection.nodes is None and not _read_devices(texts)) or sum(map(len, set(texts))) > _TEXT:
            return None
        return self._models(Reads(selection.driver), known).read_by(texts)

    def _models(self, reads: Reads, known: _Driver) -> Models:
        if reads not in known.groupings:
            known.groupings[reads] = Models(reads, self._nodes, self._pool_cache)
        known.groupings[reads].refresh()
        return known.groupings[reads]

    def _judge(self, selection: Selection, models: Models, known: _Driver) -> _Reach | None:
        every = list(models.all.values()) if 1 < len(models.all) <= _MODELS else []
        if sum(len(model.examples()) for model in every) > _EXAMPLES:
            return None
        signatures, verdicts = self._signatures(selection), known.verdicts.setdefault(selection, {})

        def passes(question: _Question) -> bool:
            if question not in verdicts:
                device = question.model.examples()[question.example]
                if (verdict := self._selectors.known(question.text, selection.driver, device)) is None:
                    self._missing.append((selection, question))
                    raise _UnknownError
                verdicts[question] = verdict is True
            return verdicts[question]

        def accepts(model: Model) -> bool:
            ways = product(signatures, range(len(model.examples())))
            return any(all(passes(_Question(text, model, at)) for text in texts) for texts, at in ways)

        current, present = {text for signature in signatures for text in signature}, set(every)
        for question in [one for one in verdicts if one.text not in current or one.model not in present]:
            del verdicts[question]
        accepted = list(filter(accepts, every))
        if selection.nodes is not None and (names := self._selected_models(selection.nodes, every)):
            accepted = [model for model in accepted if model.name in names]
        if len(accepted) in (0, len(every)):
            return None
        rarity = sum(model.devices for model in every) / sum(model.devices for model in accepted)
        return _Reach(models, tuple(accepted), rarity)

    def _selected_models(self, rule: NodeRule, models: list[Model]) -> set[str]:
        """Return the device models on the nodes that a pod's node selector and affinity accept.

        The set is empty if the pod selects by something else, such as a zone.
        """
        found: dict[str, bool] = {}
        for model in models:
            for name in model.witnesses(_WITNESSES):
                verdict = rule.matches(self._nodes[name].labels)
                if found.setdefault(model.name, verdict) != verdict:
                    return set()
        return {name for name, verdict in found.items() if verdict}


def _read_devices(selectors: Iterable[str]) -> bool:
    """Check whether selectors may read more of a device than its driver."""
    return any("attributes" in text or "capacity" in text for text in selectors)
