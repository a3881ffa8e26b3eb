"""Builds an engine for a command, which has all objects at once and can wait for CEL evaluations."""

from collections.abc import Iterable
from dataclasses import replace

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.engine.core import Engine
from sharing_affinity.engine.types import Applied, Options


def load(objects: Iterable[ReadOnlyJSON], options: Options, now: float) -> tuple[Engine, list[str]]:
    """Return a settled engine with these objects, and the problems of those that it has left out."""
    engine = Engine(options)
    problems = [str(problem) for raw in objects if (problem := engine.observe(Applied(raw), now).problem)]
    settle(engine)
    return engine, problems


def extract_all(engine: Engine) -> None:
    """Run all extractions that locks wait for."""
    while engine.extract(1000):
        pass


def settle(engine: Engine) -> None:
    """Run all extractions, and forget the changes, which only the operator reports."""
    extract_all(engine)
    engine.settle()


def with_pods(
    engine: Engine, options: Options, pods: Iterable[Pod], now: float, nodes: Iterable[Node] = ()
) -> Engine:
    """Return a new engine with the devices and claims of ``engine``, and with these pods and nodes.

    The new engine resumes the stored plans, as a newly started operator with these ``options`` would. So it
    knows which devices are closed or reserved.
    """
    options = replace(
        engine.state.options,
        lock_preemption=options.lock_preemption,
        repack=options.repack,
        reopen_after=options.reopen_after,
    )
    known, informed = engine.reports.inventory(), Engine(options, engine.state.extractions)
    informed.workload_objects.on_demand = True
    for kind, views in (("Node", nodes), *known.setting, ("ResourceClaim", known.claims), ("Pod", pods)):
        for view in views:
            informed.take(kind, view, now)
    informed.resume_plans(now)
    return informed
