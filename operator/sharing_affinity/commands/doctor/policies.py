"""The checks of ``sharing-affinity doctor`` for the admission policies.

A policy can exist and refuse nothing: its parameter may be missing or out of date, and the API server ignores
that in silence. So each policy gets a request that it has to stop, as a dry run. Only the existence is
checked of those that judge the operator's own account, warn, or need a stored claim.
"""

from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.checks.snapshot import load
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports import fenced_drivers
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.kube import kinds
from sharing_affinity.kube.client import JSON_CONTENT, MERGE_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, POLICIES, TAINT_RULES, TEMPLATES
from sharing_affinity.simulator.api_server import admission

_ADMISSION: Final = (POLICIES, kinds.BINDINGS, kinds.MUTATING_POLICIES, kinds.MUTATING_BINDINGS)
_PUBLISHED: Final = (kinds.CLASSES, kinds.SLICES, kinds.METADATA, kinds.DRIVERS, TAINT_RULES)
_NAMESPACES: Final = ("default", "kube-public", "kube-node-lease", "kube-system")
"""Namespaces that every cluster has. The dry runs use the first that is not exempt from the policies."""
_PARAMETER: Final = (kinds.CLASSES.kind, policy_parameter.NAME)
_PROBE: Final = f"{names.GROUP}/probe"
_APPLY_AGAIN: Final = "apply the operator's manifests again (Helm: policies.enabled)"
_CHECK_LEADER: Final = (
    f"check that an operator leads, and may write DeviceClass {_PARAMETER[1]}; {_APPLY_AGAIN}"
)


class _Attempt(NamedTuple):
    """A forbidden API request that ``doctor`` sends as a dry run, to test the admission policy ``policy``.

    The policy has to refuse the request, or to change the object so that ``corrected`` returns True for it.
    """

    policy: str
    what: str
    path: str
    body: ReadOnlyJSON
    method: str = "POST"
    remedy: str = _APPLY_AGAIN
    corrected: Callable[[ReadOnlyJSON], bool] = lambda _: False


async def check(reader: ClusterReader, options: Options) -> AsyncIterator[CheckResult]:
    """Check that the admission policies exist, and that they stop forbidden requests in dry runs."""
    stored = await reader.read(_ADMISSION)
    objects = await reader.read(replace(kind, optional=True) for kind in _PUBLISHED)
    classes, drivers, tainted = _fenced(objects, options)
    rules = [raw for raw in objects if raw["kind"] == TAINT_RULES.kind and _is_own(raw)]

    absent = _absent(stored)
    findings = [*map(_unprotected, filter(_is_unprotected, rules))]
    if absent:
        found = f"missing or not enforced: {some(sorted(absent))}"
        findings.append(CheckResult("policies", WRONG, found, _APPLY_AGAIN))
    exempt = admission.exempt_namespaces(stored)
    namespace = next((name for name in _NAMESPACES if name not in exempt), _NAMESPACES[0])
    attempts = [
        *_on_claims(namespace),
        *_on_fences(namespace, sorted(classes), sorted(drivers)),
        *(_on_rule(rule) for rule in rules if not _is_unprotected(rule)),
    ]
    findings += await _try(reader.client, [attempt for attempt in attempts if attempt.policy not in absent])
    if all(finding.verdict != WRONG for finding in findings):
        tried = "" if findings else f", and stop {len(attempts)} wrong requests in a dry run"
        yield CheckResult("policies", OK, f"all admission policies exist and are bound{tried}")
    for finding in findings:
        yield finding
    if unnamed := sorted(tainted - drivers):
        found = f"only the taint keeps other schedulers from driver {some(unnamed)}"
        yield CheckResult(
            "policies", WARNING, found, "add the driver to the operator's --self-tainting-drivers"
        )


def _fenced(objects: Sequence[dict[str, Any]], options: Options) -> tuple[frozenset[str], set[str], set[str]]:
    """Return the names of the DeviceClasses and of the drivers that the admission policies must protect.

    The third result has the drivers of which a device has the fence taint.
    """
    engine, _ = load(objects, options)
    classes, pools = engine.reports.classes_and_pools()
    found = fenced_drivers.find(fenced_drivers.Declarations.of(engine.reports.inventory()), pools, ())
    drivers = {driver.name for driver in fenced_drivers.in_force(found, ())}
    # Only the parameter shows which self-tainting drivers are named.
    for raw in objects:
        if (raw["kind"], raw["metadata"]["name"]) == _PARAMETER:
            drivers |= policy_parameter.fenced_drivers(raw)
    tainted = {pool.driver for pool in pools if any(device.fenced for device in pool.listed)}
    return FencedClasses().find(classes, pools), drivers, tainted


def _absent(stored: Sequence[ReadOnlyJSON]) -> set[str]:
    """Return the names of the admission policies that are missing, or not bound with the right action."""
    actions = {
        (raw["kind"], raw["metadata"]["name"]): set(raw["spec"].get("validationActions", ()))
        for raw in stored
    }
    return {
        shipped["metadata"]["name"]
        for shipped in admission.manifests()
        if (found := actions.get((shipped["kind"], shipped["metadata"]["name"]))) is None
        or not found.issuperset(shipped["spec"].get("validationActions", ()))
    }


