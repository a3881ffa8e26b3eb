"""Pruning, the sieve and the proof of an impossible constraint agree with a search that tries everything."""

from collections import Counter
from random import Random

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World
from harness.plugins import sizes

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.allocator import Abort, NodeError, Search, search
from sharing_affinity.allocator.impossible import impossible_constraint
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, V1_38
from sharing_affinity.engine.placement.candidates.devices import affinity_problem
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims

BROKEN = {"key": "broken", "effect": "NoSchedule"}
JOINS = {"sharingaffinity.dev/strategy": "NeverSetLock"}


def device(rng, name, counted):
    attributes = {"kind": {"int": rng.randrange(2)}}
    for attribute in ("root", "rail"):
        if rng.random() < 0.1:
            attributes[attribute] = {"ints": rng.sample(range(4), 2)}
        elif rng.random() < 0.95:
            attributes[attribute] = {"int": rng.randrange(3)}
    more = {"attributes": attributes, "taints": [BROKEN] * (rng.random() < 0.1)}
    if counted:
        amount = rng.choice("1112") if rng.random() < 0.95 else "-1"
        more["consumesCounters"] = [{"counterSet": "card", "counters": {"memory": {"value": amount}}}]
    if rng.random() < 0.5:
        return o.device(name, rng.choice([None, "2"]), None, allowMultipleAllocations=False, **more)
    return o.device(name, rng.choice("1234"), **more)


def spec(rng):
    found = {"deviceClassName": o.CLASS, "count": rng.choice([1, 1, 1, 2, 2, 3])}
    if rng.random() < 0.04:
        found = {"deviceClassName": o.CLASS, "allocationMode": "All"}
    if rng.random() < 0.4:
        attribute = "kind" if rng.random() < 0.85 else "root"  # fails on a device without the attribute
        found["selectors"] = [o.cel(f'device.attributes["{o.DRIVER}"].{attribute} == {rng.randrange(2)}')]
    if rng.random() < 0.2:
        found["capacity"] = {"requests": {o.SLOTS: rng.choice("012")}}
    if rng.random() < 0.2:
        found["tolerations"] = [{"key": "broken", "operator": "Exists"}]
    return found


def claim(rng, name):
    requests, names = [], []
    for number in range(rng.randint(1, 4)):
        names.append(request := f"r{number}")
        if rng.random() < 0.25:
            ways = [{"name": way, **spec(rng)} for way in "abc"[: rng.randint(2, 3)]]
            requests.append({"name": request, "firstAvailable": ways})
            names.append(f"{request}/a")
        else:
            requests.append({"name": request, "exactly": {**spec(rng), "adminAccess": rng.random() < 0.05}})
    constraints = [
        {
            rng.choice(["matchAttribute"] * 2 + ["distinctAttribute"]): f"{o.DRIVER}/{attribute}",
            "requests": rng.sample(names, rng.randint(0, min(2, len(names)))),
        }
        for attribute in rng.choices(["root", "root", "rail"], k=rng.randint(0, 2))
    ]
    configs = [o.config(o.nic(rng.choice("AAAB")), [request["name"]]) for request in requests]
    labels = JOINS if rng.random() < 0.15 else {}
    return o.claim(name, requests=requests, constraints=constraints, configs=configs, labels=labels)


def world(rng):
    raws = [o.device_class()]
    for node in ("node-a", "node-b", "node-c"):
        counted = rng.random() < 0.15
        devices = [device(rng, f"d{number}", counted) for number in range(rng.randint(4, 8))]
        raws += [o.node(node), o.metadata_slice(pool=node, count=2 + counted)]
        raws.append(o.device_slice(devices, pool=node, count=1 + counted))
        if counted:
            counters = [{"name": "card", "counters": {"memory": {"value": "4"}}}]
            raws.append(o.device_slice(name=f"{node}-card", pool=node, count=2, sharedCounters=counters))
        for held in rng.sample(devices, rng.randint(0, 3)):
            share = "" if held["allowMultipleAllocations"] else None
            holder = o.claim(f"{node}-{held['name']}", rng.choice("AB"))
            raws.append(o.allocated(holder, held["name"], pool=node, share=share))
    names = ["first", "second"][: rng.randint(1, 2)]
    raws += [*(claim(rng, name) for name in names), o.pod("pod", names)]
    return World(*raws, scoring=rng.random() < 0.5, kubernetes_version=rng.choice([DEFAULT_VERSION, V1_38]))


def run(problem, ledger, prune_after):
    """Run a device search. Returns the solution, None or the error, and the number of steps."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(search, "_PRUNE_AFTER", prune_after)
        patch.setattr(search, "_STEPS_PER_PROBE", 0)
        running = Search(problem, ledger)
        try:
            return running.run(), running.steps
        except (NodeError, Abort) as error:
            return str(error), running.steps


@pytest.mark.parametrize("seeds", [60, sizes.long(120)])
def test_a_pruned_device_search_has_the_same_result_as_an_exhaustive_search(seeds):
    seen = Counter()
    for seed in range(seeds):
        w = world(Random(seed))
        w.decide("pod")
        state = w.engine.state
        reader = ClaimReader(state)
        pod_claims = reader.open(("default", "pod"))
        if not isinstance(pod_claims, PodClaims):
            continue
        sieve = choose(state, reader, pod_claims).sieve
        for name, node in state.nodes.items():
            try:
                problem = affinity_problem(state, reader, pod_claims, node, w.now)._replace(max_steps=1000)
            except NodeError:
                continue
            plain, all_steps = run(problem, state.ledger, 10**9)
            if all_steps > problem.max_steps:
                continue
            pruned, steps = run(problem, state.ledger, 0)
            assert pruned == plain, (seed, name)
            outcome = type(plain).__name__
            seen[outcome] += 1
            seen[f"shorter {outcome}"] += steps < all_steps
            if sieve is not None and not sieve[name]:
                seen["ruled out"] += 1
                assert outcome != "Solution", (seed, name)
            never = {"never enough": sieve is not None and not sieve.if_emptied()[name]}
            never["impossible"] = impossible_constraint(problem) is not None
            if any(never.values()):
                seen.update(never)
                assert outcome != "Solution", (seed, name)
                assert not isinstance(run(problem, Ledger(), 10**9)[0], tuple), (seed, name)
    for kind in ("str", "shorter Solution", "shorter NoneType", "ruled out", "never enough", "impossible"):
        assert seen[kind] >= 2, seen
