"""Finds what the API server would refuse in pods, workloads, claims, their templates and DeviceClasses.

Whatever `kubectl apply` accepts must pass. A field that decides nothing about devices needs only its type.

A manifest gets all checks. An object of a dump was accepted once, perhaps by a newer Kubernetes than the one
whose fields are known. So it gets only the checks that hold in every version, as does a manifest for a newer
Kubernetes.

`simulate` only warns of what the API server refuses. One wrong manifest should not hide the answer for the
others, so only `--fail-on-pending` fails. The known fields come from the package `kubernetes`, as a generated
table, because importing its models takes a second.
"""

from collections.abc import Collection, Iterable, Iterator
from typing import Final, NamedTuple

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.simulator.api_server import claim_rules, fields, pod_rules, quoting, rules
from sharing_affinity.simulator.api_server.applying import without_nulls
from sharing_affinity.simulator.api_server.fields import UNKNOWN_FIELD, Problem
from sharing_affinity.simulator.files import kinds
from sharing_affinity.simulator.files.documents import Document, version_problem

_RULES: Final = {
    **dict.fromkeys(("Pod", *pod_rules.TEMPLATES), pod_rules.of_pod),
    **dict.fromkeys(claim_rules.SPECS, claim_rules.of_claim),
    "DeviceClass": claim_rules.of_class,
}
_VERSIONS: Final = {**kinds.VERSIONS, "CronJob": "batch/v1", "ReplicationController": "v1"}
_NEWER: Final = " in Kubernetes {}; for a newer cluster, set --kubernetes-version"


class Verdict(NamedTuple):
    """``refusals`` keep an object out of the cluster. ``doubts`` are likely mistakes in a dump."""

    refusals: tuple[Problem, ...] = ()
    doubts: tuple[Problem, ...] = ()


def is_checked(raw: JSON) -> bool:
    """Whether an object is of a kind that is checked, and no custom resource with the same name."""
    group = str(raw.get("apiVersion") or "").rpartition("/")[0]
    return raw["kind"] in _RULES and ("." not in group or _VERSIONS[raw["kind"]].startswith(f"{group}/"))


def judge(
    document: Document,
    version: KubernetesVersion,
    applied: JSON | None = None,
    too_long: Collection[tuple[str, str]] = (),
) -> Verdict:
    """Check an object. ``applied`` is the stored object with this one applied to it.

    ``too_long`` is the result of `claim_rules.too_long`.
    """
    raw = document.raw
    dumped = document.is_dumped
    if not is_checked(raw):
        return Verdict()
    raw, applied = without_nulls(raw), without_nulls(applied)
    found = list(fields.problems(raw))
    unknown = [one for one in found if one.text.startswith(UNKNOWN_FIELD)]
    # An edited copy cannot be applied anyway: the spec is immutable, or a controller owns it.
    is_fixed = (dumped and raw["kind"] in ("Pod", "ResourceClaim")) or claim_rules.is_generated(raw)
    if len(unknown) == len(found) and not is_fixed and not (applied and fields.has_wrong_types(applied)):
        found += _broken_rules(applied or raw, compiles=claim_rules.identity(raw) not in too_long)
    is_lenient = dumped or version > fields.version()
    found = [_worded(document, one) for one in found if not (is_lenient and one.may_be_newer)]
    doubts = tuple(one for one in found if dumped and one in unknown)
    return Verdict((*_wrong_version(document), *(one for one in found if one not in doubts)), doubts)


def _wrong_version(document: Document) -> Iterator[Problem]:
    given, right = document.raw.get("apiVersion"), _VERSIONS[document.raw["kind"]]
    # Of resource.k8s.io, clusters can serve several versions.
    is_served = right.startswith("resource.") and str(given).startswith("resource.k8s.io/")
    if given != right and (not is_served or version_problem(document)):
        yield Problem("apiVersion", f"must be {right}")


def _broken_rules(raw: JSON, *, compiles: bool) -> Iterable[Problem]:
    root = rules.Part(raw)
    metadata = root.obj("metadata")
    found = (
        *metadata.require("name"),
        *metadata.form("name", rules.NAME),
        *rules.labels(metadata.obj("labels")),
        *fields.missing(raw, raw["kind"]),
        *(_RULES[raw["kind"]](root) if compiles else claim_rules.of_claim(root, compiles=False)),
    )
    return dict.fromkeys(found)


def _worded(document: Document, problem: Problem) -> Problem:
    if problem.text == UNKNOWN_FIELD:
        return problem._replace(text=UNKNOWN_FIELD + _NEWER.format(fields.version()))
    return problem._replace(text=quoting.advised(document, problem.path, problem.text))
