"""Finds a device by its name, and creates and deletes the DeviceTaintRule that cordons the device."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.dra.cordons import DeviceName, cordon_of, cordoned_device
from sharing_affinity.api.dra.taints import TaintRule, parse_taint_rule
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import SLICES, TAINT_RULES, Kind
from sharing_affinity.process.command_errors import FINDINGS, NO_ACCESS, CommandError, suggestion

SERVER_DRY_RUN: Final = {"dryRun": "All"}


@dataclass(frozen=True, slots=True)
class Rules:
    """The DeviceTaintRules of a cluster, as they were read. ``kind`` has the version that is served."""

    client: Client
    kind: Kind
    listed: tuple[TaintRule, ...]

    @classmethod
    async def read(cls, client: Client) -> Rules:
        """List the DeviceTaintRules. Raises `CommandError` if the API server does not serve this kind."""
        (kind,) = await snapshot.served(client, [TAINT_RULES])
        if not await snapshot.serves(client, kind):
            raise CommandError(
                "the API server does not serve DeviceTaintRules, so devices cannot be cordoned; nothing was "
                "changed. Upgrade to Kubernetes 1.37, or use `sharing-affinity drain node`",
                NO_ACCESS,
            )
        return cls(client, kind, tuple(map(parse_taint_rule, await snapshot.read(client, [kind]))))

    def cordons(self, device: DeviceName) -> list[TaintRule]:
        return [rule for rule in self.listed if cordoned_device(rule) == device]

    def other_taints(self, device: DeviceName) -> list[TaintRule]:
        """Return the rules that keep claims off a device, except the operator's own taint and the cordons."""
        selecting = (r for r in self.listed if r.selects(*device) and cordoned_device(r) != device)
        return [r for r in selecting if r.taint is not None and r.taint.blocks_operator]

    async def cordon(self, device: DeviceName, *, dry_run: bool) -> TaintRule:
        body = cordon_of(device, self.kind.group_version)
        try:
            params = SERVER_DRY_RUN if dry_run else None
            stored = await self.client.request("POST", self.kind.path, body=body, params=params)
        except ApiError as error:
            if error.status != 409:
                raise
            stored = await self.client.request("GET", self.kind.item("", body["metadata"]["name"]))
        rule = parse_taint_rule(stored)
        if cordoned_device(rule) != device:
            problem = f"DeviceTaintRule {rule.meta.name} was changed, and does not cordon device {device}"
            raise CommandError(f"{problem}; delete the rule", FINDINGS)
        return rule

    async def still_cordons(self, rule: TaintRule) -> bool:
        stored = await snapshot.get(self.client, self.kind.item("", rule.meta.name))
        return stored is not None and cordoned_device(parse_taint_rule(stored)) == cordoned_device(rule)

    async def delete(self, rule: TaintRule, *, dry_run: bool) -> None:
        # With a body, the API server ignores dryRun in the URL.
        options = {"preconditions": {"uid": rule.meta.uid}, "dryRun": ["All"] if dry_run else []}
        try:
            await self.client.request("DELETE", self.kind.item("", rule.meta.name), body=options)
        except ApiError as error:
            if error.status != 404:
                raise

    async def find_device(self, name: str, driver: str | None, held: Iterable[DeviceName] = ()) -> DeviceName:
        """Look up the device named ``POOL/DEVICE`` in the ResourceSlices, the cordons and ``held``.

        ``driver`` limits the search to one driver. Raises `CommandError` unless exactly one device matches.
        """
        known = {*held, *filter(None, map(cordoned_device, self.listed))}
        async for page in snapshot.pages(self.client, SLICES):
            for spec in (raw["spec"] for raw in page["items"]):
                pool = spec["driver"], spec["pool"]["name"]
                known.update(DeviceName(*pool, device["name"]) for device in spec.get("devices") or ())
        return choose(known, name, driver)


def announce(subject: object, state: str, dry_run: str) -> None:
    suffix = {"none": "", "client": " (dry run)", "server": " (server dry run)"}[dry_run]
    print(f"{subject} {state}{suffix}", flush=True)


def choose(known: Iterable[DeviceName], name: str, driver: str | None) -> DeviceName:
    """Return the one device with this name. Raises `CommandError` if there is none, or several."""
    devices = sorted(known)
    if driver is not None:
        drivers = sorted({device.driver for device in devices})
        if driver not in drivers:
            raise CommandError(f'driver "{driver}" has no devices{suggestion(driver, drivers)}')
        devices = [device for device in devices if device.driver == driver]
    found = [device for device in devices if str(device) == name]
    if not found:
        hint = suggestion(name, list(map(str, devices))) or "; `sharing-affinity locks` lists the devices"
        raise CommandError(f'device "{name}" not found{hint}')
    if len(found) > 1:
        owners = ", ".join(device.driver for device in found)
        raise CommandError(f'several drivers have a device "{name}": {owners}; choose one with --driver')
    return found[0]
