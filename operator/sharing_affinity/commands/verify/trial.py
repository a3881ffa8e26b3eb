"""The steps of ``sharing-affinity verify``.

A step is wrong only with proof: the pod had the device of a test pod that still ran. A pod that waits, ends
or is refused for any other reason says nothing about the driver, and ends the test with ``unknown``.
"""

import asyncio
import contextlib
import signal
import sys
import time
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.checks.findings import OK, UNKNOWN, WRONG, CheckResult
from sharing_affinity.commands.verify import outcomes, planning
from sharing_affinity.commands.verify.outcomes import PodState
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, ESSENTIAL, EVENTS, NAMESPACES, PODS, Kind
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError
from sharing_affinity.runtime import preflight
lazy from sharing_affinity.kube.client import Client

PATIENCE: Final = 120.0
"""The timeout of each step, in seconds. The kubelet retries a driver after 60 to 90 seconds."""
RECOVERY: Final = 30.0
"""Seconds for which a driver's error counts as temporary. The kubelet can retry within a few seconds."""
SETTLE: Final = 3.0
"""Seconds until the operator has seen an allocation that it did not make."""
DEPLOYMENTS: Final = Kind("Deployment", "apps/v1", "deployments", namespaced=True)
LAST_STEP: Final = "refuse"
_NOT_YET: Final = ('serviceaccount "default" not found', "status unknown for quota")
"""Errors of the API server that stop once the controllers have seen a new namespace."""
_RIVAL: Final = "somebody else's pod uses the devices"
_OWN_SETTINGS: Final = "use settings that no other pod has, and run this when no pod waits for a device"

type Verdict = tuple[str, str, str]
"""The result of a step: the verdict, the message and the remedy of its finding."""


class _InconclusiveError(Exception):
    """A step of the test ended without showing whether the driver works."""

    def __init__(self, found: str, remedy: str = "run this again") -> None:
        super().__init__(found, remedy)


async def check(
    client: Client,
    driver: str,
    configs: Sequence[Any],
    *,
    device_class: str | None,
    image: str | None,
    yes: bool,
) -> list[CheckResult]:
    """Test a driver with real pods, and return the findings up to the first that is not ok.

    Raises `CommandError` if the test cannot start.
    """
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
    for name in ("SIGTERM", "SIGHUP", "SIGBREAK"):
        if hasattr(signal, name):
            signal.signal(getattr(signal, name), signal.default_int_handler)
    try:
        for namespace in trial.namespaces:
            await client.request("POST", NAMESPACES.path, body={"metadata": {"name": namespace}})
        return await trial.run(yes)
    finally:
        await asyncio.gather(*map(trial.delete_namespace, trial.namespaces))


async def _operator_image(client: Client) -> str:
    label = {"labelSelector": "app.kubernetes.io/name=sharing-affinity-operator"}
    for found in (await client.request("GET", DEPLOYMENTS.path, params=label))["items"]:
        return str(found["spec"]["template"]["spec"]["containers"][0]["image"])
    raise CommandError("Deployment sharing-affinity-operator not found; install the operator, or set --image")


