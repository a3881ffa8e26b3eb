"""Whether a claim may join the claims that already hold its devices; pure.

The operator allocates by the same rules. The driver checks them again, since another allocator could have
written the allocation. For each share without admin access:

Rule 1: its affinity keys equal those of every other share of the device. A key that has its default counts
only if both shares know it. A claim that is prepared again is judged by its keys that have no default.
Rule 2: no share of the device has the same share ID. A share without a share ID has the device to itself.
Rule 3: all shares together fit the device's capacity.
"""

from collections.abc import Mapping, Sequence
from fractions import Fraction

from affinity_driver.errors import IncompatibleError
from sharing_affinity.api.dra import capacity_names
from sharing_affinity.api.parsing import quantity

from .prepared import NodeState, PreparedClaim, Share

Holder = tuple[PreparedClaim, Share]


def check_compatible(
    state: NodeState, claim: PreparedClaim, capacities: Mapping[str, Mapping[str, str]], driver: str = ""
) -> None:
    """Raise IncompatibleError if ``claim`` breaks a rule; ``capacities`` are those of each device by name.

    Results may name a capacity with or without the domain ``driver``.
    """
    for share in claim.shares:
        if share.admin:
            continue
        own = [(claim, other) for other in claim.shares if other is not share and not other.admin]
        others = [
            *state.holders(share.device, besides=claim.uid),
            *(holder for holder in own if holder[1].device == share.device),
        ]
        _check_keys(claim, share, others, is_new=claim.uid not in state.claims)
        _check_share_id(claim, share, others)
        _check_capacity(claim, share, others, capacities[share.device], driver)


def _check_keys(claim: PreparedClaim, share: Share, others: Sequence[Holder], *, is_new: bool) -> None:
    of_others = {*other.keys for _, other in others}
    for key in sorted({*share.all_keys, *of_others} if is_new else share.keys):
        wanted = share.all_keys.get(key)
        differing = [holder for holder in others if _differ(key, share, holder[1])]
        if differing:
            # The kubelet copies this text into an Event, which more people read than the claim: no values.
            lacks = f"; this claim has no {key}" if wanted is None else ""
            raise IncompatibleError(
                f"device {share.device} is in use with another {key} by {_count(differing, claim)}{lacks}",
                key,
                _uids(differing),
            )


def _differ(key: str, one: Share, other: Share) -> bool:
    if key in one.all_keys and key in other.all_keys:
        return one.all_keys[key] != other.all_keys[key]
    return key in one.keys or key in other.keys


def _check_share_id(claim: PreparedClaim, share: Share, others: Sequence[Holder]) -> None:
    for holder in others:
        if share.share_id is None or holder[1].share_id in (None, share.share_id):
            raise IncompatibleError(
                f"device {share.device} is still in use by {_count([holder], claim)}", holders=_uids([holder])
            )


def _check_capacity(
    claim: PreparedClaim, share: Share, others: Sequence[Holder], capacity: Mapping[str, str], driver: str
) -> None:
    shares = (share, *(other for _, other in others))
    for name, size in capacity.items():
        used = sum(_amount(capacity_names.find(each.consumed, name, driver)) for each in shares)
        if used > _amount(size):
            raise IncompatibleError(
                f"insufficient {name} on device {share.device}, in use by {_count(others, claim)}",
                holders=_uids(others),
            )


def _amount(text: str | None) -> Fraction:
    """A quantity; a negative one must not free capacity for others."""
    return max(quantity.parse(text).amount, Fraction(0)) if text is not None else Fraction(0)


def _uids(holders: Sequence[Holder]) -> tuple[str, ...]:
    return tuple(sorted({claim.uid for claim, _ in holders}))


def _count(holders: Sequence[Holder], own: PreparedClaim) -> str:
    number = len(set(_uids(holders)) - {own.uid})
    if holders and not number:
        return "another request of this claim"
    return f"{number} prepared claim" + ("" if number == 1 else "s")
