"""Reads the controllers and claim templates that a command needs to decide which pods can be moved."""

from collections.abc import Container, Iterable, Iterator

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.api.keys import some
from sharing_affinity.api.sharing.extended_resources import shape_of
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.room_planner.survey import survey_steps
from sharing_affinity.engine.relocation import loose_among
from sharing_affinity.engine.workloads.reader import references
from sharing_affinity.simulator.simulation import Simulation
lazy from sharing_affinity.kube import workloads  # commands on files would pay 20 MiB for the HTTP client
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.kube.kinds import Kind


async def read(client: Client, simulation: Simulation) -> list[Kind]:
    """Read the controllers and claim templates of the relevant pods into the simulation.

    These are the pods of stored plans, the pods on devices that could be emptied, and the pending pods and
    their possible victims.

    Returns the kinds that cannot be read.
    """
    engine, objects = simulation.engine, simulation.engine.workload_objects
    await read_owners(client, simulation, {namespace for namespace, _ in simulation.pods})
    uses = {use.id: use for use in engine.reports.device_uses()}
    devices = [device.id for lock in loose_among(tuple(uses.values())) for device in lock.emptiable]
    if any(pod.claims for pod in simulation.pods.values()):
        # The operator or `rebalance` may move only some pods of a device. A plan needs their workloads.
        drivers = {driver for driver, _ in engine.reports.affinity_pools()}
        survey = at_once(survey_steps(engine.handle, drivers, lambda _: True))
        devices += (source.id for source in survey.sources)
    holds = (hold for device in dict.fromkeys(devices) for hold in uses[device].occupancy.holds)
    holders = [key for hold in holds for key in simulation.users.get((hold.namespace, hold.claim), ())]
    pods = [simulation.every_pod[key] for key in (*holders, *simulation.pods)] if holders else []
    # Whether a rollout can finish depends on its strategy, and on those of other rollouts.
    if any(key[0] in objects.rolling for key in simulation.pods):
        pods += (pod for one in set[Ref]().union(*objects.rolling.values()) for pod in objects.pods_of(one))
    ending = (pod for pod in simulation.every_pod.values() if pod.meta.deleting)
    pods += (pod for pod in ending if pod.controller.startswith(("StatefulSet/", "DaemonSet/")))
    refs = [*objects.wanted, *(ref for pod in pods if pod.claims for ref in references(pod))]
    answers = await workloads.read(client, [*refs, *_of_named_claims(simulation)])
    objects.note(answers, float("inf"))  # a command reads once
    return workloads.unread(answers)


def _of_named_claims(simulation: Simulation) -> Iterator[Ref]:
    """Yield the controllers of the pods that use a claim by name, and rank below a pending pod in priority.

    Such a pod may be evicted. Its controller's template shows whether a webhook has added the claim.
    """
    highest = max((pod.priority for pod in simulation.pods.values()), default=float("-inf"))
    for pod in simulation.every_pod.values():
        is_named = not pod.finished and not all(entry.generated for entry in pod.claims)
        if is_named and pod.priority < highest and (ref := controller_of(pod)):
            yield ref


async def read_makers(client: Client, simulation: Simulation, pods: Iterable[Pod]) -> None:
    """Read the controllers and claim templates of running pods, which say whether these pods can move."""
    objects = simulation.engine.workload_objects
    refs = {ref for pod in pods if pod.claims and pod.node_name for ref in references(pod)}
    if unknown := sorted(ref for ref in refs if ref not in objects.views):
        objects.note(await workloads.read(client, unknown), float("inf"))


async def read_owners(client: Client, simulation: Simulation, namespaces: Container[str]) -> None:
    """Read the chain of owners of each pod in these namespaces, up to the topmost controller."""
    objects = simulation.engine.workload_objects
    while refs := [ref for ref in objects.owners.wanted if ref.namespace in namespaces]:
        objects.note(await workloads.read(client, refs), float("inf"))


def missing(simulation: Simulation) -> Iterator[str]:
    """Yield a warning that names the controllers and templates that were needed but are not known."""
    objects = simulation.engine.workload_objects
    # The operator makes the templates of extended resources itself.
    if names := sorted(str(ref) for ref in objects.wanted if not shape_of(ref.name)):
        yield f"pods stay on their devices, because these objects are not known: {some(names)}"
