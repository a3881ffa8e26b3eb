"""The audit keeps its list of claims small, and loses nothing that it compares."""

import json
import tracemalloc

from harness.builders import objects

from sharing_affinity.api.parsing.decoding import decode
from sharing_affinity.runtime.audit import _PackedClaims


def test_a_waiting_list_takes_a_fraction_of_its_json():
    page = json.dumps([objects.allocated(objects.claim(f"c{number}", "a")) for number in range(500)])
    claims = _PackedClaims()
    tracemalloc.start()
    claims.add(json.loads(page))
    kept, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert kept < len(page) / 2
    assert list(claims) == json.loads(page)


def test_a_claim_with_thousands_of_levels_stays_in_the_list():
    deep = objects.claim("deep", configs=[objects.config({"a": decode(b"[" * 5000 + b"]" * 5000)})])
    claims = _PackedClaims()
    claims.add([deep])
    claims.add([objects.claim("plain", "a")])
    assert [raw["metadata"]["name"] for raw in claims] == ["deep", "plain"]
