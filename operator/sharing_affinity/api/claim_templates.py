"""ResourceClaimTemplates, as the claims that they make."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from sharing_affinity.api import names
from sharing_affinity.api.claims import Claim, parse_claim
from sharing_affinity.api.errors import BadObject
from sharing_affinity.api.reader import Reader


def claim_labels(template: Mapping[str, Any]) -> dict[str, Any]:
    """The labels of a template's claims. Raises `BadObject`.

    They include the strategy among the template's own labels, which an admission policy copies.
    """
    root = Reader.document_of(template, "ResourceClaimTemplate")
    own = root.obj("metadata").obj("labels").data
    copied = {names.STRATEGY_LABEL: own[names.STRATEGY_LABEL]} if names.STRATEGY_LABEL in own else {}
    return {**copied, **root.obj("spec").obj("metadata").obj("labels").data}


def parse_templates(stored: Iterable[dict[str, Any]]) -> list[Claim]:
    """Read templates that an API server has accepted. Each claim has the name of its template."""
    found = []
    for raw in stored:
        with suppress(BadObject):
            metadata = {**raw["metadata"], "labels": claim_labels(raw)}
            claim = {"kind": "ResourceClaim", "metadata": metadata, "spec": raw["spec"]["spec"]}
            found.append(parse_claim(claim))
    return found
