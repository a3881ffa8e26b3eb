"""Prefers a key, separates the pods and requires the key, and shows each report to the judge."""

import asyncio
import json
import re
import tempfile
from collections import Counter
from dataclasses import dataclass, field

from harness.control_plane.adopted import DRIVERS
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.rebalancing import Rebalancing
from harness.real_controllers.adoption.situations import LABEL, RENAMED, UNLABELLED, WITH_TRAITS
from harness.real_controllers.player import PATIENCE
from harness.real_controllers.record import is_of_job, uid_of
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


class Administrator(Rebalancing):
    async def follow_the_page(self) -> Trial:
        self._trial, self._key = Trial(), None
        try:
            if self._history.seed >= WITH_TRAITS:
                await self._do(Step("apply", value=_PREFERRED))
                await self.rebalance(self._trial.counts, self._trial.log)
                return self._trial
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
        has_drained = False
        for _ in range(_ROUNDS):
            lacks_room = await self.rebalance(self._trial.counts, self._trial.log)
            if (advice := await self._preflight(_REQUIRED)).mixed:
                # A second drain at once would only undo the first, while Jobs hold the other mixed devices.
                has_drained = lacks_room and not (has_drained and self._jobs_on_mixed_devices())
                await self.amid_churn(self._do(Step("drain_one" if has_drained else "end_jobs")))
                continue
            await self._allow_an_unavailable_replica()
            await self._apply(advice)
            if not judge.mixed(self._record):
                return True
            await self._apply(await self._preflight(_PREFERRED))
        devices = self._history.nodes * self._history.per_node
        if judge.devices_with_two_nodes(self._record, self._history.slots) <= devices:
            raise judge.BrokenPromiseError("preflight said that the pods fit, but the steps do not end")
        self._trial.counts.update({"fit": -1, "kept on two nodes": 1})
        return False

    async def _apply(self, advice: Advice) -> None:
        if advice.wrong:
            raise judge.BrokenPromiseError(f"preflight refuses a step of the page: {advice.wrong}")
        self._may_grow = "preferred" in advice.key
        await self.amid_churn(self._do(Step("apply", value=advice.key)))

    async def _allow_an_unavailable_replica(self) -> None:
        """With a required key, the surge pod of a rollout finds no room if its tier is full."""
        for name in (name for name, app in self._apps.items() if app.kind == "Deployment"):
            await self._change(name, "strategy", lambda _: {"rollingUpdate": {"maxUnavailable": 1}})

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

    async def end_jobs(self) -> None:
        """Let the pods of Jobs on mixed devices end."""
        of_jobs = self._jobs_on_mixed_devices()
        self._trial.counts["ended"] += len(of_jobs)
        self._leaving.update(map(uid_of, of_jobs))
        await asyncio.gather(*map(self._kubelets.finish, of_jobs))

    def _jobs_on_mixed_devices(self) -> list[dict]:
        holders, mixed = judge.holders(self._record), judge.mixed(self._record)
        return [pod for device in mixed for pod in holders[device] if is_of_job(pod)]

    async def drain_one(self) -> None:
        """Drain the emptiest mixed device, and uncordon it."""
        holders, mixed = judge.holders(self._record), judge.mixed(self._record)
        if device := min(mixed, key=lambda one: (len(holders[one]), one), default=""):
            self._trial.counts["drains"] += 1
            self._leaving.update(map(uid_of, holders[device]))
            named = ("device", device, "--driver", self._nics.driver)
            await self._command("drain", *named, "--settle=1s")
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
