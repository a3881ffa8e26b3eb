"""Claims for devices that belong to no node. A new node brings none of these, but may reach them."""

from __future__ import annotations

from sharing_affinity.api import Claim
from sharing_affinity.engine.handle import Handle


def is_remote(state: Handle, claim: Claim) -> bool:
    """Whether devices match a claim, and none of them belongs to a node. Raises `NotReady`."""
    found = False
    for request in claim.requests:
        for _, spec in request.alternatives():
            if (device_class := state.classes.get(spec.device_class)) is not None:
                for pool_id in state.device_index.matches(device_class, spec).verdicts:
                    if state.pools[pool_id].node_name:
                        return False
                    found = True
    return found
