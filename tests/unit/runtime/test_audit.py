"""The audit keeps its list of claims small, and loses nothing that it compares."""

import json
import tracemalloc

from harness.builders import objects

from sharing_affinity.api.parsing.decoding import decode
from sharing_affinity.runtime.audit import _PackedClaims


def test_compressed_claim_list_takes_less_than_half_the_size_of_its_json():
    page = json.dumps([objects.allocated(objects.claim(f"c{number}", "a")) for number in range(500)])
    claims = _PackedClaims()
    tracemalloc.start()
    claims.add(json.loads(page))
    kept, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert kept < len(page) / 2
    assert list(claims) == json.loads(page)


def test_compressed_claim_list_keeps_a_claim_with_deeply_nested_parameters():
    deep = objects.claim("deep", configs=[objects.config({"a": decode(b"[" * 5000 + b"]" * 5000)})])
    claims = _PackedClaims()
    claims.add([deep])
    claims.add([objects.claim("plain", "a")])
    assert [raw["metadata"]["name"] for raw in claims] == ["deep", "plain"]