@dataclass(slots=True)
class Trial:
    """One run of ``verify``: starts real pods in temporary namespaces, and checks how they share a device."""

    client: Client
    plan: planning.VerificationPlan
    image: str
    namespace: str = field(default_factory=lambda: f"{names.VERIFY}-{uuid.uuid4().hex[:6]}")
    _first: Mapping[str, Any] = field(default_factory=dict, init=False)
    """The allocation that the first pod had."""

    @property
    def namespaces(self) -> list[str]:
        return sorted({self.namespace, self._namespace_of("other")})

    def _namespace_of(self, name: str) -> str:
        return self.plan.namespace(self.namespace, int(name == "other"))

    async def run(self, force: bool) -> list[CheckResult]:
        """Run the steps start, share, separate, take over and refuse until one is not ok.

        Return their findings.

        The last step runs only with ``force``. It bypasses the operator to see whether the driver refuses
        other settings.
        """
        steps: dict[str, Callable[[], Awaitable[Verdict]]] = {
            "start": self._start,
            "share": self._share,
            "separate": self._separate,
            "take over": self._take_over,
            LAST_STEP: lambda: self._refuse(force),
        }
        findings = []
        for name, step in steps.items():
            try:
                findings.append(CheckResult(name, *await step()))
            except _InconclusiveError as error:
                findings.append(CheckResult(name, UNKNOWN, *error.args))
            except ApiError as error:
                found = f"the API server refuses the test: {error.message}"
                findings.append(CheckResult(name, UNKNOWN, found, f"allow it in namespaces {names.VERIFY}-*"))
            if findings[-1].verdict != OK:
                break
        return findings

    async def _start(self) -> Verdict:
        self.say(f"starting a pod on node {self.plan.node}, with {self.plan.devices()}")
        await self.start("first", 0)
        first = await self._decided("first")
        if not first.prepared:
            remedy = "give settings and capacity requests that the driver accepts, or read its log"
            raise _InconclusiveError(f"pod first: {first.message}", remedy)
        self._first = first.allocation
        return OK, "a pod got the devices", ""

    async def _share(self) -> Verdict:
        self.say("starting a pod with equal settings")
        await self.start("second", 0)
        second = await self._decided("second")
        await self._beside("second", second, "first")
        if second.prepared:
            return OK, "a pod with equal settings shares them", ""
        if await self._shared(second.allocation):
            raise _InconclusiveError(f"pod second: {_RIVAL}", _OWN_SETTINGS)
        return WRONG, f"pod second: {second.message}", "read the driver's log"

    async def _separate(self) -> Verdict:
        differs = self.plan.policy() or "with other settings"
        self.say(f"deleting the first pod, starting one {differs}")
        await self._end("first")
        await self.start("other", 1)
        other = await self._until("other", lambda seen: seen.waits or bool(seen.allocation))
        if not other.allocation:
            return OK, f"a pod {differs} waits", ""
        await self._beside("other", other, "second")
        return WRONG, f"pod other: it got devices that a pod {differs} uses", self._doctor

    async def _take_over(self) -> Verdict:
        self.say("deleting the second pod")
        await self._end("second")
        other = await self._decided("other")
        if not other.prepared and self.plan.policy():
            raise _InconclusiveError(f"pod other: {other.message}", "read the driver's log")
        if not other.prepared:
            remedy = "give these settings first; if 'start' is ok then, the driver does not reset its devices"
            raise _InconclusiveError(f"pod other: {other.message}", remedy)
        if not planning.common(other.allocation, self._first):
            raise _InconclusiveError("pod other: it got other devices")
        return OK, "it got the devices when the others had ended", ""

    async def _refuse(self, force: bool) -> Verdict:
        if differs := self.plan.policy():
            return UNKNOWN, f"does not apply: only the operator refuses a pod {differs}", ""
        if not force:
            return UNKNOWN, "not tested: does the driver refuse other settings?", "add --yes"
        if any(result.get("bindingConditions") for result in self._first["devices"]["results"]):
            # kube-scheduler would clear the allocation at once, because of its old timestamp.
            return UNKNOWN, "not tested: the devices have binding conditions", ""
        self.say("allocating the devices to a pod with other settings as well")
        if not await self.force("forced", 0):
            return UNKNOWN, f"not tested: {_RIVAL}", _OWN_SETTINGS
        forced = await self._until("forced", lambda seen: seen.prepared or seen.refusals > 0)
        await self._beside("forced", forced, "other")
        if not forced.prepared:
            return OK, f"the driver refuses other settings: {forced.answer}", ""
        careless = f"driver {self.plan.driver} does not refuse a pod whose settings differ from those in use"
        return WRONG, careless, "let nobody but the operator allocate its devices"

    @property
    def _doctor(self) -> str:
        return f"run 'sharing-affinity doctor --driver {self.plan.driver}'"

    def say(self, text: str) -> None:
        """Print a line of progress. Ignore write errors, so that the test continues and cleans up."""
        with contextlib.suppress(OSError):
            print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)

    async def start(self, name: str, config: int) -> None:
        """Create a test claim and its pod, both called ``name``. ``config`` is the sort of pod, 0 or 1."""
        await self._create(CLAIMS, self.plan.claim(name, config))
        await self._create(PODS, self.plan.pod(name, self.image, config))

    async def _create(self, kind: Kind, body: Any) -> Any:
        path = replace(kind, within=self._namespace_of(body["metadata"]["name"])).path
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                return await self.client.request("POST", path, body=body)
            except ApiError as error:
                if time.monotonic() > deadline or not any(text in error.message for text in _NOT_YET):
                    raise
            await asyncio.sleep(0.5)

    async def delete(self, kind: Kind, name: str) -> bool:
        """Delete an object of the test, and wait until it is gone. Returns False if it outlasts the timeout.

        Requests that get no answer are repeated.
        """
        path, deadline = kind.item(self._namespace_of(name), name), time.monotonic() + PATIENCE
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

    async def delete_namespace(self, name: str) -> None:
        self.say(f"deleting namespace {name}")
        if not await self.delete(NAMESPACES, name):
            self.say("the namespace still exists; 'kubectl describe namespace' says why")

    async def _end(self, pod: str) -> None:
        if not await self.delete(PODS, pod):
            raise _InconclusiveError(f"pod {pod} does not end", "read the logs of kubelet and driver")

    async def _decided(self, pod: str) -> PodState:
        """Wait until the driver has prepared a test pod's claim or has refused it for good.

        Return the pod's state.

        A refusal is final if the driver repeats it after `RECOVERY` seconds.
        """
        seen = await self._until(pod, lambda seen: seen.prepared or seen.refusals > 0, rivals=True)
        if seen.prepared:
            return seen
        self.say(f"pod {pod}: {seen.message}; waiting for the kubelet's next attempt")
        recovered = time.monotonic() + RECOVERY
        before = await self._until(pod, lambda seen: seen.prepared or time.monotonic() > recovered)
        return await self._until(pod, lambda seen: seen.prepared or seen.refusals > before.refusals)

    async def _until(self, pod: str, done: Callable[[PodState], bool], rivals: bool = False) -> PodState:
        """Wait until ``done`` accepts the state of a test pod, and return that state.

        Raises `_InconclusiveError` if the pod ends or the time runs out. With ``rivals``, also if it waits
        for devices that a pod from outside the test holds.
        """
        begun = looked = time.monotonic()
        while True:
            seen, now = await self._outcome(pod), time.monotonic()
            if seen.ended:
                raise _InconclusiveError(f"pod {pod}: {seen.message}")
            if done(seen):
                return seen
            if rivals and seen.waits and now > looked + SETTLE:
                if await self._shared(self.plan.allocation):
                    raise _InconclusiveError(f"pod {pod}: {_RIVAL}", _OWN_SETTINGS)
                looked = now
            if now > begun + PATIENCE:
                raise _InconclusiveError(f"pod {pod}: {seen.message}", self._doctor)
            await asyncio.sleep(0.5)

    async def _outcome(self, name: str) -> PodState:
        # The claim comes last: what the Events say of the kubelet then has its allocation.
        namespace = self._namespace_of(name)
        events = (await self.client.request("GET", replace(EVENTS, within=namespace).path))["items"]
        pod = await snapshot.get(self.client, PODS.item(namespace, name))
        claim = await snapshot.get(self.client, CLAIMS.item(namespace, name))
        return outcomes.of(pod, claim, events)

    async def _beside(self, pod: str, seen: PodState, holder: str) -> None:
        """Check that ``pod`` got a device of the pod ``holder``, and that ``holder`` still runs.

        Raises `_InconclusiveError` otherwise.
        """
        held = await self._outcome(holder)
        if held.ended:
            raise _InconclusiveError(f"pod {pod}: pod {holder} has ended")
        if not planning.common(seen.allocation, held.allocation):
            raise _InconclusiveError(f"pod {pod}: it got other devices")

    async def force(self, name: str, config: int) -> bool:
        """Create the claim and pod ``name``, and allocate them devices that are in use with other settings.

        This bypasses the operator, to see whether the driver refuses. The devices are those of the test pod
        ``other``. Returns False, and creates no pod, if a pod from outside the test uses them. That is
        checked again after the allocation, from when the operator gives the devices to no other pod.
        """
        other = await self._until("other", lambda seen: seen.prepared)
        # The settings of the first pod may come from its DeviceClass.
        devices = {**self._first["devices"], "results": planning.common(self._first, other.allocation)}
        held = {**self._first, "devices": devices}
        if await self._shared(held):
            return False
        body = self.plan.claim(name, config)
        body["metadata"]["finalizers"] = [names.DELETE_PROTECTION_FINALIZER]
        claim = await self._create(CLAIMS, body)
        claim["status"] = {"allocation": planning.conflicting(held, *self.plan.parameters(config))}
        path = CLAIMS.item(self.namespace, name, "status")
        await self.client.request("PUT", path, params={"fieldManager": names.VERIFY}, body=claim)
        await asyncio.sleep(SETTLE)
        if await self._shared(held):
            return False
        await self._create(PODS, self.plan.pod(name, self.image, config))
        return True

    async def _shared(self, held: Any) -> bool:
        return planning.used_by_others(await snapshot.read(self.client, (CLAIMS,)), self.namespace, held)
