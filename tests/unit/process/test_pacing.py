"""Budgets of requests, and the pauses between attempts."""

import itertools
import random

from sharing_affinity.process.pacing import TokenBucket, backoff


def test_a_token_bucket_allows_its_burst_and_then_its_rate() -> None:
    bucket = TokenBucket(10, 3)

    delays = [round(bucket.reserve(0.0), 3) for _ in range(5)]

    assert delays == [0.0, 0.0, 0.0, 0.1, 0.2]
    assert bucket.reserve(1.0) == 0.0


def test_a_token_bucket_never_saves_more_than_its_burst() -> None:
    bucket = TokenBucket(10, 2)
    bucket.reserve(0.0)

    assert [bucket.reserve(100.0) for _ in range(3)] == [0.0, 0.0, 0.1]


def test_views_take_half_of_the_burst_that_claims_leave_over() -> None:
    claims = TokenBucket(10, 6)

    assert [claims.take_spare(0.0) for _ in range(5)] == [True, True, True, False, False]
    assert [claims.reserve(0.0) for _ in range(3)] == [0.0, 0.0, 0.0]
    assert not claims.take_spare(0.3)
    assert claims.take_spare(0.4)


def test_backoff_doubles_to_its_limit_with_jitter() -> None:
    delays = list(itertools.islice(backoff(random.Random(1), first=1, limit=4), 5))

    for delay, least in zip(delays, (1, 2, 4, 4, 4), strict=True):
        assert least <= delay <= 1.5 * least
