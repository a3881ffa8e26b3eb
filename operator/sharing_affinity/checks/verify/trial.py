"""The steps of ``sharing-affinity verify``."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
import time
import uuid
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import TYPE_CHECKING, Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.reasons import POD_CONDITION_REASONS, Reason
from sharing_affinity.checks.verdicts import OK, UNKNOWN, WRONG, Finding
from sharing_affinity.checks.verify import planning
from sharing_affinity.command_errors import NO_ACCESS, CommandError
from sharing_affinity.runtime import preflight
from sharing_affinity.runtime.kube import snapshot
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.kube.kinds import CLAIMS, ESSENTIAL, EVENTS, NAMESPACES, PODS, Kind

if TYPE_CHECKING:
    from sharing_affinity.runtime.kube.client import Client

PATIENCE: Final = 120.0
"""Seconds for each step."""
SETTLE: Final = 3.0
"""Seconds until the operator has seen an allocation that it did not make."""
DEPLOYMENTS: Final = Kind("Deployment", "apps/v1", "deployments", namespaced=True)
PREPARED, REFUSED, WAITS = "Prepared", "FailedPrepareDynamicResources", Reason.NO_NODE.value
"""What can happen to a pod. The last two are reasons of Events."""


async def check(
    client: Client,
    driver: str,
    configs: Sequence[Any],
    *,
    device_class: str | None,
    image: str | None,
    yes: bool,
) -> list[Finding]:
    """The findings, up to the first bad one. Raises `CommandError` if the test cannot start."""
    wanted = [("list", kind, "") for kind in (*ESSENTIAL, EVENTS, DEPLOYMENTS) if not kind.optional]
    wanted += product(("get", "create", "delete"), (NAMESPACES, PODS, CLAIMS), ("",))
    wanted += [("update", CLAIMS, part) for part in ("status", "binding") if yes]
    needed = [
        (verb, *kind.group_version.rpartition("/")[::2], kind.plural, sub) for verb, kind, sub in wanted
    ]
    if missing := await preflight.missing_permissions(client, needed):
        raise CommandError("\n".join(missing), NO_ACCESS)
    version = await snapshot.kubernetes_version(client)
    plan = planning.plan(await snapshot.read(client, ESSENTIAL), driver, configs, device_class, version)
    trial = Trial(client, plan, image or await _operator_image(client))
    # A closed terminal ends the test like Ctrl-C.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    findings = []
    try:
        await client.request("POST", NAMESPACES.path, body={"metadata": {"name": trial.namespace}})
        async for finding in _steps(trial, yes):
            findings.append(finding)
            if finding.verdict == WRONG:
                break
        return findings
    finally:
        trial.say(f"deleting namespace {trial.namespace}")
        if not await trial.delete(NAMESPACES, trial.namespace):
            trial.say("the namespace still exists; 'kubectl describe namespace' says why")


async def _operator_image(client: Client) -> str:
    label = {"labelSelector": "app.kubernetes.io/name=sharing-affinity-operator"}
    for found in (await client.request("GET", DEPLOYMENTS.path, params=label))["items"]:
        return str(found["spec"]["template"]["spec"]["containers"][0]["image"])
    raise CommandError("Deployment sharing-affinity-operator not found; install the operator, or set --image")


async def _steps(trial: Trial, force: bool) -> AsyncIterator[Finding]:
    trial.say("starting two pods with equal settings")
    await trial.start("first", 0)
    await trial.start("second", 0)
    yield await trial.expect("start", "first", PREPARED, "a pod got the devices")
    yield await trial.expect("share", "second", PREPARED, "a pod with equal settings shares them")
    trial.say("deleting the first pod, starting one with other settings")
    await trial.delete(PODS, "first")
    await trial.start("other", 1)
    yield await trial.expect("separate", "other", WAITS, "a pod with other settings waits")
    trial.say("deleting the second pod")
    await trial.delete(PODS, "second")
    yield await trial.expect("take over", "other", PREPARED, "it got the devices when the others had ended")
    if not force:
        yield Finding("refuse", UNKNOWN, "not tested: does the driver refuse other settings?", "add --yes")
        return
    trial.say("allocating the devices to a pod with other settings as well")
    if not await trial.force("forced", 0):
        found = "not tested: somebody else's pod shares the devices"
        yield Finding("refuse", UNKNOWN, found, "use settings that no other pod has")
        return
    state, message = await trial.outcome("forced", REFUSED)
    careless = f"driver {trial.plan.driver} does not refuse a pod whose settings differ from those in use"
    yield {
        REFUSED: Finding("refuse", OK, f"the driver refuses other settings: {message}"),
        PREPARED: Finding("refuse", WRONG, careless, "let nobody but the operator allocate its devices"),
    }.get(state, Finding("refuse", UNKNOWN, f"the driver was not asked: {message}", "run this again"))


@dataclass(slots=True)
class Trial:
    """The test's objects, in a namespace of its own."""

    client: Client
    plan: planning.Plan
    image: str
    namespace: str = field(default_factory=lambda: f"{names.VERIFY}-{uuid.uuid4().hex[:6]}")

    def say(self, text: str) -> None:
        """Show progress. If nobody reads it any more, the test goes on, and cleans up."""
        with contextlib.suppress(OSError):
            print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)

    async def start(self, name: str, config: int) -> None:
        """Create a claim and its pod."""
        await self._create(CLAIMS, self.plan.claim(name, config))
        await self._create(PODS, self.plan.pod(name, self.image))

    async def _create(self, kind: Kind, body: Any) -> Any:
        return await self.client.request("POST", replace(kind, within=self.namespace).path, body=body)

    async def delete(self, kind: Kind, name: str) -> bool:
        """Delete an object, also if the API server is away for a moment. Returns whether it is gone."""
        path, deadline = kind.item(self.namespace, name), time.monotonic() + PATIENCE
        method = "DELETE"
        while time.monotonic() < deadline:
            try:
                await self.client.request(method, path)
                method = "GET"
            except NoAnswerError as error:
                self.say(str(error))
            except ApiError as error:
                if error.status != 404:
                    raise
                return True
            await asyncio.sleep(0.5)
        return False

    async def expect(self, check: str, pod: str, wanted: str, good: str) -> Finding:
        """Whether this happens to a pod."""
        state, message = await self.outcome(pod, wanted)
        if state == wanted:
            return Finding(check, OK, good)
        remedy = f"run 'sharing-affinity doctor --driver {self.plan.driver}'"
        return Finding(check, WRONG, f"pod {pod}: {message}", remedy)

    async def outcome(self, pod: str, wanted: str) -> tuple[str, str]:
        """Wait until this has happened to a pod, or the driver has decided. Returns what has happened."""
        deadline = time.monotonic() + PATIENCE
        while True:
            state, message = await self._state(pod)
            if state in (wanted, PREPARED, REFUSED) or time.monotonic() > deadline:
                return state, message
            await asyncio.sleep(0.5)

    async def _state(self, name: str) -> tuple[str, str]:
        pod = await self.client.request("GET", PODS.item(self.namespace, name))
        conditions = {entry["type"]: entry for entry in pod["status"].get("conditions") or ()}
        # The kubelet prepares claims before it pulls the image, so the image does not matter.
        if conditions.get("PodReadyToStartContainers", {}).get("status") == "True":
            return PREPARED, "it got the devices"
        events = (await self.client.request("GET", replace(EVENTS, within=self.namespace).path))["items"]
        about = (event for event in events if event["regarding"]["name"] == name)
        # The driver's own words come last.
        notes = {
            event["reason"]: event.get("note", "").rpartition(f"ResourceClaim {name}: ")[2] for event in about
        }
        state = next((reason for reason in (REFUSED, *POD_CONDITION_REASONS) if reason in notes), "")
        scheduled = conditions.get("PodScheduled", {}).get("message")
        return state, notes.get(state) or scheduled or "its containers do not start"

    async def force(self, name: str, config: int) -> bool:
        """Allocate the devices of ``other`` to a new pod, if only test pods use them.

        Once the allocation is written, the operator gives the devices to nobody else. So the pod starts only
        after a second look.
        """
        held = (await self.client.request("GET", CLAIMS.item(self.namespace, "other")))["status"][
            "allocation"
        ]
        if await self._shared(held):
            return False
        body = self.plan.claim(name, config)
        body["metadata"]["finalizers"] = [names.DELETE_PROTECTION_FINALIZER]
        claim = await self._create(CLAIMS, body)
        claim["status"] = {"allocation": planning.conflicting(held, self.plan.configs[config])}
        path = CLAIMS.item(self.namespace, name, "status")
        await self.client.request("PUT", path, params={"fieldManager": names.VERIFY}, body=claim)
        await asyncio.sleep(SETTLE)
        if await self._shared(held):
            return False
        await self._create(PODS, self.plan.pod(name, self.image))
        return True

    async def _shared(self, held: Any) -> bool:
        return planning.used_by_others(await snapshot.read(self.client, (CLAIMS,)), self.namespace, held)
