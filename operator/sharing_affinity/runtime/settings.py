"""The settings of a running operator, with their defaults. The flags of ``sharing-affinity run`` are the
same."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from sharing_affinity.api import names
from sharing_affinity.api.sharing.placeholders import Placeholders
from sharing_affinity.engine import Options
from sharing_affinity.runtime.leader.lease import Timing


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of one operator process, with their defaults. Times are in seconds."""

    engine: Options = field(default_factory=Options)
    kubeconfig: str | None = None
    context: str | None = None
    #: The namespace of the Lease.
    namespace: str = "sharing-affinity-system"
    lease_name: str = "sharing-affinity-operator"
    #: Unique per process.
    identity: str = ""
    leader_elect: bool = True
    lease: Timing = field(default_factory=Timing)
    #: Requests per second to claims, and the burst. Views and Events use what claims leave over.
    qps: float = 50.0
    burst: int = 100
    concurrency: int = 16
    write_timeout: float = 8.0
    #: A watch without a byte for this long is dead. The server sends a bookmark about every minute.
    watch_silence: float = 75.0
    #: Stop allocating when a watch has been silent this long.
    stale_after: float = 100.0
    audit_interval: float = 600.0
    #: Pending pods get the condition sharingaffinity.dev/ClaimsAllocated.
    pod_conditions: bool = True
    #: The namespace and image of the pause pods of node groups.
    placeholders: Placeholders = field(default_factory=Placeholders)
    #: ``host:port`` of /healthz, /readyz and /metrics. Empty: no probes.
    http: str = ":8080"
    #: The file with the bearer token for /metrics/namespaces. While it is missing, no caller is admitted.
    metrics_token_file: str = "/etc/sharing-affinity/metrics/token"
    #: Seconds without a turn of the control loop after which /healthz fails.
    hung_after: float = 30.0
    drain: float = 5.0
    #: For tests: an audit difference ends the process.
    strict_audit: bool = False
    #: Drivers that taint their own devices, and whose devices the API server refuses to other allocators.
    self_tainting_drivers: frozenset[str] = frozenset(names.EXAMPLE_DRIVERS)
    #: The flags --as, --as-group and --as-uid, as the fields of a kubeconfig's user.
    impersonation: Mapping[str, Any] = field(default_factory=dict, hash=False)
