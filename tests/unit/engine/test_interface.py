"""Commands and reporters use `Engine.reports`. import-linter sees their imports, but not their attributes."""

import ast
from pathlib import Path

import sharing_affinity
from sharing_affinity.engine import Engine

PACKAGE = Path(sharing_affinity.__file__).parent
ENGINE_AND_BELOW = ("engine/", "allocator/", "nodes/", "affinity/", "api/")
DRIVERS = {
    "runtime/audit.py",
    "runtime/controller.py",
    "runtime/ended_pods.py",
    "runtime/leader/take_over.py",
    "runtime/plan_turns.py",
    "runtime/writes/claim_writes.py",
    "runtime/writes/lost_writes.py",
    "simulator/loading.py",
    "simulator/offline.py",
    "simulator/repacking.py",
}
"""The modules that feed the engine, give it its turns, or follow its writes."""
OTHER_USERS = {
    "cli/rebalance.py",
    "commands/capacity.py",
    "commands/extractors/pools.py",
    "commands/rebalance/planning.py",
    "commands/rebalance/remedy.py",
    "runtime/moves/leader.py",
}
"""The further modules that use the state, or a member of the handle. Add none."""


def reaches_inside(source, engine):
    """Check whether code takes the state of an engine, or a member of its state or handle by any name."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and node.args and getattr(node.args[0], "attr", "") == "state":
            return True  # reports take the state first
        if not isinstance(node, ast.Attribute):
            continue
        if node.attr == "state" and ast.unparse(node.value).endswith("engine"):
            return True
        part = node.value.attr if isinstance(node.value, ast.Attribute) else ""
        if part in ("state", "handle") and hasattr(getattr(engine, part), node.attr):
            return True
    return False


def test_only_listed_modules_reach_into_the_engine():
    engine = Engine()
    sources = {path.relative_to(PACKAGE).as_posix(): path.read_text() for path in PACKAGE.rglob("*.py")}
    outside = (name for name in sources if not name.startswith(ENGINE_AND_BELOW))
    assert {
        name for name in outside if reaches_inside(sources[name], engine)
    } - DRIVERS - OTHER_USERS == set()


def test_the_search_finds_the_state_and_members_of_the_handle():
    engine = Engine()
    for source in ("self._engine.state", "report(e.state, now)", "other.state.pods", "engine.handle.pods"):
        assert reaches_inside(source, engine)
    for source in ("plan(engine.handle)", "engine.reports.pods", "device.state.value"):
        assert not reaches_inside(source, engine)
