"""Other claims are read whatever JSON one claim contains: the API server stores more than Python can read."""

import contextlib
import json
from typing import Any
from unittest.mock import Mock

import pytest
from harness.builders import objects as o
from hypothesis import given
from hypothesis import strategies as st

from sharing_affinity.api import BadObject, parse_claim
from sharing_affinity.api.parsing import decoding
from sharing_affinity.api.parsing.decoding import _deep, decode
from sharing_affinity.kube.client import _encode

JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
)


def nested(depth: int) -> str:
    return '{"kind":"NICConfig","a":' + "[" * depth + '"\\"]}é"' + "]" * depth + "}"


def claims(*parameters: str) -> bytes:
    """A list of claims, each with one opaque config."""
    items = []
    for number, text in enumerate(parameters):
        raw = o.claim(f"c{number}", "A")
        raw["spec"]["devices"]["config"][0]["opaque"]["parameters"] = "HERE"
        items.append(json.dumps(raw).replace('"HERE"', text))
    return ('{"kind":"ResourceClaimList","metadata":{},"items":[' + ", ".join(items) + "]}").encode()


def depth(value: Any) -> int:
    levels = 0
    while isinstance(value, list):
        value, levels = value[0], levels + 1
    assert value == '"]}é'
    return levels


def test_one_deeply_nested_claim_does_not_prevent_reading_the_others() -> None:
    items = decode(claims(o_nic := json.dumps(o.nic("A")), nested(5000), o_nic))["items"]

    assert [item["metadata"]["name"] for item in items] == ["c0", "c1", "c2"]
    parameters = items[1]["spec"]["devices"]["config"][0]["opaque"]["parameters"]
    assert (parameters["kind"], depth(parameters["a"])) == ("NICConfig", 5000)
    assert parse_claim(items[0]).configs == parse_claim(items[2]).configs
    # Newer versions of Python can read even that; others refuse only this claim.
    with contextlib.suppress(BadObject):
        parse_claim(items[1])


def test_deeply_nested_claims_are_read_in_few_attempts(monkeypatch) -> None:
    """Each attempt of Python's decoder may read a thousand levels, or all earlier claims, in vain."""
    scan = Mock(wraps=decoding._scan)
    monkeypatch.setattr(decoding, "_scan", scan)
    text = claims(*[nested(5000)] * 32, *[json.dumps(o.nic("A" * 4000))] * 500)
    assert len(decode(text)["items"]) == 532
    assert scan.call_count <= 500 + 32 * 20


@pytest.mark.parametrize(
    ("stored", "text"),
    [
        (b"\xff", "\ufffd"),
        (b"\xe4\xb8", "\ufffd\ufffd"),
        (b"\xed\xa0\x80", "\ufffd\ufffd\ufffd"),
        (b"\\ud800", "\ufffd"),
        (b"\\uDC00\\ud800", "\ufffd\ufffd"),
        (b"\\ud800\\u0041", "\ufffdA"),
        (b"\\ud83d\\uDE00", "\U0001f600"),
        (b"\\\\ud800", "\\ud800"),
        (b"\\\\\\ud800", "\\\ufffd"),
        ("é\U0001f600".encode(), "é\U0001f600"),
    ],
)
def test_invalid_unicode_is_read_as_in_go(stored: bytes, text: str) -> None:
    found = decode(claims('{"a":"HERE"}').replace(b"HERE", stored))["items"][0]

    assert found["spec"]["devices"]["config"][0]["opaque"]["parameters"] == {"a": text}
    # It can be written again: an allocation carries the configs of its claim.
    assert decode(_encode("PUT", "claims", found)) == found


@given(JSON)
def test_both_decoders_agree(value: Any) -> None:
    for text in (json.dumps(value, indent=1), json.dumps(value, ensure_ascii=False)):
        # Fourteen levels down nothing is left to Python's decoder.
        inner = _deep("[" * 14 + text + "]" * 14)
        for _ in range(14):
            [inner] = inner
        assert json.dumps(inner) == json.dumps(value)
        assert json.dumps(_deep(text)) == json.dumps(value)
        assert json.dumps(decode(text.encode())) == json.dumps(value)


@pytest.mark.parametrize("number", ["1e400", "1e-400", "-0", "-0.0", "1E2", "1.10", "9" * 20, "-" + "9" * 40])
def test_extreme_numbers_are_read_as_by_python(number):
    assert repr(decode(number.encode())) == repr(json.loads(number))


@pytest.mark.parametrize("end", ["", "]" * 5001, "]" * 4999 + "}", "]" * 4998 + "{1:2}]]", '"' + "]" * 5000])
def test_incomplete_or_invalid_json_is_a_value_error(end: str) -> None:
    with pytest.raises(
        ValueError, match=r"closes nothing|fit together|too soon|Extra data|Expecting|Unterminated"
    ):
        _deep("[" * 5000 + end)
