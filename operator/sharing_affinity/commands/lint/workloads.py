"""The findings of `lint` in Kubernetes' own kinds: pods, workloads, claims, templates and DeviceClasses."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION
from sharing_affinity.commands.lint.slices import LintFinding, finding
from sharing_affinity.simulator.api_server import claim_rules, validation
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.files.kinds import kubernetes_version


def refusals(documents: Sequence[Document], version: KubernetesVersion | None) -> Iterator[LintFinding]:
    """Find what the API server would refuse."""
    version = version or kubernetes_version(documents, DEFAULT_VERSION)
    too_long = claim_rules.too_long([document.raw for document in documents])
    for document in documents:
        for problem in validation.judge(document, version, too_long=too_long).refusals:
            yield finding(document, problem.path, "schema", problem.text)
