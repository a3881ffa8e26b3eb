"""The actions of ``sharing-affinity extractors``."""

import argparse
import asyncio
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from sharing_affinity.process.command_errors import FINDINGS, GOOD, CommandError
lazy from sharing_affinity.affinity.extraction import CelEvaluator
lazy from sharing_affinity.affinity.pools import leftover_problem, leftover_remedy
lazy from sharing_affinity.api import Extractor
lazy from sharing_affinity.api.extractors import label_keys, same_extractors
lazy from sharing_affinity.api.sharing.rollout import Rollout
lazy from sharing_affinity.cli._printing import formats
lazy from sharing_affinity.cli.extractors import printing, wanted
lazy from sharing_affinity.cli.extractors.wanted import Wanted
lazy from sharing_affinity.commands.cluster import holder_pods
lazy from sharing_affinity.commands.cluster.reader import ClusterReader
lazy from sharing_affinity.commands.extractors.impact import PoolChange, impact, stranded
lazy from sharing_affinity.commands.extractors.pools import (
    LivePool,
    Snapshot,
    classes_of,
    declare,
    read,
    start,
)
lazy from sharing_affinity.kube.client import Client
lazy from sharing_affinity.process import tables
lazy from sharing_affinity.simulator.files.documents import warn

PAUSE, PATIENCE = 0.5, 10.0
"""Seconds between two reads, and how long a pool is retried that changes between read and write."""


async def _plan(client: Client, args: argparse.Namespace) -> int:
    wanted = _wanted(args)
    now = await _read(client, args)
    changes = await _changes(client, now, args.driver, wanted.of, wanted.by_namespace)
    if refusal := _refusal(now, wanted):
        print(f"warning: apply would refuse this: {refusal}", file=sys.stderr)
    evaluator, classes = CelEvaluator(), await classes_of(client, args.driver)
    sets = {(change.before, change.after) for change in changes if change.before}
    claims = sorted(
        {c for pair in sets for c in stranded(args.driver, *pair, now.claims, evaluator, classes)}
    )
    if args.output == "table":
        printing.show(changes, claims)
    else:
        left_out = [
            {"namespace": c.namespace, "claim": c.claim, "request": c.request, "problem": c.problem}
            for c in claims
        ]
        content = {"pools": [printing.as_json(change) for change in changes], "leftOut": left_out}
        sys.stdout.write(formats.as_text(content, args.output))
    return FINDINGS if any(change.breaks for change in changes) else GOOD


async def _apply(client: Client, args: argparse.Namespace) -> int:
    wanted = _wanted(args)
    started = time.monotonic()
    explained: set[str] = set()
    while True:
        now = await _read(client, args)
        if wanted.manifest and now.declared is None:
            raise CommandError(
                f"SharingAffinityDriver {args.driver} does not exist; check the file with "
                "`sharing-affinity preflight -f`, and create it with kubectl"
            )
        if refusal := _refusal(now, wanted):
            raise CommandError(refusal)
        changes = await _changes(client, now, args.driver, wanted.of, wanted.by_namespace)
        of_object = [change for change in changes if now.declared and not now.pools[change.pool].metadata]
        others = [change for change in changes if change not in of_object]
        skipped, pending, raced = await _roll_out(client, now.pools, others, args)
        # shareWithin also changes the pools that have extractors of their own.
        if concerned := [*of_object, *(change for change in others if not change.same_scope)]:
            skipped += await _declare(client, now, concerned, args)
        for change in skipped:
            if change.pool not in explained:
                explained.add(change.pool)
                printing.explain(change, now.pools[change.pool])
        if not skipped and not pending:
            print(f"{len(changes)} pool(s) publish the extractors")
            return GOOD
        if time.monotonic() - started >= max(args.wait, PATIENCE if raced else 0.0):
            if raced:
                print(f"not rolled out: {', '.join(raced)}: the slices changed during every attempt")
            elif pending and args.wait:
                print(f"not published yet: {', '.join(pending)}; check that the driver runs on these nodes")
            _warn_of_leftovers(now)
            return FINDINGS if skipped or raced or (pending and args.wait) else GOOD
        await asyncio.sleep(PAUSE)


def _refusal(now: Snapshot, wanted: Wanted) -> str:
    """Say why ``apply`` takes nothing from a file, not even with ``--force``. Empty if it does."""
    name = f"SharingAffinityDriver {wanted.driver}"
    if now.by_namespace and wanted.by_namespace is False:  # an outdated file would let tenants share devices
        return (
            f"{name} has shareWithin, and the file does not; add the field to the file, or remove it from "
            "the object with kubectl"
        )
    if now.declared is not None and (fields := wanted.other_bounds(now.declared)):
        return (
            f"{name} and the file differ in {fields}, which this command does not change; correct the file, "
            "or first change the object with kubectl"
        )
    return ""


async def _roll_out(
    client: Client, pools: Mapping[str, LivePool], changes: Sequence[PoolChange], args: argparse.Namespace
) -> tuple[list[PoolChange], list[str], list[str]]:
    """Start the roll-out where it is allowed. Returns the changes that were skipped, the pools that do not
    publish the extractors yet, and those of them that changed between read and write."""
    skipped: list[PoolChange] = []
    pending: list[str] = []
    raced: list[str] = []
    for change in changes:
        pool = pools[change.pool]
        rollout = pool.rollout or Rollout(pool.extractors)
        asked = not rollout.hold and same_extractors(rollout.extractors, change.after)
        if asked and change.same:
            continue
        refused = (change.breaks and not args.force) or (args.idle_only and not change.idle)
        if not pool.metadata or (refused and not asked):
            skipped.append(change)
            continue
        pending.append(change.pool)
        if asked:
            continue
        if await start(client, pool, Rollout(change.after)):
            print(f"pool {change.pool}: rolled out: {printing.difference(change)}")
        else:
            raced.append(change.pool)
    return skipped, pending, raced


