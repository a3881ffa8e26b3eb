"""The webhook's Prometheus metrics."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

PREFIX = "sharing_affinity_webhook_"


class Metrics:
    """What the webhook counts."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.reviews = Counter(
            PREFIX + "reviews", "SharingAffinitySlices checked at admission.", ["verdict"], registry=registry
        )
        for verdict in ("allowed", "refused"):
            self.reviews.labels(verdict)
        self.review_seconds = Histogram(
            PREFIX + "review_seconds",
            "Time to check one slice.",
            buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 5),
            registry=registry,
        )
        self.expiry = Gauge(
            PREFIX + "certificate_expiry_timestamp_seconds",
            "Expiry of the certificate as Unix time.",
            registry=registry,
        )
