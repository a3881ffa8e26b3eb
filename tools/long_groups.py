"""Reads tests/long_groups.toml. As a program, it prints the groups' names for the workflow `long`."""

import json
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

#: The stages that the long stage of the newest Kubernetes repeats.
REPEATED = ("differential", "integration", "e2e")


@dataclass(frozen=True, slots=True)
class Group:
    """One table of the file, whose first lines describe the fields."""

    name: str
    tests: Sequence[str]
    parallel: str
    stage: str = "long"

    def matches(self, test_id: str) -> bool:
        return any(fnmatchcase(test_id, f"tests/{pattern}".replace("[", "[[]")) for pattern in self.tests)

    def may_match(self, file: str) -> bool:
        """Check whether a file can have tests of this group. Other files need not be imported."""
        return any(fnmatchcase(file, f"tests/{pattern.partition('::')[0]}") for pattern in self.tests)


_TABLES = tomllib.loads((Path(__file__).parents[1] / "tests/long_groups.toml").read_text())
GROUPS = {name: Group(name, **fields) for name, fields in _TABLES.items()}


def group_of(test_id: str, stage: str) -> Group | None:
    """Find the group that runs a long test, or that repeats a test of a short stage."""
    if stage != "long" and stage not in REPEATED:
        return None
    groups = (group for group in GROUPS.values() if (group.stage == "long") == (stage == "long"))
    return next((group for group in groups if group.matches(test_id)), None)


if __name__ == "__main__":
    print(json.dumps(list(GROUPS)))
