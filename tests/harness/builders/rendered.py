"""Rendered manifests as mappings that can be compared."""

from typing import Any

from e2e.manifests import load_all

Json = dict[str, Any]
Key = tuple[str, str, str]


def by_key(rendered: str) -> dict[Key, Json]:
    """(kind, namespace, name) to object; ValueError when one is there twice."""
    found: dict[Key, Json] = {}
    for document in load_all(rendered):
        if document:
            meta = document["metadata"]
            key = (document["kind"], meta.get("namespace", ""), meta["name"])
            if key in found:
                raise ValueError(f"{key} is there twice")
            found[key] = document
    return found
