"""Rules out nodes with too few usable devices for a pod, by the rules of :mod:`needs`, without a search.

The device index keeps a :class:`Stock` for each pool of one node. A change of the pool or its holders makes a
new stock, so the offers of a stock stay valid. Nodes with equal offers are counted once. Shared counters are
left to the search.
"""

from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import FREE, LockState, Occupancy
from sharing_affinity.affinity.pools import ExtractorSet, Pool, PoolDevice
from sharing_affinity.allocator import needs
from sharing_affinity.allocator.capacity import Demand
from sharing_affinity.allocator.needs import Need, Needs, Offer, Unit
from sharing_affinity.api import Claim, KeyMap, RequestSpec
from sharing_affinity.api.kubernetes_version import KubernetesVersion

_ROOM: Final = 16 * 2**20
"""Maximum number of bytes for remembered offers."""
_ENTRY: Final = 200
"""Bytes of an entry of the cache, of a device in an offer, and of a value."""
_EMPTY: Final[Offer] = frozenset()


@dataclass(slots=True, eq=False)
class Stock:
    """The names of the matching devices of a pool, and their states in the order of the pool."""

    pool: Pool
    matching: Collection[str]
    occupancies: Sequence[Occupancy]
    token: object = field(default_factory=object)
    """Stands for the stock in the cache, which must not keep an old pool alive."""


class OfferCache(dict[Hashable, Offer]):
    """The offers of stocks. Equal offers are one object. A full cache forgets everything."""

    def __init__(self) -> None:
        self._equal: dict[Offer, Offer] = {}
        self._bytes = 0

    def add(self, key: Hashable, offer: Offer) -> Offer:
        if self._bytes > _ROOM:
            self.clear()
            self._equal.clear()
            self._bytes = 0
        known = self[key] = self._equal.setdefault(offer, offer)
        self._bytes += _ENTRY
        if known is offer:
            self._bytes += _ENTRY * sum(1 + len(u.values) + sum(map(len, u.values)) for u in offer)
        return known


class Wish(NamedTuple):
    """An alternative of a request, with its stocks by node, and its lock for each extractor set."""

    claim: int
    name: str
    spec: RequestSpec
    stocks: Mapping[str, Sequence[Stock]]
    keys: Mapping[ExtractorSet, KeyMap]


class Sieve(dict[str, bool]):
    """By node, whether its devices may be enough for these requests. Only a no is certain.

    With ``emptied``, all devices count as free and without taints."""

    def __init__(
        self,
        claims: Sequence[Claim],
        requests: Sequence[Sequence[Wish]],
        version: KubernetesVersion,
        cache: OfferCache,
        emptied: bool = False,
    ) -> None:
        self._claims, self._requests, self._version, self._emptied = claims, requests, version, emptied
        self._cache, self._attributes = cache, needs.attributes_of(claims)
        self._kinds: list[_Kind] = []
        self._numbers: dict[Hashable, int] = {}
        self._needs = Needs([[self._need(wish) for wish in ways] for ways in requests])
        self._verdicts: dict[tuple[Offer, ...], bool] = {}

    def if_emptied(self) -> Sieve:
        """Return the sieve for nodes without holders."""
        return Sieve(self._claims, self._requests, self._version, self._cache, emptied=True)

    def _need(self, wish: Wish) -> Need:
        spec = wish.spec
        key = (id(wish.stocks), needs.share_of(spec), spec.tolerations, frozenset(wish.keys.items()))
        if key not in self._numbers:
            self._numbers[key] = len(self._kinds)
            self._kinds.append(
                _Kind(wish, self._attributes, len(self._requests), self._version, self._emptied)
            )
        locks = {(driver, keys) for (driver, _), keys in wish.keys.items()}
        return Need(
            frozenset([self._numbers[key]]),
            1 if spec.mode == "All" else max(spec.count, 1),
            needs.rules_of(self._claims, wish.claim, wish.name, self._attributes),
            locks.pop() if len(locks) == 1 and not self._emptied else None,
        )

    def __missing__(self, node: str) -> bool:
        offers = tuple([kind.offer_on(node, self._cache) for kind in self._kinds])
        verdict = self._verdicts.get(offers)
        if verdict is None:
            verdict = self._verdicts[offers] = self._needs.may_be_met(offers)
        if not verdict and self._emptied:
            # The devices of a withheld pool are not known.
            verdict = any(not s.pool.usable for kind in self._kinds for s in kind.stocks.get(node, ()))
        self[node] = verdict
        return verdict


class _Kind:
    """Makes the offers for equal requests."""

    def __init__(
        self, wish: Wish, attributes: tuple[str, ...], most: int, version: KubernetesVersion, emptied: bool
    ) -> None:
        self.stocks, self._spec, self._keys = wish.stocks, wish.spec, wish.keys
        self._attributes, self._most, self._version, self._emptied = attributes, most, version, emptied
        self._share = needs.share_of(wish.spec)
        self._key = (self._share, attributes, most, None if emptied else wish.spec.tolerations)
        self._locks: dict[tuple[str, int], KeyMap | None] = {}
        self._demands = needs.Demands(wish.spec, version)

    def offer_on(self, node: str, cache: OfferCache) -> Offer:
        found = _EMPTY
        for stock in self.stocks.get(node, ()):
            lock = () if self._emptied else self._lock(stock.pool)
            if lock is None:
                continue
            if self._emptied or lock not in [occupancy.keys for occupancy in stock.occupancies]:
                lock = None  # all locks that no device has get the same offer
            offer = cache.get(key := (stock.token, self._key, lock))
            if offer is None:
                offer = cache.add(key, self._offer(stock, lock))
            found = found | offer if found else offer
        return found

    def _lock(self, pool: Pool) -> KeyMap | None:
        key = (pool.driver, id(pool.extractors))  # equal extractors are one object, and slow to hash
        if key not in self._locks:
            self._locks[key] = self._keys.get((pool.driver, pool.extractors))
        return self._locks[key]

    def _offer(self, stock: Stock, lock: KeyMap | None) -> Offer:
        pool, units = stock.pool, []
        driver, version = pool.driver, self._version
        name = pool.name.replace(pool.node_name, "\0")  # equal on nodes that are alike
        entries = [pair for pair in enumerate(pool.devices) if pair[1].device.name in stock.matching]
        for (number, entry), occupancy in zip(entries, stock.occupancies, strict=True):
            if seats := self._seats(entry, driver, FREE if self._emptied else occupancy, lock):
                device = entry.device
                values = needs.values_of(device, driver, self._attributes, version)
                share = self._share if device.allow_multiple else None
                units.append(Unit((driver, name, number), share, seats, values))
        return frozenset(units)

    def _seats(self, entry: PoolDevice, driver: str, occupancy: Occupancy, lock: KeyMap | None) -> int:
        device = entry.device
        if occupancy.holds and (
            occupancy.dedicated
            or not device.allow_multiple
            or occupancy.state is not LockState.LOCKED
            or occupancy.keys != lock
        ):
            return 0
        if len(entry.taints) > entry.fenced and not self._emptied:
            for taint in entry.taints:
                if taint.blocks_operator and not any(t.tolerates(taint) for t in self._spec.tolerations):
                    return 0
        demand = self._demands.on(device, driver) or Demand({})  # the search reports an error
        return 0 if demand.problem else needs.seats_on(device, demand.amounts, self._most, occupancy.consumed)
