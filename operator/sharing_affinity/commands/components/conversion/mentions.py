"""Finds the validating policies that mention a converted extended resource. Dry runs can miss them."""

import json
import re
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from typing import Any, Final

from sharing_affinity.checks.findings import UNKNOWN, WARNING, CheckResult
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.components.conversion import CHECK, EXTEND_RULE
from sharing_affinity.kube import kinds
from sharing_affinity.kube.kinds import Kind

_KINDS: Final = (
    kinds.POLICIES,
    Kind("ConstraintTemplate", "templates.gatekeeper.sh/v1", "constrainttemplates", optional=True),
    Kind("ClusterPolicy", "kyverno.io/v1", "clusterpolicies", optional=True),
    Kind("Policy", "kyverno.io/v1", "policies", namespaced=True, optional=True),
    Kind("ValidatingPolicy", "policies.kyverno.io/v1", "validatingpolicies", optional=True),
)


async def check(reader: ClusterReader, resources: Sequence[str]) -> AsyncIterator[CheckResult]:
    sight = await reader.look(_KINDS)
    for finding in findings(sight.objects, resources):
        yield finding
    if unseen := ", ".join(kind.resource for kind in sight.unseen):
        yield CheckResult(
            CHECK, UNKNOWN, f"cannot list {unseen}: permission denied", "ask a cluster administrator"
        )


def findings(policies: Iterable[dict[str, Any]], resources: Sequence[str]) -> Iterator[CheckResult]:
    """Yield a warning for each policy that mentions one of the extended ``resources``.

    A policy that also mentions ``resourceClaims`` counts as adapted to the conversion.
    """
    for raw in policies:
        text, metadata = json.dumps(raw.get("spec")), raw["metadata"]
        name = "/".join(filter(None, (metadata.get("namespace"), metadata["name"])))
        for resource in resources:
            if re.search(rf"{re.escape(resource)}(?![-.]?\w)", text) and "resourceClaims" not in text:
                found = f"{raw['kind']} {name} mentions {resource}, which converted pods do not name"
                yield CheckResult(CHECK, WARNING, found, EXTEND_RULE)
