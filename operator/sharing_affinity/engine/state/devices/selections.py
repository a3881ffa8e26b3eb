"""Sums up the allocated capacity of each driver, grouped by the selectors of the allocated claims.

Only devices that belong to one node count. Callers report changes, and a changed claim is counted again at
the next decision. All sums are integers, so they do not depend on the order of events.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import Ledger
from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.allocator.capacity import DEVICE, share
from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.limits import comparisons
from sharing_affinity.api.parsing.selectors import NodeSelector
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.nodes.domains import HOSTNAME
from sharing_affinity.nodes.usage import PodKey, add, keep_sorted

_COMPARISONS: Final = 50
"""Node affinities with more comparisons are ignored.

They list nodes instead of models, and each decision would have to hash them.
"""


class NodeRule(NamedTuple):
    """The node selector and the required node affinity of a pod."""

    labels: tuple[tuple[str, str], ...]
    affinity: NodeSelector | None

    def matches(self, labels: Mapping[str, str]) -> bool:
        if any(labels.get(key) != value for key, value in self.labels):
            return False
        return self.affinity is None or self.affinity.matches("", labels)


class Selection(NamedTuple):
    """The key that groups allocated requests which accept the same devices of a driver.

    ``ways`` has the DeviceClass and selectors of each alternative. ``nodes`` is the pod's node selection.
    """

    driver: str
    ways: tuple[tuple[str, tuple[str, ...]], ...]
    nodes: NodeRule | None


@dataclass(slots=True, eq=False)
class Held:
    """The capacity that is allocated to all requests with the same selectors.

    One whole device has the ``amount`` `DEVICE`. ``digest`` breaks ties in sorting.
    """

    selection: Selection
    digest: bytes = field(repr=False)
    amount: int = 0


class Selections:
    """The allocated capacity, grouped by the selectors of the requests. Call `refresh` before reading."""

    def __init__(self, pools: Mapping[PoolId, Pool], ledger: Ledger) -> None:
        self._pools, self._ledger = pools, ledger
        self._claims: dict[str, Claim] = {}
        self._uids: dict[ClaimKey, str] = {}
        self._rules: dict[ClaimKey, dict[PodKey, NodeRule]] = {}
        self._counted: dict[str, list[tuple[Held, int]]] = {}
        self._held: dict[Selection, Held] = {}
        self._changed: set[str] = set()
        self._has_news = False
        self.may_select = False
        """Whether any claim, pod or class has selectors that could distinguish models.

        Until then, nothing is counted.
        """
        self.ranked: dict[str, list[tuple[int, bytes, Held]]] = {}
        """By driver, the selections that hold something, the largest first."""
        self.totals: dict[str, int] = {}

    def holds(self, claim: Claim) -> None:
        uid = self._uids[claim.key] = claim.meta.uid
        self._claims[uid] = claim
        self._changed.add(uid)
        for request in claim.requests:
            if request.exactly is None or request.exactly.selectors:
                self.may_select = True

    def dropped(self, uid: str) -> None:
        if (claim := self._claims.pop(uid, None)) is not None:
            if self._uids.get(claim.key) == uid:
                del self._uids[claim.key]
            self._changed.discard(uid)
            self._replace(uid, [])

    def changed(self, uid: str) -> None:
        if uid in self._claims:
            self._changed.add(uid)

    def pool_changed(self, pool: PoolId) -> None:
        for uid in self._ledger.claims_in(pool):
            self.changed(uid)

    def pod_counted(self, pod: Pod, _node: str, step: int) -> None:
        if not (pod.claims and (pod.node_selector or pod.node_affinity)) or _names_its_node(pod):
            return
        if comparisons(pod) > _COMPARISONS:
            return
        self.may_select = True
        rule = NodeRule(tuple(sorted(pod.node_selector.items())), pod.node_affinity)
        for key in {(pod.meta.namespace, entry.claim) for entry in pod.claims}:
            if step > 0:
                self._rules.setdefault(key, {})[pod.key] = rule
            elif len(self._rules[key]) > 1:
                del self._rules[key][pod.key]
            else:
                del self._rules[key]
            if key in self._uids:
                self._changed.add(self._uids[key])

    def refresh(self) -> bool:
        """Update the sums of allocated capacity for the claims that have changed.

        Returns whether a sum may have changed since the last call.
        """
        while self.may_select and self._changed:
            uid = self._changed.pop()
            self._replace(uid, self._measure(self._claims[uid]))
        has_news, self._has_news = self._has_news, False
        return has_news

    def _measure(self, claim: Claim) -> list[tuple[Selection, int]]:
        rules, found = self._rules.get(claim.key), []
        rule = rules[min(rules)] if rules else None
        for (driver, pool_name, name), hold in self._ledger.holds_of(claim.meta.uid):
            pool = self._pools.get((driver, pool_name))
            if pool is None or not (pool.affinity and pool.node_name):
                continue
            for entry in pool.devices:
                if entry.device.name == name:
                    if amount := share(hold.consumed, entry.device) if hold.share_id else DEVICE:
                        found.append((Selection(driver, _ways(claim, hold.request), rule), amount))
                    break
        return found

    def _replace(self, uid: str, amounts: list[tuple[Selection, int]]) -> None:
        before = self._counted.pop(uid, ())
        for selection, amount in amounts:
            if (held := self._held.get(selection)) is None:
                digest = blake2b(ascii(selection).encode(), digest_size=16).digest()
                held = self._held[selection] = Held(selection, digest)
            self._counted.setdefault(uid, []).append((held, amount))
            self._add(held, amount)
        for held, amount in before:
            self._add(held, -amount)

    def _add(self, held: Held, amount: int) -> None:
        driver, self._has_news = held.selection.driver, True
        if held.amount:
            keep_sorted(self.ranked, driver, (-held.amount, held.digest, held), -1)
        held.amount += amount
        add(self.totals, driver, amount)
        if held.amount:
            keep_sorted(self.ranked, driver, (-held.amount, held.digest, held), 1)
        else:
            del self._held[held.selection]


def _ways(claim: Claim, allocated: str) -> tuple[tuple[str, tuple[str, ...]], ...]:
    name = allocated.partition("/")[0]
    for request in claim.requests:
        if request.name == name:
            if (spec := request.exactly) is not None:
                return ((spec.device_class, spec.selectors),)
            return tuple((sub.spec.device_class, sub.spec.selectors) for sub in request.first_available)
    return ()


def _names_its_node(pod: Pod) -> bool:
    """Check whether a pod asks for nodes by name, as that of a DaemonSet does.

    That says nothing about models.
    """
    terms = pod.node_affinity.terms if pod.node_affinity else ()
    return HOSTNAME in pod.node_selector or any(
        term.fields or any(one.key == HOSTNAME and one.operator == "In" for one in term.expressions)
        for term in terms
    )
