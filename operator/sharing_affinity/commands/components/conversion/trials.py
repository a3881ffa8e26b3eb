"""Compares dry runs of a pod with and without the conversion of its extended resource.

If the API server does not convert a class yet, this module converts the pod. All webhooks then see the
converted pod, but in real use only reinvoked webhooks will. So a harmful change counts only if the namespace
has such a webhook.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.selectors import read_label_selector
from sharing_affinity.checks.findings import OK, UNKNOWN, WRONG, CheckResult
from sharing_affinity.commands.components.conversion import CHECK, EXTEND_RULE, OPT_OUT
from sharing_affinity.commands.components.conversion.samples import Sample, containers
from sharing_affinity.commands.components.dry_run import WEBHOOK_FAILED, dry_run
from sharing_affinity.kube import kinds, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, unless_forbidden
from sharing_affinity.simulator.api_server.extended_resources import converted, entries_of

MOST_SAMPLES: Final = 100
_AT_ONCE: Final = 8
_AMOUNTS: Final = (1, 16)
"""The numbers of devices that the dry runs request.

The second is above the usual maximum of a policy, and leaves room for devices that a webhook adds.
"""
_PLACEMENT: Final = ("nodeSelector", "affinity", "tolerations", "runtimeClassName", "schedulerName")
_WEBHOOKS: Final = kinds.Kind(
    "MutatingWebhookConfiguration", "admissionregistration.k8s.io/v1", "mutatingwebhookconfigurations"
)
_AGAIN: Final = "run doctor once the class has the label"


class _Result(NamedTuple):
    verdict: str
    found: str
    remedy: str = ""


class _NotTriedError(Exception):
    """The dry runs failed for an unrelated reason, so they say nothing about the conversion."""


async def check(
    client: Client,
    samples: Sequence[Sample],
    active: Collection[str],
    namespaces: Mapping[str, Mapping[str, str]],
) -> AsyncIterator[CheckResult]:
    """Create each sample pod as a dry run with and without the conversion, and yield the findings.

    ``active`` are the classes that the API server already converts. ``namespaces`` has the labels of each
    namespace.
    """
    slots = asyncio.Semaphore(_AT_ONCE)
    places: dict[_Result, set[str]] = defaultdict(set)
    untried: dict[str, str] = {}

    async def run(sample: Sample) -> None:
        late = list(_late_webhooks(webhooks or [], namespaces[sample.namespace], sample))
        try:
            async with slots:
                result = await _Trial(client, sample, sample.device_class.meta.name in active, late).run()
            places[result].add(sample.namespace)
        except (_NotTriedError, ApiError, NoAnswerError) as error:
            untried[sample.namespace] = str(error)

    if (webhooks := await unless_forbidden(snapshot.read(client, [_WEBHOOKS]))) is None:
        remedy = f"repeat as a user who may create pods and list {_WEBHOOKS.plural}"
        yield CheckResult(
            CHECK, UNKNOWN, "no dry run has tried webhooks and policies: permission denied", remedy
        )
        return
    await asyncio.gather(*map(run, samples[:MOST_SAMPLES]))
    for (verdict, found, remedy), names in sorted(places.items()):
        yield CheckResult(CHECK, verdict, f"in namespace {some(sorted(names))}, {found}", remedy)
    by_hand = "try a pod of yours there with kubectl create --dry-run=server"
    if untried:
        found = f"no dry runs could be compared in namespace {some(sorted(untried))}: {untried[min(untried)]}"
        yield CheckResult(CHECK, UNKNOWN, found, by_hand)
    if rest := sorted({sample.namespace for sample in samples[MOST_SAMPLES:]}):
        found = f"only {MOST_SAMPLES} of {len(samples)} pods were tried; the others are in {some(rest)}"
        yield CheckResult(CHECK, UNKNOWN, found, by_hand)


class _Trial:
    """Creates one sample pod in dry runs, with and without the conversion, and compares the results.

    ``is_active`` says that the API server already converts the pod's extended resource. ``late`` names the
    webhooks that can run after the conversion.
    """

    def __init__(self, client: Client, sample: Sample, is_active: bool, late: Sequence[str]) -> None:
        self._client, self._sample, self._is_active, self._late = client, sample, is_active, late

    async def run(self) -> _Result:
        for amount in _AMOUNTS:
            if result := await self._compare(amount):
                return result
        return _Result(OK, f"dry runs with and without the conversion of {self._sample.resource} agree")

    async def _compare(self, amount: int) -> _Result | None:
        sample, is_active = self._sample, self._is_active
        plain, plain_refusal = await self._send(sample.pod(amount, exempt=is_active))
        pod = sample.pod(amount)
        got, refusal = await self._send(pod if is_active else self._converted(pod))
        subject = f"a pod with {sample.resource}: {amount}"
        if plain_refusal:
            if unrelated := (await self._send(sample.pod(0, exempt=is_active)))[1]:
                raise _NotTriedError(unrelated)
            found = f"{subject} is refused only without the conversion: {plain_refusal}"
            return None if refusal else _Result(WRONG, found, EXTEND_RULE)
        if refusal:
            found = f"{subject} is refused only with the conversion: {refusal}"
            if '" is invalid: ' not in refusal:
                return _Result(WRONG, found, f"let the rule accept the pod's claim, or {OPT_OUT}")
            if is_active or self._late:
                return self._by_webhook(WRONG, found)
            found = "a webhook makes pods with claims invalid, so the conversion cannot be imitated"
            return _Result(UNKNOWN, found, _AGAIN)
        if plain and got and (is_active or self._late):
            wanted, actual = self._essence(self._converted(plain)), self._essence(got)
            if fields := [field for field in wanted if wanted[field] != actual[field]]:
                found = (
                    f"{subject} {'gets' if is_active else 'may get'} other {some(fields)} with the conversion"
                )
                return self._by_webhook(WRONG if is_active else UNKNOWN, found)
        return None

    async def _send(self, pod: JSON) -> tuple[JSON | None, str]:
        """Create a pod as a dry run. Return the admitted pod or None, and the reason for a refusal or "".

        A full quota does not count as a refusal: quotas come last in admission, and count the claim too.
        Raises `_NotTriedError` if the call of a webhook fails.
        """
        answer, refusal = await dry_run(self._client, self._sample.namespace, pod)
        if WEBHOOK_FAILED in refusal:
            raise _NotTriedError(refusal)
        return answer, "" if "exceeded quota: " in refusal else refusal

    def _by_webhook(self, verdict: str, found: str) -> _Result:
        if not self._late:
            return _Result(verdict, found, f"check the mutating webhooks and policies, or {OPT_OUT}")
        remedy = f"upgrade the webhook, set its reinvocationPolicy to Never, or {OPT_OUT}"
        found += f"; webhook {some(self._late)} runs after the conversion"
        return _Result(verdict, found, remedy if verdict == WRONG else _AGAIN)

    def _converted(self, pod: JSON) -> JSON:
        return {**pod, "spec": converted(_spec(pod), self._sample.device_class)}

    def _essence(self, pod: JSON) -> JSON:
        """Return the fields of an admitted pod in which two dry runs must agree.

        These are its requests for devices and, if the API server already converts pods, the fields that
        decide its node. Other fields can have generated names.
        """
        spec, entries = pod["spec"], entries_of(_spec(pod), self._sample.device_class)
        templates = {e["name"]: e.get("resourceClaimTemplateName") for e in spec.get("resourceClaims", ())}
        devices = set()
        for container in containers(spec):
            name, resources = container["name"], container["resources"]
            claims = (one for one in resources.get("claims", ()) if one["name"] in entries)
            devices |= {(name, templates[one["name"]], one.get("request")) for one in claims}
            if (amount := resources.get("limits", {}).get(self._sample.resource, "0")) != "0":
                devices.add((name, self._sample.resource, amount))
        return {"devices": devices} | {field: spec.get(field) for field in _PLACEMENT if self._is_active}


def _spec(pod: JSON) -> Reader:
    return Reader.document_of(pod, "Pod").obj("spec")


def _late_webhooks(
    configurations: Iterable[JSON], labels: Mapping[str, str], sample: Sample
) -> Iterator[str]:
    """Yield the names of the webhooks that may be reinvoked for the sample, ignoring matchConditions."""
    selected = {"namespaceSelector": labels, "objectSelector": sample.metadata.get("labels", {})}
    for raw in configurations:
        for webhook in Reader.document_of(raw, _WEBHOOKS.kind).each("webhooks"):
            if (
                webhook.text("reinvocationPolicy") == "IfNeeded"
                and all(read_label_selector(webhook.obj(key)).matches(of) for key, of in selected.items())
                and any(map(_is_for_new_pods, webhook.each("rules")))
            ):
                yield webhook.text("name")


def _is_for_new_pods(rule: Reader) -> bool:
    wanted = {"apiGroups": "", "resources": "pods", "operations": "CREATE"}
    return all({value, "*", "*/*"} & set(rule.texts(key)) for key, value in wanted.items())
