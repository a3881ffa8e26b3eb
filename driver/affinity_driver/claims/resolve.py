"""Reading a claim, and finding its shares of our devices.

The kubelet means the claim with a certain UID: a new claim can have an old claim's name.

Which configs apply to a request, and which affinity keys they yield, is the operator's code
(`sharing_affinity.affinity.extraction`), so that allocation and prepare agree. The driver decodes its own
configs strictly: a misspelt field is an error.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from affinity_driver.errors import ClaimChangedError, ConfigError
from affinity_driver.json_types import JsonObject
from affinity_driver.kube import ApiError, KubeClient
from affinity_driver.kubeletplugin.service import ClaimRef
from affinity_driver.profiles.base import Profile
from affinity_driver.profiles.checked import CheckedProfile
from affinity_driver.state.prepared import Phase, PreparedClaim, Share
from sharing_affinity.affinity.extraction import (
    CelEvaluator,
    Extracted,
    Unsatisfied,
    extract,
    in_scope_configs,
)
from sharing_affinity.api import (
    Allocation,
    AllocationResult,
    BadObject,
    DeviceConfig,
    Extractor,
    parse_allocation,
)

from .settings import settings_of


def claim_path(namespace: str, name: str) -> str:
    return f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims/{name}"


def read_claim(api: KubeClient, ref: ClaimRef, timeout: float) -> JsonObject:
    """The allocated claim with that UID. Raises ClaimChangedError."""
    named = f"claim {ref.namespace}/{ref.name}"
    try:
        claim = api.get(claim_path(ref.namespace, ref.name), timeout=timeout)
    except ApiError as error:
        problem = "no longer exists" if error.gone else f"cannot be read: {error}"
        raise ClaimChangedError(f"{named} {problem}") from error
    found = claim["metadata"]["uid"]
    if found != ref.uid:
        raise ClaimChangedError(f"{named} was replaced: its UID is {found}, not {ref.uid}")
    if not (claim.get("status") or {}).get("allocation"):
        raise ClaimChangedError(f"{named} is not allocated")
    return claim


@dataclass(eq=False)
class Resolver:
    driver: str
    pool: str
    profile: Profile | CheckedProfile

    def __post_init__(self) -> None:
        self._profile = CheckedProfile.of(self.profile)
        self._evaluator = CelEvaluator()
        self._lock = threading.Lock()

    def resolve(
        self, claim: JsonObject, known: PreparedClaim | None, extractors: Callable[[], Sequence[Extractor]]
    ) -> PreparedClaim:
        """The claim with its shares of our devices. Raises PrepareError.

        ``known`` is the claim in the checkpoint. It keeps the keys it was prepared with, whatever
        ``extractors`` are published by now.
        """
        allocation = _allocation(claim)
        results = self._our_results(allocation)
        if known is not None and known.results == {
            (result.request, result.pool, result.device, result.share_id or None) for result in results
        }:
            return known
        published = extractors()
        shares = []
        for result in results:
            configs = in_scope_configs(allocation.configs, self.driver, result.request)
            share = Share(
                request=result.request,
                pool=result.pool,
                device=result.device,
                share_id=result.share_id or None,
                settings=settings_of(self._profile, configs, result.request, claim["metadata"]["uid"]),
                keys=self._keys(published, configs, result.request, result.admin),
                consumed={name: str(amount) for name, amount in result.consumed.items()},
                admin=result.admin,
            )
            shares.append(share)
        metadata = claim["metadata"]
        identity = metadata["uid"], metadata["namespace"], metadata["name"]
        return PreparedClaim(*identity, Phase.STARTED, tuple(shares))

    def _our_results(self, allocation: Allocation) -> list[AllocationResult]:
        ours = [result for result in allocation.results if result.driver == self.driver]
        if not ours:
            raise ClaimChangedError(f"the claim has no device of driver {self.driver}")
        devices = {device.name for device in self._profile.devices()}
        for result in ours:
            if result.pool != self.pool:
                raise ClaimChangedError(f"device {result.pool}/{result.device} is not on this node")
            if result.device not in devices:
                raise ClaimChangedError(f"device {result.device} does not exist on this node")
        return ours

    def _keys(
        self, extractors: Sequence[Extractor], configs: Sequence[DeviceConfig], request: str, admin: bool
    ) -> Mapping[str, str]:
        """The affinity keys. A request with admin access needs none."""
        with self._lock:  # the evaluator is not thread-safe
            outcome = extract(extractors, configs, self._evaluator)
        if isinstance(outcome, Extracted):
            return dict(outcome.keys)
        if not isinstance(outcome, Unsatisfied):
            raise ConfigError(f"request {request}: {outcome.message}")
        if admin:
            return {}
        raise ConfigError(f"no config for request {request} sets {', '.join(outcome.missing)}")


def _allocation(claim: JsonObject) -> Allocation:
    try:
        return parse_allocation(claim["status"]["allocation"], claim["metadata"]["name"])
    except BadObject as error:
        raise ClaimChangedError(str(error)) from error
