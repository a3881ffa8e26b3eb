"""Collects the objects of a cluster for the catalog of checks, in ``doctor`` and ``preflight -f``.

Some kinds need more rights than most callers have. The checks go on without them, and a finding names them.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.checks import kueue
from sharing_affinity.checks.autoscaling import autoscalers, scaling
from sharing_affinity.checks.findings import UNKNOWN, CheckResult
from sharing_affinity.checks.snapshot import KUEUE
from sharing_affinity.commands.cluster import leadership
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.kube import kinds, snapshot, workloads
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import Kind

_NODE_POOLS: Final = Kind("NodePool", "karpenter.sh/v1", "nodepools", optional=True)
_KUEUE: Final = (
    Kind("ResourceFlavor", "kueue.x-k8s.io/v1beta2", "resourceflavors"),
    Kind("Topology", "kueue.x-k8s.io/v1beta2", "topologies", optional=True),
)
_KUEUE_WORKLOADS: Final = Kind("Workload", "kueue.x-k8s.io/v1beta2", "workloads", namespaced=True)
_DEFINITIONS: Final = Kind("CustomResourceDefinition", "apiextensions.k8s.io/v1", "customresourcedefinitions")
_KUEUE_SERVICE: Final = {"namespace": "kueue-system", "name": "kueue-webhook-service"}


class CheckedObjects:
    """Reads and collects the objects for the checks. ``lacks`` has the kinds that could not be read."""

    def __init__(self, reader: ClusterReader) -> None:
        self._reader, self._client = reader, reader.client
        self._taken: set[str] = set()
        self._refused: dict[str, None] = {}
        self.objects: list[JSON] = []
        self.lacks = {KUEUE}
        self.operator_namespace = ""

    async def require(self, needed: Iterable[Kind]) -> None:
        """List the ``needed`` kinds, and add their objects to ``objects``.

        A kind that the cluster does not serve counts as empty. Raises `ApiError`, also for a missing
        permission, and `NoAnswerError`.
        """
        needed = [replace(kind, optional=True) for kind in needed]
        self._taken.update(kind.kind for kind in needed)
        self.objects += await self._reader.read(needed)

    async def workloads(self) -> list[CheckResult]:
        """Read pods, workloads, namespaces, claim templates and DeviceClasses.

        Returns a finding if some of these kinds cannot be read.
        """
        for kind in (kinds.CLASSES, kinds.TEMPLATES, kinds.NAMESPACES, kinds.PODS, *workloads.WORKLOADS):
            await self.all(kind)
        return self.gaps("workloads")

    async def neighbours(self, lease: str | None) -> list[CheckResult]:
        """Read the objects that show how autoscalers and Kueue are set up, and add them to ``objects``.

        Returns findings for the objects that cannot be read. ``lease`` is the value of ``--lease``, by which
        the operator's namespace is found.
        """
        deployments = workloads.KINDS["Deployment"]
        for kind in (kinds.NODE_GROUPS, kinds.NODES, _NODE_POOLS, deployments, kinds.CLASSES, kinds.QUOTAS):
            await self.all(kind)
        await self.named(kinds.CONFIG_MAPS, autoscalers.STATUS.name, autoscalers.STATUS.namespace)
        return [*self.gaps(scaling.CHECK), *await self._kueue(lease), *self.gaps(kueue.CHECK)]

    async def autoscaler(self) -> str:
        """Return the name of the cluster's autoscaler for ``explain``, or an empty string if none is found.

        Only objects that are quick to read are used.
        """
        status = await self.named(kinds.CONFIG_MAPS, autoscalers.STATUS.name, autoscalers.STATUS.namespace)
        found = autoscalers.detect((), await self.all(_NODE_POOLS), (), bool(status)).found
        return autoscalers.TITLES[min(found)] if found else ""

    async def _kueue(self, lease: str | None) -> list[CheckResult]:
        with suppress(ApiError):
            if await snapshot.serves(self._client, _KUEUE[0]):
                self.lacks.remove(KUEUE)
        if KUEUE in self.lacks:
            return []
        try:  # Helm gives this namespace no label
            self.operator_namespace, _ = await leadership.locate(self._client, lease)
        except ApiError:
            self._refused["the operator's ClusterRoleBinding"] = None
        needed = [kinds.NAMESPACES, *_KUEUE]
        if kueue.waiting(await self.all(kinds.PODS) or ()):
            needed.append(_KUEUE_WORKLOADS)
        for kind in needed:
            await self.all(kind)
        # A search by name would also find a tenant's ConfigMap. Kueue's definitions name its Service.
        for definition in await self.named(_DEFINITIONS, "localqueues.kueue.x-k8s.io") or ():
            webhook = definition["spec"]["conversion"].get("webhook") or {}
            service = (webhook.get("clientConfig") or {}).get("service") or _KUEUE_SERVICE
            name = service["name"].removesuffix("-webhook-service") + kueue.CONFIG_SUFFIX
            if await self.named(kinds.CONFIG_MAPS, name, namespace := service["namespace"]) == []:
                missing = f"Kueue's configuration was not checked: there is no ConfigMap {namespace}/{name}"
                return [CheckResult(kueue.CHECK, UNKNOWN, missing, kueue.COMPARE)]
        return []

    async def all(self, kind: Kind) -> list[JSON] | None:
        """List and collect all objects of a kind. Return None if the API server refuses."""
        with suppress(ApiError):
            listed, found = await self._reader.visible(kind)
            if listed is not None:
                if kind.kind not in self._taken:
                    self.objects += found
                self._taken.add(kind.kind)
                return found
        self.lacks.add(kind.kind)
        self._refused[kind.resource] = None
        return None

    async def named(self, kind: Kind, name: str, namespace: str = "") -> list[JSON] | None:
        """Get and collect an object by name, and return it in a list that is empty if the object is missing.

        Returns None if the API server refuses.
        """
        try:
            found = await snapshot.get(self._client, kind.item(namespace, name))
        except ApiError:
            self._refused[f"{kind.resource}/{name}"] = None
            return None
        self.objects += (listed := [found] if found else [])
        return listed

    def gaps(self, check: str) -> list[CheckResult]:
        """Return a finding that names the resources that could not be read since the last call, if any.

        ``check`` is the name of the check under which the finding appears.
        """
        refused, self._refused = ", ".join(self._refused), {}
        remedy = "ask an administrator who has ClusterRole sharing-affinity-admin"
        found = f"not all was checked: cannot read {refused}"
        return [CheckResult(check, UNKNOWN, found, remedy)] if refused else []
