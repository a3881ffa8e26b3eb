"""Prints the pods of a simulation. A message that several pods have is printed once."""

from collections.abc import Iterator, Sequence

from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.cli._printing import explanations, plans
from sharing_affinity.commands.explain.grouped_answers import without_own_names
from sharing_affinity.engine import Placed
from sharing_affinity.engine.types import PodKey
from sharing_affinity.process import tables
from sharing_affinity.simulator.simulation import Simulation


def show(simulation: Simulation, pods: Sequence[ReadOnlyJSON], *, wide: bool) -> None:
    """Print a row for each pod. Except with ``wide``, waiting replicas with equal messages share one."""
    tables.show("Pods", ("POD", "NODE", "REASON", "MESSAGE"), _rows(simulation, pods, wide))


def _rows(simulation: Simulation, pods: Sequence[ReadOnlyJSON], wide: bool) -> Iterator[tuple[str, ...]]:
    groups: dict[tuple[object, str], list[ReadOnlyJSON]] = {}
    for entry in pods:
        pod = simulation.every_pod[entry["namespace"], entry["name"]]
        text = without_own_names(simulation, pod, _message(simulation, pod.key, entry["message"]))
        is_replica = pod.controller and entry["node"] is None and not wide
        subject = (entry["namespace"], pod.controller, entry["reason"]) if is_replica else pod.key
        groups.setdefault((subject, text), []).append(entry)
    printed: dict[tuple[str, str], str] = {}
    for (_, text), (first, *others) in groups.items():
        name = plans.pod_name(first)
        message = _message(simulation, (first["namespace"], first["name"]), first["message"])
        if message and not wide and (earlier := printed.setdefault((first["namespace"], text), name)) != name:
            message = f"same as {earlier}"
        name += f" and {len(others)} more" if others else ""
        yield name, first["node"] or "-", explanations.event_reason(first) or "-", message


def _message(simulation: Simulation, key: PodKey, message: str) -> str:
    """Add the values that an Event leaves out. The caller has read the claims."""
    decision = simulation.decisions[key]
    if isinstance(decision, Placed) or decision.finding is None or not decision.finding.values:
        return message
    return message.replace(reason := str(decision.finding), f"{reason} ({decision.finding.values})", 1)
