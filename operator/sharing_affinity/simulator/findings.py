"""Runs the catalog of checks on the objects of files, and gives each finding its file and line."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.findings import WRONG, CheckResult, title
from sharing_affinity.checks.snapshot import LIVE, LOCKS, WORKLOADS, Snapshot, load, ref_of
from sharing_affinity.engine import Options
from sharing_affinity.simulator.api_server.applying import without_nulls
from sharing_affinity.simulator.files import naming
from sharing_affinity.simulator.files.documents import NAMESPACED, Document
from sharing_affinity.simulator.simulation import Simulation

_STOP_PODS: Final = ("IneffectiveConfig", "UnknownRequest")
_MANY: Final = ("ResourceClaim", "ResourceClaimTemplate", "Pod", *WORKLOADS)


def of_documents(documents: Iterable[Document]) -> list[CheckResult]:
    """Check files that may have invalid objects, and place no pod."""
    written = {ref_of(one.raw): one for one in identified(documents, "default")}
    objects = [without_nulls(one.raw) for one in written.values()]
    drivers = [ref.name for ref in written if ref.kind == names.DRIVER_KIND]
    engine, _ = load(objects, Options(fence_settle=0.0), adopted=drivers)
    return _checked(Snapshot(engine, objects, [LIVE]), written)


def of_simulation(simulation: Simulation, lacks: Collection[str] = ()) -> tuple[Snapshot, list[CheckResult]]:
    """Check the drivers that the files have to do with. Notes the manifests that would not work.

    A report on a dump leaves out the many claims, pods and workloads. `lint` and `simulate` check them.
    """
    lacks = [*lacks, *_MANY] if simulation.is_dump else lacks
    documents = [one for one in simulation.objects if one.raw["kind"] not in lacks]
    written = {ref_of(one.raw): one for one in documents if one.origin}
    of_cluster = ["CronJob"] if len(written) < len(documents) else []
    objects = (one.raw for one in documents)
    snapshot = Snapshot(simulation.engine, objects, [LIVE, *of_cluster, *lacks], simulation.now)
    if simulation.is_dump:
        snapshot.inventory = replace(snapshot.inventory, claims=(), pods=())
    snapshot.controllers = simulation.controllers
    found = _checked(snapshot, written)
    for one in found:
        is_fatal = one.code in _STOP_PODS or (one.code, one.verdict) == ("UnknownDriver", WRONG)
        if is_fatal and one.subject in simulation.manifests and title(one.subject) not in simulation.failed:
            simulation.failed.append(title(one.subject))
    return snapshot, found


def for_report(simulation: Simulation) -> list[CheckResult]:
    """Run the checks for a command that only reports, such as `locks`."""
    return of_simulation(simulation, [LOCKS])[1]


def identified(documents: Iterable[Document], namespace: str) -> Iterator[Document]:
    """Give objects a namespace and a UID, as an API server would. Those without a name are left out."""
    for document in documents:
        kind, given = document.raw["kind"], document.raw.get("metadata")
        if isinstance(given, dict) and isinstance(name := given.get("name"), str):
            is_namespaced = kind in (*NAMESPACED, "CronJob", "ReplicationController")
            within = str(given.get("namespace") or namespace) if is_namespaced else ""
            uid = given.get("uid") or naming.uid(f"{kind}/{within}/{name}")
            yield replace(
                document, raw={**document.raw, "metadata": {**given, "namespace": within, "uid": uid}}
            )


def _checked(snapshot: Snapshot, written: Mapping[Ref, Document]) -> list[CheckResult]:
    snapshot.drivers = sorted(snapshot.drivers_of(written))
    return [
        replace(one, where=written[one.subject].locate(one.path))
        if one.subject and one.subject in written
        else one
        for one in mistakes(snapshot)
    ]
