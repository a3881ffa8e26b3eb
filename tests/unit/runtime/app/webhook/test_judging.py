"""What admission says about a slice, without a cluster."""

from typing import Any

import pytest
import yaml

from kubernetes_cel import Environment
from sharing_affinity.api import MetadataSlice, parse_metadata_slice
from sharing_affinity.kube.kinds import METADATA
from sharing_affinity.kube.reflector import Removal, Upsert
from sharing_affinity.runtime.app.webhook import judging
from sharing_affinity.runtime.app.webhook.peers import Peers

ENVIRONMENT = Environment.admission()
COSTLY = "object.a.filter(x, x != '').size() > 0 ? 'a' : ''"


def raw(name: str, keys: dict[str, str], generation: int = 1, pool: str = "p") -> dict[str, Any]:
    return {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinitySlice",
        "metadata": {"name": name, "uid": f"uid-{name}", "resourceVersion": "1"},
        "spec": {
            "driver": "d",
            "allNodes": True,
            "pool": {"name": pool, "generation": generation, "resourceSliceCount": 2},
            "sharingAffinity": [{"name": key, "expression": text} for key, text in keys.items()],
        },
    }


def peer(name: str, keys: dict[str, str], generation: int = 1) -> MetadataSlice:
    return parse_metadata_slice(raw(name, keys, generation))


def said(new: dict[str, Any], *peers: MetadataSlice, old: dict[str, Any] | None = None) -> list[str]:
    return list(map(str, judging.judge(new, old, peers, ENVIRONMENT)))


def test_webhook_names_every_invalid_expression_of_a_slice() -> None:
    found = said(raw("a", {"x": "1", "y": "object.", "z": "object.z"}))
    assert [text.partition(": ")[0] for text in found] == [
        "spec.sharingAffinity[0].expression",
        "spec.sharingAffinity[1].expression",
    ]


def test_duplicate_key_error_names_both_slices_and_the_key() -> None:
    assert said(raw("b", {"x": "''", "k": "''"}), peer("a", {"k": "''"})) == [
        'spec.sharingAffinity[1].name: Duplicate value: "k": pool p: '
        "sharing affinity key k is declared twice (slices a and b)"
    ]


@pytest.mark.parametrize("other", [peer("a", {"k": "''"}, generation=2), peer("b", {"k": "''"})])
def test_key_is_no_duplicate_of_another_generation_or_of_the_stored_version_of_the_slice(
    other: MetadataSlice,
) -> None:
    assert said(raw("b", {"k": "''"}), other) == []


def test_a_conflict_between_other_slices_is_not_reported() -> None:
    assert said(raw("c", {"x": "''"}), peer("a", {"k": "''"}), peer("b", {"k": "''"})) == []


def test_slices_of_one_pool_generation_share_the_cel_cost_budget() -> None:
    half = {f"k{n}": COSTLY for n in range(4)}
    assert said(raw("b", {"x": COSTLY}), peer("a", half)) == []
    (found,) = said(raw("b", {f"x{n}": COSTLY for n in range(4)}), peer("a", half))
    assert found.startswith("spec.sharingAffinity: Forbidden: pool p: the estimated cost is 1146992, over")


def test_expression_with_unbounded_cost_causes_exactly_one_error() -> None:
    text = "object.a.map(x, object.b.map(y, object.c.map(z, object.d.map(u, x)))).size() > 0 ? 'a' : ''"
    (found,) = said(raw("a", {"k": text}))
    assert "spec.sharingAffinity[0].expression: Forbidden: too complex, exceeds cost limit" in found


def test_error_for_an_optional_number_suggests_an_expression_that_is_accepted() -> None:
    (found,) = said(raw("a", {"vlan": "string(object.?vlan.orValue(0))"}))
    advised = yaml.safe_load(found.partition("so write: ")[2])
    assert advised == "string(object.?vlan.hasValue() ? object.vlan : 0)"
    assert said(raw("a", {"vlan": advised})) == []


def test_slice_update_is_validated_only_if_its_spec_changes() -> None:
    bad = raw("a", {"k": "nonsense("})
    relabelled = {**bad, "metadata": {**bad["metadata"], "finalizers": []}}
    assert said(relabelled, old=bad) == []
    assert said(bad, old=raw("a", {"k": "''"})) != []


def test_rejection_message_has_the_format_of_the_api_server() -> None:
    findings = judging.judge(raw("a", {"x": "1", "y": "2"}), None, (), ENVIRONMENT)
    text = judging.message("a", findings)
    assert text.startswith(
        'SharingAffinitySlice.sharingaffinity.dev "a" is invalid: [spec.sharingAffinity[0]'
    )
    assert text.endswith("]")
    single = judging.message("a", findings[:1])
    assert single.startswith(
        'SharingAffinitySlice.sharingaffinity.dev "a" is invalid: spec.sharingAffinity[0]'
    )


@pytest.mark.real_time
async def test_index_of_slices_by_pool_follows_watch_events() -> None:
    peers = Peers()
    await peers.deliver(METADATA, [Upsert(raw("a", {"k": "''"})), Upsert(raw("b", {"l": "''"}))])
    assert {one.meta.name for one in peers.of("d", "p")} == {"a", "b"}
    # The same name in another pool: deleted and created again between two events.
    await peers.deliver(METADATA, [Upsert(raw("a", {"k": "''"}, pool="q"))])
    await peers.deliver(METADATA, [Removal("SharingAffinitySlice", "", "b", "uid-b")])
    assert peers.of("d", "p") == ()
    assert [one.meta.name for one in peers.of("d", "q")] == ["a"]
    # One that cannot be read is left out, and takes its earlier version along.
    await peers.deliver(METADATA, [Upsert({**raw("a", {}), "spec": {"driver": 3}})])
    assert peers.of("d", "q") == ()
