"""Simulates the workloads of a cluster as if DeviceClasses had other selectors or configs.

An allocation keeps the config that it was made with. So running pods keep their locks, and their
replacements may need others. There are two rounds:

1. Each claim of a changed class is tried alone on empty devices.
2. The running pods are replaced one by one, in the worst order: each device keeps a holder for as long as
   possible. A pod whose replacement finds no device stays.

Both rounds also run with the unchanged classes. A failure that occurs there too is no effect of the change.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import override

from sharing_affinity.api import Claim, DeviceClass, Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import some
from sharing_affinity.api.stored.marks import without_guard
from sharing_affinity.engine.adoption import effects
from sharing_affinity.engine.adoption.effects import Effect, Obstacle
from sharing_affinity.engine.adoption.replay import Outlook, Replay, known_objects, of_decision
from sharing_affinity.engine.adoption.trial import Trial
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Decision, Unplaced
from sharing_affinity.engine.workloads.objects import Answers


def changed(stored: Iterable[DeviceClass], proposed: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Return the DeviceClasses whose ``proposed`` version would affect new claims.

    The result has their ``stored`` versions, by name. Selectors, configs, the extended resource and unknown
    fields are compared.
    """
    new = {one.meta.name: _asks(one) for one in proposed}
    return {one.meta.name: one for one in stored if new.get(one.meta.name, _asks(one)) != _asks(one)}


def _asks(device_class: DeviceClass) -> object:
    configs = [(config.driver, config.parameters) for config in device_class.configs]
    return device_class.selectors, configs, device_class.extended_request, device_class.unsupported


def replay(
    inventory: Inventory,
    templates: Collection[Claim],
    drivers: Collection[str],
    before: Mapping[str, DeviceClass],
    controllers: Answers | None = None,
) -> Outlook:
    """Predict how workloads are affected if the DeviceClasses ``before`` change to those in ``inventory``."""

    def simulate(setting: Inventory) -> Outlook:
        trial, known = Trial(setting, drivers, lambda: True), known_objects(templates, controllers)
        walk = _ClassReplay(trial, setting, known, ())
        walk.classes = before.keys()
        return Outlook(tuple(sorted(set(walk.effects()))), walk.tried)

    outlook = simulate(inventory)
    if not outlook.effects:
        return outlook
    anyway = {(effect.kind, effect.name) for effect in simulate(_undone(inventory, before)).effects}
    return replace(outlook, effects=tuple(e for e in outlook.effects if (e.kind, e.name) not in anyway))


def _undone(inventory: Inventory, before: Mapping[str, DeviceClass]) -> Inventory:
    """Return the inventory with the DeviceClasses as they were ``before`` the change.

    Each class keeps its new choice of whether to convert its extended resource to claims. So both simulations
    convert the same pods.
    """

    def stored(view: object) -> object:
        if isinstance(view, DeviceClass) and view.meta.name in before:
            return replace(before[view.meta.name], converts=view.converts)
        return view

    return replace(inventory, setting=tuple((k, tuple(map(stored, views))) for k, views in inventory.setting))


class _ClassReplay(Replay):
    classes: Collection[str] = ()

    @override
    def effects(self) -> Iterator[Effect]:
        yield from self._converting_classes()
        running = []
        for pod in self._pods:
            yield from (found := list(self._of_pod(pod)))
            if not found and self._held(pod) and self._classes_of(c for _, c in self._entries(pod)):
                running.append(pod)
        yield from self._without_pods()
        yield from self._replaced(running)

    def _classes_of(self, claims: Iterable[Claim]) -> list[str]:
        specs = (spec for claim in claims for request in claim.requests for _, spec in request.alternatives())
        return sorted({spec.device_class for spec in specs if spec.device_class in self.classes})

    @override
    def _is_concerned(self, claim: Claim) -> bool:
        return bool(self._classes_of([claim]))

    @override
    def _on_empty_devices(self, claim: Claim, decision: Decision) -> Iterator[Obstacle]:
        classes = some(self._classes_of([claim]))
        reaches = ([self._trial.reach(spec) for _, spec in r.alternatives()] for r in claim.requests)
        if any(not any(one.managed or one.ordinary for one in ways) for ways in reaches):
            yield effects.after_change(classes, effects.NO_MATCH)
        else:
            yield from (effects.after_change(classes, one) for one in of_decision(decision, Cause))

    def _replaced(self, pods: list[Pod]) -> Iterator[Effect]:
        trial, ledger = self._trial, self._trial.state.ledger
        trial.take_holders(self._inventory)
        last = {d: pod.key for pod in pods for c in self._held(pod) for d in ledger.devices_of(c.meta.uid)}
        staying, renewed = set(last.values()), set[str]()
        for pod in sorted(pods, key=lambda pod: pod.key in staying):
            # A claim of several pods is allocated again only once, and only if its class changes.
            held = self._held(pod)
            kept = {
                c.meta.name
                for c in held
                if len(without_guard(c.reserved_for)) > 1 and not self._is_concerned(c)
            }
            done = {c.meta.name for c in held if c.meta.uid in renewed}
            given_up = [claim.meta.uid for claim in held if claim.meta.name not in kept | done]
            entries = [
                (replace(entry, generated=entry.claim not in kept), claim)
                for entry, claim in self._entries(pod)
                if entry.claim not in done
            ]
            with WhatIf(trial.state) as world:
                for uid in given_up:
                    world.hold(uid, ())
                decision = trial.decide_copy(pod, entries, keep=True)
                if not isinstance(decision, Unplaced):
                    world.keep()
                    renewed.update(given_up)
                    continue
            locked = any(finding.cause is Cause.LOCKED for finding in decision.diagnosis.counts())
            classes = some(self._classes_of(claim for _, claim in self._entries(pod)))
            obstacle = effects.after_change(classes, effects.OLD_LOCKS if locked else effects.NO_ROOM)
            yield Effect("pod", "/".join(pod.key), obstacle)
