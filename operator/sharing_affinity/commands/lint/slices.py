"""The checks of `sharing-affinity lint`: schema, extractors, cost, and pools."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import override

from kubernetes_cel import Environment
from sharing_affinity.affinity import extraction, pools
from sharing_affinity.api import (
    AffinityDriver,
    BadObject,
    KubernetesVersion,
    MetadataSlice,
    ResourceSlice,
    TaintRule,
    fence_of,
    names,
    parse_affinity_driver,
    parse_metadata_slice,
    parse_slice,
    parse_taint_rule,
)
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION
from sharing_affinity.simulator.api_server import claim_rules, validation
from sharing_affinity.simulator.api_server.crd_schema import PLURALS, SchemaChecker, as_stored, schema_of
from sharing_affinity.simulator.api_server.quoting import advised
from sharing_affinity.simulator.files.documents import Document, version_problem
from sharing_affinity.simulator.files.kinds import kubernetes_version
from sharing_affinity.simulator.files.native_pools import assumed_fence

_OF_ONE_OBJECT = "Manifest"
KINDS = (names.SLICE_KIND, names.DRIVER_KIND, names.NODE_GROUP_KIND, "ResourceSlice")
"""The kinds that ``lint`` checks. The input must have at least one object of these kinds."""

type Verdicts = Sequence[tuple[Document, validation.Verdict]]


@dataclass(frozen=True, slots=True)
class LintFinding:
    """A problem that ``lint`` found.

    `rule` is schema, compile, cost, pool or native. `where` is `file:line`.
    """

    where: str
    kind: str
    name: str
    path: str
    rule: str
    message: str
    code: str = _OF_ONE_OBJECT

    @override
    def __str__(self) -> str:
        path = f" {self.path}" if self.path else ""
        tag = self.rule if self.code == _OF_ONE_OBJECT else self.code
        return f"{self.where}: {self.kind} {self.name}{path}: {self.message} [{tag}]"


def lint(
    documents: Sequence[Document],
    *,
    rule_fences: bool = False,
    version: KubernetesVersion | None = None,
    native: bool = False,
) -> list[LintFinding]:
    """Check the slices, SharingAffinityDrivers and node groups in the documents, and return all errors.

    The checks cover schemas, extractors, their cost, and whether each pool is usable. With ``native``, a pool
    whose extractors are in ResourceSlices needs no taint.
    """
    version = version or kubernetes_version(documents, DEFAULT_VERSION)
    findings: list[LintFinding] = []
    environment, checker = extraction.environment(), SchemaChecker()
    schemas = {kind: schema_of(plural) for kind, plural in PLURALS.items()}
    metadata: list[tuple[Document, MetadataSlice]] = []
    slices: list[tuple[Document, ResourceSlice]] = []
    rules: list[TaintRule] = []
    drivers: dict[str, AffinityDriver] = {}
    for document in documents:
        kind = document.raw.get("kind")
        if kind in schemas:
            found = [
                finding(document, path, "schema", message)
                for path, message in checker.check(as_stored(document.raw), schemas[kind])
            ]
            if document.raw.get("apiVersion") != names.API_VERSION:
                found.append(finding(document, "apiVersion", "schema", f"must be {names.API_VERSION}"))
            findings.extend(found)
            if kind == names.NODE_GROUP_KIND:
                continue
            try:
                parse = parse_metadata_slice if kind == names.SLICE_KIND else parse_affinity_driver
                parsed = parse(document.raw)
            except BadObject as problem:
                if not found:
                    findings.append(finding(document, problem.path, "schema", problem.problem))
                continue
            refusals = list(_extractors(document, parsed, environment))
            if isinstance(parsed, AffinityDriver):
                drivers[parsed.meta.name] = parsed
                refusals += _together(document, parsed, environment)
                if not found and not refusals:  # then the operator fences all pools of the driver
                    rules.append(parse_taint_rule(fence_of(parsed.meta.name, parsed.meta.uid)))
            else:
                metadata.append((document, parsed))
            findings.extend(refusals)
        elif kind == "ResourceSlice" and (unsupported := version_problem(document)):
            findings.append(finding(document, "apiVersion", "schema", unsupported))
        elif kind == "ResourceSlice":
            try:
                slices.append((document, member := parse_slice(document.raw)))
                findings += _extractors(document, member, environment)
            except BadObject as problem:
                findings.append(finding(document, problem.path, "schema", problem.problem))
        elif kind == "DeviceTaintRule":
            try:
                rules.append(parse_taint_rule(document.raw))
            except BadObject as problem:
                findings.append(finding(document, problem.path, "schema", problem.problem))
    findings.extend(_pools(metadata, slices, rules, drivers, environment, rule_fences, version, native))
    return findings


def finding(document: Document, path: str, rule: str, message: str) -> LintFinding:
    """Create a `LintFinding` for the field ``path`` of a manifest, with its file, line, kind and name."""
    meta = document.raw.get("metadata")
    name = meta.get("name") if isinstance(meta, dict) else None
    path = path.removeprefix("$.").lstrip(".")
    return LintFinding(
        where=document.locate(path),
        kind=str(document.raw.get("kind")),
        name=str(name or "(no name)"),
        path=path,
        rule=rule,
        message=advised(document, path, message),
    )


def _together(document: Document, found: AffinityDriver, environment: Environment) -> Iterator[LintFinding]:
    """Yield the problems of a driver's extractors as a set, such as their total cost."""
    for problem in pools.extractor_problems([found], pools.estimates(environment)):
        yield finding(document, problem.path, "pool" if problem.path else "cost", problem.message)


