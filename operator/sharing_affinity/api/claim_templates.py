"""ResourceClaimTemplates, as the claims that they make."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from sharing_affinity.api.claims import Claim, parse_claim
from sharing_affinity.api.errors import BadObject


def parse_templates(stored: Iterable[dict[str, Any]]) -> list[Claim]:
    """Read templates that an API server has accepted. Each claim has the name of its template."""
    found = []
    for raw in stored:
        with suppress(BadObject):
            claim = {"kind": "ResourceClaim", "metadata": raw["metadata"], "spec": raw["spec"]["spec"]}
            found.append(parse_claim(claim))
    return found
