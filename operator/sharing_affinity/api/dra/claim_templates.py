"""ResourceClaimTemplates, as the claims that they make.

A template's strategy is fixed at creation, because the operator reads it on claims, and watches no templates.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.dra.claims import Claim, parse_claim
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader

TEMPLATE: Final = "ResourceClaimTemplate"


def claim_labels(template: Mapping[str, Any]) -> dict[str, Any]:
    """The labels of a template's claims. Raises `BadObject`.

    They include the strategy among the template's own labels, which an admission policy copies.
    """
    root = Reader.document_of(template, TEMPLATE)
    own = root.obj("metadata").obj("labels").data
    copied = {names.STRATEGY_LABEL: own[names.STRATEGY_LABEL]} if names.STRATEGY_LABEL in own else {}
    return {**copied, **root.obj("spec").obj("metadata").obj("labels").data}


def parse_template(raw: Mapping[str, Any]) -> Claim:
    """The claim that a template makes, with the name of the template. Raises `BadObject`."""
    root = Reader.document_of(raw, TEMPLATE)
    metadata, spec = {**root.obj("metadata").data, "labels": claim_labels(raw)}, root.obj("spec")
    try:
        return parse_claim({"kind": "ResourceClaim", "metadata": metadata, "spec": spec.obj("spec").data})
    except BadObject as error:
        raise (spec if error.path.startswith("spec") else root).fail(error.path, error.problem) from None


def parse_templates(stored: Iterable[dict[str, Any]]) -> list[Claim]:
    """Read templates that an API server has accepted."""
    found = []
    for raw in stored:
        with suppress(BadObject):
            found.append(parse_template(raw))
    return found
