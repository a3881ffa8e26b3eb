"""The labels of the pods of ``sharing-affinity verify``, for a driver with ``podLabel`` keys."""

from __future__ import annotations

import re
from typing import Final

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api.dra.pod_labels import Labels
from sharing_affinity.api.extractors import LabelExtractor

_OWN: Final = ("verify-a", "verify-b")
"""Values that no other pod should have, so that none joins the test."""
_VALUE: Final = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")


def choose(pool: Pool) -> tuple[Labels, Labels]:
    """Return labels that the pool accepts, and another accepted value for one of them, if there is one."""
    accepted = pool.accepted_values.by_key if pool.accepted_values else {}
    usual: dict[str, str] = {}
    other: dict[str, str] = {}
    for label in dict.fromkeys(pool.label_keys.values()):
        keys = [one for one in pool.extractors if isinstance(one, LabelExtractor) and one.label == label]
        listed = [value for key in keys for value in accepted.get(key.name, ()) if _VALUE.fullmatch(value)]
        # An empty label gives the default, which many pods have. So it comes last.
        by_keys: dict[tuple[str, ...], str] = {}
        for value in (*_OWN, *sorted(listed, key=lambda one: any(one == key.default for key in keys)), ""):
            values = {key.name: key.value({label: value}) for key in keys}
            if all(one and one in accepted.get(name, (one,)) for name, one in values.items()):
                by_keys.setdefault(tuple(values.values()), value)
        usual[label], *more = by_keys.values() or _OWN[:1]
        if more and not other:
            other[label] = more[0]
    return usual, other