def _is_own(rule: ReadOnlyJSON) -> bool:
    driver = (rule["spec"].get("deviceSelector") or {}).get("driver", "")
    taint = rule["spec"]["taint"]
    is_fence = (taint["key"], taint["effect"]) == (names.FENCE_KEY, names.FENCE_EFFECT)
    return is_fence and rule["metadata"]["name"] == names.fence_rule(driver)


def _is_unprotected(rule: ReadOnlyJSON) -> bool:
    return (rule["metadata"].get("annotations") or {}).get(names.UNPROTECTED_ANNOTATION) == "true"


def _unprotected(rule: ReadOnlyJSON) -> CheckResult:
    name = rule["metadata"]["name"]
    found = f"DeviceTaintRule {name} is marked unprotected, so it can be deleted or weakened"
    remedy = f"run `kubectl annotate devicetaintrule {name} {names.UNPROTECTED_ANNOTATION}-`"
    return CheckResult("policies", WRONG, found, remedy)


def _claim(
    device_class: str = "doctor", toleration: ReadOnlyJSON | None = None, **metadata: ReadOnlyJSON
) -> ReadOnlyJSON:
    request = {"deviceClassName": device_class, "tolerations": [toleration] if toleration else []}
    spec = {"devices": {"requests": [{"name": "doctor", "exactly": request}]}}
    return {"metadata": {"generateName": "doctor-", **metadata}, "spec": spec}


def _template(claim: ReadOnlyJSON, **metadata: ReadOnlyJSON) -> ReadOnlyJSON:
    inherited = {key: value for key, value in claim["metadata"].items() if key != "generateName"}
    return {"metadata": {"generateName": "doctor-", **metadata}, "spec": {**claim, "metadata": inherited}}


def _on_claims(namespace: str) -> Iterator[_Attempt]:
    claims, templates = (replace(kind, within=namespace).path for kind in (CLAIMS, TEMPLATES))
    tolerant = _claim(toleration={"key": names.FENCE_KEY, "operator": "Exists"})
    annotated = _claim(annotations={_PROBE: ""})
    for policy, what, claim in (
        ("sharing-affinity-fence", "that tolerates the taint", tolerant),
        ("sharing-affinity-record", "with an annotation of the operator", annotated),
    ):
        yield _Attempt(f"{policy}-claims", f"a claim {what}", claims, claim)
        yield _Attempt(f"{policy}-templates", f"a template {what}", templates, _template(claim))
    misspelt = _claim(labels={names.STRATEGY_LABEL: "doctor"})
    yield _Attempt("sharing-affinity-strategy", "a claim with an unknown strategy", claims, misspelt)
    yield _Attempt(
        "sharing-affinity-restored-claims",
        "a new claim with the operator's annotation",
        claims,
        _claim(annotations={names.RECORD_ANNOTATION: "{}"}),
        corrected=lambda answer: names.RECORD_ANNOTATION not in answer["metadata"].get("annotations", {}),
    )
    yield _Attempt(
        "sharing-affinity-strategy-templates",
        "a template whose claims would lack its strategy",
        templates,
        _template(_claim(), labels={names.STRATEGY_LABEL: names.NEVER_SET_LOCK}),
        corrected=lambda answer: names.STRATEGY_LABEL in answer["spec"].get("metadata", {}).get("labels", {}),
    )


def _on_fences(namespace: str, classes: Sequence[str], drivers: Sequence[str]) -> Iterator[_Attempt]:
    claims = replace(CLAIMS, within=namespace).path
    for name in classes:
        what = f"a claim for DeviceClass {name} that tolerates every taint"
        claim = _claim(name, {"operator": "Exists"})
        yield _Attempt("sharing-affinity-fence-tolerations", what, claims, claim, remedy=_CHECK_LEADER)
    for name in drivers:
        what, claim = f"another allocator for driver {name}", _claim(labels={_PROBE: name})
        yield _Attempt("sharing-affinity-fence-allocations", what, claims, claim, remedy=_CHECK_LEADER)


def _on_rule(rule: ReadOnlyJSON) -> _Attempt:
    name = rule["metadata"]["name"]
    path = replace(TAINT_RULES, group_version=rule["apiVersion"]).item("", name)
    what, patch = f"a change that weakens DeviceTaintRule {name}", {"spec": {"taint": {"effect": "None"}}}
    return _Attempt("sharing-affinity-keep-rules", what, path, patch, "PATCH")


async def _try(client: Client, attempts: Sequence[_Attempt]) -> list[CheckResult]:
    """Send each forbidden request as a dry run, and return a finding for each request that is admitted.

    One more finding covers all requests that fail for another reason than the operator's policies.
    """
    findings, untried = [], {}
    for attempt in attempts:
        content_type = MERGE_PATCH if attempt.method == "PATCH" else JSON_CONTENT
        try:
            answer = await client.request(
                attempt.method,
                attempt.path,
                params={"dryRun": "All"},
                body=attempt.body,
                content_type=content_type,
            )
        except (ApiError, NoAnswerError) as error:
            if "ValidatingAdmissionPolicy 'sharing-affinity-" not in str(error):
                untried[attempt.policy] = str(error)
            continue
        if not attempt.corrected(answer):
            findings.append(
                CheckResult("policies", WRONG, f"{attempt.policy} admits {attempt.what}", attempt.remedy)
            )
    if untried:
        found = f"cannot try {some(sorted(untried))}: {next(iter(untried.values()))}"
        findings.append(CheckResult("policies", UNKNOWN, found, "ask a cluster administrator"))
    return findings
