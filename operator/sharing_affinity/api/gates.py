"""Feature gates in the format of Kubernetes components: ``A=true,B=false``."""

from typing import Final

GATES: Final = {"DRASharingAffinity": "sharing_affinity", "DRASharingAffinityScoring": "scoring"}
"""The gates, and the engine options that they set. All are on by default."""


def parse_gates(text: str) -> dict[str, bool]:
    """The options that ``text`` sets. Raises ValueError for an unknown gate or value."""
    found = {}
    for part in filter(None, (piece.strip() for piece in text.split(","))):
        name, _, value = part.partition("=")
        if name not in GATES:
            raise ValueError(f"unknown feature gate {name!r}; known gates: {', '.join(GATES)}")
        if value.lower() not in ("true", "false"):
            raise ValueError(f"feature gate {name} must be true or false, not {value!r}")
        found[GATES[name]] = value.lower() == "true"
    return found
