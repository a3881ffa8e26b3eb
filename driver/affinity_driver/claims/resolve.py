"""Reading a claim, and finding its shares of our devices.

The kubelet means the claim with a certain UID: a new claim can have an old claim's name.

Which configs apply to a request, and which affinity keys they yield, is the operator's code
(`sharing_affinity.affinity.extraction`), so that allocation and prepare agree. The driver decodes its own
configs strictly: a misspelt field is an error.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from affinity_driver.errors import ClaimChangedError
from affinity_driver.json_types import JsonObject
from affinity_driver.keys import KeyReader, in_force
from affinity_driver.kube import ApiError, KubeClient
from affinity_driver.kubeletplugin.service import ClaimRef
from affinity_driver.profiles.base import Profile
from affinity_driver.profiles.checked import CheckedProfile
from affinity_driver.state.prepared import Phase, PreparedClaim, Share
from sharing_affinity.affinity.extraction import in_scope_configs
from sharing_affinity.api import (
    Allocation,
    AllocationResult,
    BadObject,
    DeviceConfig,
    Extractor,
    parse_allocation,
)

from .settings import merged_config, settings_of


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
        self._keys = KeyReader()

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
        published, metadata = extractors(), claim["metadata"]
        shares = []
        for result in results:
            share = Share(
                request=result.request,
                pool=result.pool,
                device=result.device,
                share_id=result.share_id or None,
                keys={},
                settings={},
                consumed={name: str(amount) for name, amount in result.consumed.items()},
                admin=result.admin,
            )
            configs = in_scope_configs(allocation.configs, self.driver, result.request)
            shares.append(self.configured(share, configs, published, metadata["uid"]))
        identity = metadata["uid"], metadata["namespace"], metadata["name"]
        return PreparedClaim(*identity, Phase.STARTED, tuple(shares))

    def configured(
        self, share: Share, configs: Sequence[DeviceConfig], published: Sequence[Extractor], uid: str = ""
    ) -> Share:
        """Give a share the settings and keys of its configs. Raises PrepareError."""
        own = self._profile.extractors()
        share = replace(share, settings=settings_of(self._profile, configs, share.request, uid))
        share = self._keys.with_keys(share, configs, published, own)
        if not share.admin and (merged := merged_config(configs)) is not None:
            self._keys.check_merged(share, merged, in_force(published, own))
        return share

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


def _allocation(claim: JsonObject) -> Allocation:
    try:
        return parse_allocation(claim["status"]["allocation"], claim["metadata"]["name"])
    except BadObject as error:
        raise ClaimChangedError(str(error)) from error