async def _declare(
    client: Client, now: Snapshot, changes: Sequence[PoolChange], args: argparse.Namespace
) -> list[PoolChange]:
    """Change a SharingAffinityDriver, if no pool stands against it. Returns the changes that do."""
    assert now.declared is not None
    name = f"SharingAffinityDriver {now.declared['metadata']['name']}"
    if args.pool:
        raise CommandError(f"{name} has one list of extractors for all pools; leave out --pool")
    if all(change.same and change.same_scope for change in changes):
        return []
    refused = [c for c in changes if (c.breaks and not args.force) or (args.idle_only and not c.idle)]
    if refused:
        return refused
    first, pool = changes[0], now.pools[changes[0].pool]
    extractors = (pool.declared or ()) if pool.metadata else first.after
    if not await declare(client, now.declared, extractors, separate=not first.same_scope):
        raise CommandError(
            f"{name}: the API server would drop fields; upgrade the custom resource definitions"
        )
    print(f"{name}: {printing.difference(first)}")
    return []


async def _hold(client: Client, args: argparse.Namespace) -> int:
    code = GOOD
    for name, pool in (await _read(client, args)).pools.items():
        if not pool.metadata:
            print(f"pool {name}: the driver publishes no extractors to hold")
        elif await start(client, pool, Rollout(pool.extractors, hold=True)):
            print(f"pool {name}: holds {_names(pool.extractors)}")
        else:
            print(f"pool {name}: the slices have just changed; run this again", file=sys.stderr)
            code = FINDINGS
    return code


async def _status(client: Client, args: argparse.Namespace) -> int:
    now = await _read(client, args)
    _warn_of_leftovers(now)
    changes = await _changes(client, now, args.driver, lambda _, pool: pool.extractors)
    if args.output != "table":
        content = [{**printing.as_json(c), "rolledOut": _progress(now.pools[c.pool])} for c in changes]
        sys.stdout.write(formats.as_text({"pools": content}, args.output))
        return GOOD
    rows = []
    for change in changes:
        states = [printing.state(device.before, change.before) for device in change.devices]
        counted = ", ".join(f"{states.count(state)} {state}" for state in sorted(set(states)))
        progress = _progress(now.pools[change.pool])
        rows.append((change.pool, _names(change.before), progress or "-", counted or "none"))
    tables.show("", ("POOL", "KEYS", "ROLLED OUT", "DEVICES"), rows)
    return GOOD


def _progress(pool: LivePool) -> str:
    rollout = pool.rollout
    if rollout is None:
        return ""
    if rollout.hold:
        return "held"
    published = same_extractors(rollout.extractors, pool.extractors)
    return "published" if published else "waiting for the publisher"


def _names(extractors: Sequence[Extractor]) -> str:
    return ",".join(extractor.name for extractor in extractors) or "-"


async def _read(client: Client, args: argparse.Namespace) -> Snapshot:
    """The pools that were asked for. Raises `CommandError` if one does not exist."""
    now = await read(client, args.driver)
    for problem in now.unreadable:
        print(f"claim ignored: {problem}", file=sys.stderr)
    chosen = args.pool or list(now.pools)
    missing = sorted(set(chosen) - now.pools.keys())
    if missing or not chosen:
        raise CommandError(f"driver {args.driver} publishes no pool {', '.join(missing)}".rstrip())
    return replace(now, pools={name: now.pools[name] for name in sorted(chosen)})


def _warn_of_leftovers(now: Snapshot) -> None:
    """Name the slices for which no driver may ever publish other extractors."""
    left = [raw["metadata"]["name"] for pool in now.pools.values() if pool.abandoned for raw in pool.metadata]
    if left:
        warn([f"{leftover_problem(left)}; {leftover_remedy(left)}"])


def _wanted(args: argparse.Namespace) -> Wanted:
    """Read the change. A manifest names the driver for all that follows."""
    found = wanted.read(args)
    args.driver = found.driver
    return found


async def _changes(
    client: Client,
    now: Snapshot,
    driver: str,
    wanted: Callable[[str, LivePool], tuple[Extractor, ...]],
    by_namespace: bool | None = None,
) -> Any:
    devices = {name: pool.devices for name, pool in now.pools.items()}
    before = {name: pool.extractors for name, pool in now.pools.items()}
    after = {name: wanted(name, pool) for name, pool in now.pools.items()}
    scopes = (now.by_namespace, now.by_namespace if by_namespace is None else by_namespace)
    reads_labels = any(map(label_keys, (*before.values(), *after.values())))
    pods = await holder_pods.read_all(ClusterReader(client)) if reads_labels else ()
    adopted = {name for name, pool in now.pools.items() if pool.declared is not None and not pool.metadata}
    return impact(driver, devices, before, after, now.claims, CelEvaluator(), scopes, pods, adopted)


ACTIONS = {"plan": _plan, "apply": _apply, "hold": _hold, "status": _status}
