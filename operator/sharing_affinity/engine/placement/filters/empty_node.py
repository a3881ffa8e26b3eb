"""Decides whether a pending pod could run on some node if all other pods left it.

Leaving nodes free helps only such a pod. The check has no rules of its own: it runs the filters and the
device search of a scheduling cycle, on nodes without pods and devices without allocations.
"""

from collections.abc import Hashable
from contextlib import suppress
from math import inf

from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Pod
from sharing_affinity.engine.placement.candidates.node_order import choose
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims, likeness
from sharing_affinity.engine.placement.filters.attempt import LiveAttempt
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import NotReady, TooManySignatures


def can_run(state: ClusterState, answers: dict[Hashable, bool], pod: Pod) -> bool:
    """Check that a pod has its devices, or would fit on an existing node if all other pods left it.

    ``answers`` caches the result for pods with the same claims and node constraints.
    """
    if (pod.node_name and state.is_served(pod)) or (state.pinned_node(pod) and not pod.gates):
        return True
    reader = ClaimReader(state)
    try:
        claims = reader.open(pod.key)
        if not isinstance(claims, PodClaims) or not reader.would_serve(pod, claims.ours):
            return False
        if is_early := reader.awaited(claims) is not None:
            state.large_pods.changed((pod.key,))  # the answer is provisional
        if (like := likeness(state, pod.key)) not in answers:
            answers[like] = _has_node(LiveAttempt(state, reader, claims, inf), search=not is_early)
        return answers[like]
    except NotReady:
        state.large_pods.changed((pod.key,))
        return False
    except TooManySignatures:
        return False


def _has_node(attempt: LiveAttempt, *, search: bool) -> bool:
    """Check whether some node would pass the filters and have the pod's devices, if its pods were gone.

    With ``search``, the DRA allocator runs. Otherwise the matching devices are only counted.
    """
    choice = choose(attempt.state, attempt.reader, attempt.pod_claims)
    emptied = choice.sieve.if_emptied() if choice.sieve is not None else None
    for name, _ in choice._replace(packed=(), open=choice.matching, sieve=emptied).tiers(pack=False):
        with suppress(Abort, NodeError):
            if (node := attempt.state.nodes.get(name)) and attempt.fits_if_empty(node, search=search):
                return True
    return False
