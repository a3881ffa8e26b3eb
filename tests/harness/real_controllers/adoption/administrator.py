"""Does what `preflight` and docs/tasks/similar-pods.md say, and shows each report to the judge."""

import asyncio
import json
import re
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from harness.control_plane.adopted import DRIVERS
from harness.control_plane.operator import command
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.situations import LABEL, RENAMED, UNLABELLED
from harness.real_controllers.adoption.workloads import Workloads
from harness.real_controllers.player import PATIENCE
from harness.real_controllers.steps import Step

_REQUIRED = {"name": "tier", "podLabel": LABEL, "default": UNLABELLED}
_PREFERRED = _REQUIRED | {"preferred": True}
_ROUNDS = 12
"""The administrator gives up after this many rounds of moves."""
_POLL = 4
"""Beats between two reads of the driver's status."""


@dataclass
class Trial:
    """``log`` has each answer of `preflight`, with the tiers on the devices."""

    counts: Counter = field(default_factory=Counter)
    log: list[str] = field(default_factory=list)
    fault: str = ""


@dataclass(frozen=True)
class Advice:
    """What `preflight` says about a key."""

    key: dict
    mixed: list[str]
    fits: bool
    wrong: list[str]


class Administrator(Workloads):
    async def follow_the_page(self) -> Trial:
        self._trial, self._key = Trial(), None
        try:
            fits = await self.adopt()
            if self._history.renames:
                await self.add_second_label()
                await self._apply(await self._preflight(self._key | {"podLabel": RENAMED}))
            await self._replace_a_pod_of_each_workload()
            await self._compare_reports()
            if fits:
                judge.pods_are_apart(self._record)
        except judge.BrokenPromiseError as error:
            self._trial.fault = str(error)
        return self._trial

    async def adopt(self) -> bool:
        """Go from mixed to apart. Returns whether `preflight` said that the pods fit."""
        advice = await self._preflight(_PREFERRED)
        if advice.mixed:
            await self._apply(advice)
            await self._compare_reports()
        if not advice.fits:
            return False
        self._trial.counts.update({"fit": 1, "pods that fit": self._history.pods})
        for _ in range(_ROUNDS):
            await self._replace_pods_that_have_room()
            if (advice := await self._preflight(_REQUIRED)).mixed:
                await self._do(Step("separate", advice.mixed[0]))
                continue
            await self._allow_an_unavailable_replica()
            await self._apply(advice)
            if not judge.mixed(self._record):
                return True
            await self._apply(await self._preflight(_PREFERRED))
        raise judge.BrokenPromiseError("preflight said that the pods fit, but the steps do not end")

    async def _apply(self, advice: Advice) -> None:
        if advice.wrong:
            raise judge.BrokenPromiseError(f"preflight refuses a step of the page: {advice.wrong}")
        self._may_grow = "preferred" in advice.key
        await self.amid_churn(self._do(Step("apply", value=advice.key)))

    async def _allow_an_unavailable_replica(self) -> None:
        """With a required key, the surge pod of a rollout finds no room if its tier is full."""
        for name in (name for name, app in self._apps.items() if app.kind == "Deployment"):
            await self._change(name, "strategy", lambda _: {"rollingUpdate": {"maxUnavailable": 1}})

    async def _replace_pods_that_have_room(self) -> None:
        for _ in range(self._history.pods):
            if not (pod := next(filter(self._has_room, self._in_order(judge.mixed(self._record))), None)):
                return
            await self.amid_churn(self._move(pod))

    def _in_order(self, devices: set[str]) -> Iterator[dict]:
        """Yield the pods of the emptiest device first, and there those of the smallest tier."""
        holders, tiers = judge.holders(self._record), judge.tiers(self._record)
        for device in sorted(devices, key=lambda one: (len(holders[one]), one)):
            for tier, _ in reversed(Counter(tiers[device]).most_common()):
                yield from (pod for pod in holders[device] if judge.tier_of(pod) == tier)

    def _has_room(self, pod: dict) -> bool:
        in_use, history = judge.tiers(self._record).values(), self._history
        has_own = any({*tiers} == {judge.tier_of(pod)} and len(tiers) < history.slots for tiers in in_use)
        return has_own or len(in_use) < history.nodes * history.per_node

    async def _move(self, pod: dict) -> None:
        self._trial.counts["moves"] += 1
        await self.delete_pod(pod)

    async def _replace_a_pod_of_each_workload(self) -> None:
        """Each Job goes alone. It keeps no device for its next pod, so another tier could take that."""
        jobs = [name for name, app in self._apps.items() if app.kind == "Job"]
        for names in ([name for name in self._apps if name not in jobs], *([job] for job in jobs)):
            await asyncio.gather(*(self._do(Step("finish", name)) for name in names))
            await self.until_at_rest()

    # --- steps ---

    async def apply(self, key: dict) -> None:
        if self._key:
            await self._send("PATCH", f"{DRIVERS}/{self._nics.driver}", self._driver(key))
        else:
            await asyncio.to_thread(self._nics.create_cluster, DRIVERS, self._driver(key))
        self._key = key
        for _ in range(2 * PATIENCE // _POLL):
            if (ready := await self._condition("Ready")).get("status") == "True":
                return
            await self._clock.wait(_POLL)
        raise judge.BrokenPromiseError(f"the driver does not become ready: {ready}")

    async def separate(self, device: str) -> None:
        """Move pods off a cordoned device. Churn pauses: it could use up the room on the other devices."""
        self._trial.counts["cordons"] += 1
        pods, named = list(self._in_order({device})), ("device", device, "--driver", self._nics.driver)
        room = self._history.shares - self._history.slots - judge.used_shares(self._record) + len(pods)
        await self._command("cordon", *named)
        for pod in pods[:room]:
            if device in judge.mixed(self._record):
                await self._move(pod)
                await self.until_at_rest()
        await self._command("uncordon", *named)

    # --- reports ---

    async def _preflight(self, key: dict) -> Advice:
        with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
            print(json.dumps(self._driver(key)), file=file, flush=True)
            findings = await self._findings("preflight", "-f", file.name)
        text = _on_mixing(findings)
        wrong = [one["found"] for one in findings if one["verdict"] == "wrong"]
        self._trial.log += [str(judge.tiers(self._record)), f"preflight of {key}: {text}", *wrong]
        judge.reports_are_true(self._record, preflight=_number_in(text))
        return Advice(key, re.findall(r"[\w-]+/gpu\d", text), "do not fit" not in text, wrong)

    async def _compare_reports(self) -> None:
        """Commands have to be right at once. The operator's own reports may follow later."""
        driver = self._nics.driver
        pools = json.loads(await self._command("locks", "-o", "json"))["pools"]
        devices = (one for pool in pools if pool["driver"] == driver for one in pool["devices"])
        locks = sum(bool(one.get("mixed")) for one in devices)
        warning = _on_mixing(await self._findings("doctor", "--driver", driver))
        doctor = _number_in(warning) if warning else 0
        judge.reports_are_true(self._record, locks=locks, doctor=doctor)
        for _ in range(PATIENCE // _POLL):
            separated = await self._condition("PodsSeparated")
            condition = 0 if separated.get("status") == "True" else _number_in(separated.get("message", ""))
            if condition == (metric := await self._operator.mixed_devices(driver)) == locks:
                break
            await self._clock.wait(_POLL)
        judge.reports_are_true(self._record, condition=condition, metric=metric)

    async def _condition(self, kind: str) -> dict:
        """Return a condition of the driver's present spec, or an empty one."""
        stored = await self._send("GET", f"{DRIVERS}/{self._nics.driver}")
        wanted, found = (
            (kind, stored["metadata"]["generation"]),
            stored.get("status", {}).get("conditions", ()),
        )
        return next((one for one in found if (one["type"], one["observedGeneration"]) == wanted), {})

    async def _findings(self, *arguments: str) -> list[dict]:
        return json.loads(await self._command(*arguments, "-o", "json", codes=(0, 1)))["findings"]

    async def _command(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
        done = await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments)
        if done.returncode not in codes or not done.stdout:
            raise judge.BrokenPromiseError(f"`{' '.join(arguments)}` failed: {done.stderr}")
        return done.stdout

    def _driver(self, key: dict) -> dict:
        return {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinityDriver",
            "metadata": {"name": self._nics.driver},
            "spec": {"allocationPolicy": self._history.policy, "sharingAffinity": [key]},
        }


def _on_mixing(findings: list[dict]) -> str:
    return "; ".join(one["found"] for one in findings if one["check"] == "mixed")


def _number_in(text: str) -> int | None:
    if found := re.search(r"(\d+) of \d+ devices (is|are) mixed", text):
        return int(found[1])
    return 0 if "no device is mixed" in text else None
