"""The labels of a pod, as the operator stores them in the allocation of its claim.

    - source: FromClaim
      opaque:
        driver: sharingaffinity.dev
        parameters:
          apiVersion: sharingaffinity.dev/v1alpha1
          kind: PodLabels
          labels: {example.com/tier: online}

An allocation is immutable, so a new label on a running pod changes no lock. Drivers skip the entry, because
it is addressed to another driver. A label that the pod lacked has the value "".

A claim's own labels would not do: a generated claim has only those of its template.

A config that a claim or DeviceClass has for the driver `sharingaffinity.dev` is ignored. If they have 64
configs together, the allocation has no room for the labels, and the pod waits.
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.dra.classes import FROM_CLAIM, DeviceConfig

type Labels = Mapping[str, str]
NO_LABELS: Final[Labels] = frozendict()
MAX_CONFIGS: Final = 64
"""The API server's limit for ``status.allocation.devices.config``."""
_TYPE: Final = {"apiVersion": names.API_VERSION, "kind": "PodLabels"}


def entry(labels: Labels) -> dict[str, Any]:
    """Return the entry for ``status.allocation.devices.config``."""
    parameters = {**_TYPE, "labels": dict(labels)}
    return {"source": FROM_CLAIM, "opaque": {"driver": names.GROUP, "parameters": parameters}}


@lru_cache(maxsize=1024)
def read(config: DeviceConfig) -> Labels:
    """Return the labels of an entry, or none if the config is something else."""
    parameters = config.parameters
    is_entry = config.source == FROM_CLAIM and isinstance(parameters, dict)
    if not is_entry or not _TYPE.items() <= parameters.items():
        return NO_LABELS
    labels = parameters.get("labels")
    is_valid = isinstance(labels, dict) and all(isinstance(value, str) for value in labels.values())
    return frozendict(labels) if is_valid else NO_LABELS