def _extractors(
    document: Document, found: MetadataSlice | ResourceSlice | AffinityDriver, environment: Environment
) -> Iterator[LintFinding]:
    declared = isinstance(found, AffinityDriver)
    for i, extractor in enumerate(found.extractors):
        if refusal := extraction.refusal(extractor, environment, declared=declared):
            yield finding(document, f"spec.sharingAffinity[{i}].expression", refusal.rule, refusal.message)


def _pools(
    metadata: Sequence[tuple[Document, MetadataSlice]],
    slices: Sequence[tuple[Document, ResourceSlice]],
    rules: Sequence[TaintRule],
    drivers: Mapping[str, AffinityDriver],
    environment: Environment,
    rule_fences: bool,
    version: KubernetesVersion,
    native: bool,
) -> Iterator[LintFinding]:
    estimate = pools.estimates(environment)
    members: dict[tuple[str, str], list[tuple[Document, ResourceSlice]]] = defaultdict(list)
    for document, member in slices:
        members[member.driver, member.pool].append((document, member))
    described: dict[tuple[str, str], list[tuple[Document, MetadataSlice]]] = defaultdict(list)
    for document, meta in metadata:
        described[meta.driver, meta.pool].append((document, meta))
    for driver, pool in sorted({*members, *described}):
        own, about = members[driver, pool], described[driver, pool]
        first = (about or own)[0][0]
        if any(member.devices or not member.extractors for _, member in own):
            assumed = native and any(member.extractors for _, member in own)
            judged = pools.validate(
                driver,
                pool,
                [member for _, member in own],
                [meta for _, meta in about],
                rules=[*rules, parse_taint_rule(assumed_fence(driver, pool))] if assumed else rules,
                rule_fences=rule_fences,
                declared=drivers.get(driver),
                estimate=estimate,
                version=version,
            )
            if judged.state not in (pools.PoolState.JOINED, pools.PoolState.STOCK):
                message = f"pool {driver}/{pool}: {judged.state}: {judged.message}"
                if judged.remedy:
                    message += f"; {judged.remedy}"
                if judged.state is pools.PoolState.MANAGED_BY_SCHEDULER:
                    message += f"; add --target native, or move the extractors to a {names.DRIVER_KIND}"
                yield finding(first, "", "pool", message)
            elif assumed and not judged.complete:  # its newest generation has no device to taint
                yield finding(first, "", "pool", f"pool {driver}/{pool}: {judged.message}")
        else:
            yield from _described_only(driver, pool, own or about, estimate)


def _described_only(
    driver: str,
    pool: str,
    about: Sequence[tuple[Document, MetadataSlice | ResourceSlice]],
    estimate: pools.Estimate,
) -> Iterator[LintFinding]:
    """Check the extractors and slice counts of a pool whose devices are not in the files."""
    newest = max(meta.generation for _, meta in about)
    documents = {id(meta): document for document, meta in about if meta.generation == newest}
    current = [meta for _, meta in about if meta.generation == newest]
    for problem in pools.extractor_problems(current, estimate):
        message = f"pool {driver}/{pool}: {problem.message}"
        rule = "pool" if problem.path else "cost"
        yield finding(documents[id(problem.owner)], problem.path, rule, message)
    counts = sorted({meta.count for meta in current})
    if len(counts) > 1:
        numbers = ", ".join(map(str, counts))
        message = f"pool {driver}/{pool}: its slices disagree on resourceSliceCount: {numbers}"
        yield finding(documents[id(current[-1])], "spec.pool.resourceSliceCount", "pool", message)


def verdicts_of(documents: Sequence[Document], version: KubernetesVersion | None) -> Verdicts:
    """Check built-in objects, such as claims, as the API server would."""
    version = version or kubernetes_version(documents, DEFAULT_VERSION)
    too_long = claim_rules.too_long([document.raw for document in documents])
    return [(document, validation.judge(document, version, too_long=too_long)) for document in documents]


def refusals(verdicts: Verdicts) -> Iterator[LintFinding]:
    """Yield the errors for which the API server would refuse these objects."""
    for document, verdict in verdicts:
        for problem in verdict.refusals:
            yield finding(document, problem.path, "schema", problem.text)
