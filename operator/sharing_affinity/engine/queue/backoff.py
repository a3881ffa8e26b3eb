"""Back-offs after failures. Each is twice as long as the one before, up to a multiple of the first."""

from collections.abc import Container, Hashable

from sharing_affinity.api.sharing.node_groups import Pause


def longer(before: Pause, first: float, doublings: int, now: float) -> Pause:
    """Return the back-off that follows ``before`` after a further failure at ``now``.

    It lasts ``first`` seconds, doubled for each earlier failure, but at most ``doublings`` times.
    """
    return Pause(before.failures + 1, float(now + first * 2 ** min(before.failures, doublings)))


class Backoff[Key: Hashable](dict[Key, Pause]):
    """Maps each key to its number of failures and the end of its back-off. An unknown key has none."""

    def __missing__(self, key: Key) -> Pause:
        return Pause(0, float("-inf"))

    def begin(self, key: Key, first: float, doublings: int, now: float) -> float:
        """Note a failure of ``key``, and return the end of its new back-off.

        That lasts ``first`` seconds, doubled for each earlier failure, but at most ``doublings`` times.
        """
        self[key] = longer(self[key], first, doublings, now)
        return self[key].until

    def forget(self, before: float, unless: Container[Key] = ()) -> None:
        """Forget the keys whose back-off ended at or ``before`` a time, except for the keys in ``unless``."""
        for key in [key for key, pause in self.items() if pause.until <= before and key not in unless]:
            del self[key]
