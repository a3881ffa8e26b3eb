"""Snapshots of a cluster's objects, for the catalog of checks."""

from sharing_affinity.checks.catalog import CHECKS
from sharing_affinity.checks.snapshot import Snapshot, load
from sharing_affinity.engine import Options


def snapshot(*objects, lacks=()):
    engine, problems = load(objects, Options(fence_settle=0.0))
    assert problems == []
    return Snapshot(engine, objects, lacks)


def with_history(w, driver, read, lacks=()):
    """The snapshot of a world whose driver has had the extractors ``read``."""
    stored = {**driver, "status": {"keyHistory": [one.as_json() for one in read]}}
    return Snapshot(w.engine, [stored], lacks, w.now)


def within_reach(codes, lacks):
    """Those codes that a reporter can give without some kinds."""
    return codes & {check.code for check in CHECKS if set(lacks).isdisjoint(check.needs)}
