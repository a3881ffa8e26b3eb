"""Unusual claims of one tenant delay only that tenant, and the engine's memory stays limited."""

import gc
import tracemalloc
from typing import Any

from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.engine import Applied, Decision, Placed, Reason, Unplaced

JSON = dict[str, Any]


def odd(number: int, length: int = 10_000) -> JSON:
    """A request with a selector of its own, as long as selectors may be."""
    text = f"device.driver != '{number}'"
    return o.request(selectors=[o.cel(f"{text} && device.driver != '{'x' * (length - len(text) - 24)}'")])


def ask(w: World, name: str, namespace: str = "default") -> Decision:
    return w.engine.decide((namespace, name), w.now, w.new_uuid)


def pending(decision: Decision) -> bool:
    return isinstance(decision, Unplaced) and decision.reason is Reason.EXTRACTION_PENDING


def test_many_large_selectors_of_one_namespace_do_not_delay_another_namespace() -> None:
    """A hundred pods wait for large selectors. A new selector of another namespace waits for one of them."""
    w = nics()
    for number in range(100):
        name = f"odd{number}"
        for raw in (
            o.claim(name, "A", namespace="odd", requests=[odd(number)]),
            o.pod(name, namespace="odd"),
        ):
            w.engine.observe(Applied(raw), w.now)
        assert pending(ask(w, name, "odd"))
    for raw in (o.claim("plain", "A", requests=[odd(-1, 100)]), o.pod("plain")):
        w.engine.observe(Applied(raw), w.now)
    while pending(decision := ask(w, "plain")):
        w.engine.extract(1)
    assert isinstance(decision, Placed)
    looked_up = sum(not pending(ask(w, f"odd{number}", "odd")) for number in range(100))
    assert looked_up <= 2


def test_pods_that_each_fill_the_device_index_are_all_decided_one_after_another() -> None:
    """Each of them fits, two together do not: one is looked up after the other."""
    devices = o.device_slice([o.device(slots="1000")])
    w = World(o.node(), o.device_class(), o.metadata_slice(), devices, memory=2 << 20)
    waiting = {f"pod{number}" for number in range(6)}
    for index, name in enumerate(sorted(waiting)):
        requests = [{**odd(100 * index + i), "name": f"r{i}"} for i in range(64)]
        for raw in (o.claim(name, "A", namespace=name, requests=requests), o.pod(name, namespace=name)):
            w.engine.observe(Applied(raw), w.now)
    for _ in range(300):
        waiting -= {name for name in waiting if not pending(ask(w, name, name))}
        if not waiting:
            return
        w.engine.extract(10)
    raise AssertionError(f"never looked up: {waiting}")


def test_a_pod_with_more_selectors_than_the_device_index_holds_is_refused_with_a_reason() -> None:
    w = nics(memory=1 << 20)
    requests = [{**odd(i), "name": f"r{i}"} for i in range(64)]
    refused = w.refuse("large", "A", requests=requests)
    assert refused.reason is Reason.UNSUPPORTED
    assert "different selectors" in refused.message
    assert w.place("plain", "A")


def test_a_pod_with_too_large_opaque_configs_is_refused_with_a_reason() -> None:
    w = nics(memory=1 << 20)
    configs = [o.config(o.nic("A", note="x" * 9000 + str(i))) for i in range(20)]
    refused = w.refuse("large", configs=configs)
    assert refused.reason is Reason.UNSUPPORTED
    assert "opaque configs" in refused.message
    assert w.place("plain", configs=configs[:3])


def test_memory_does_not_grow_with_deleted_claims() -> None:
    """Half of them are deleted before their selectors are looked up."""
    w = nics(memory=1 << 20)

    def live(start: int) -> int:
        for number in range(start, start + 80):
            configs = [o.config(o.nic("A", note="y" * 9000 + str(number)))]
            claim = o.claim("pod", namespace="odd", uid=str(number), requests=[odd(number)], configs=configs)
            pod = o.pod("pod", namespace="odd", uid=f"p{number}")
            for raw in (claim, pod):
                w.objects[(raw["kind"], "odd", "pod")] = raw
                w.engine.observe(Applied(raw), w.now)
            ask(w, "pod", "odd")
            if number % 2:
                w.extract()
                assert isinstance(ask(w, "pod", "odd"), Placed | Unplaced)
            w.release("pod", "odd")
        gc.collect()
        return tracemalloc.get_traced_memory()[0]

    tracemalloc.start()
    try:
        first = live(0)
        assert live(80) - first < 1 << 20
    finally:
        tracemalloc.stop()
