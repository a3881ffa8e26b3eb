"""Importing this gives the classes of `sharing_affinity.api` their members and arguments of c90b21c."""

from typing import Any

from sharing_affinity.api import Pod, ResourceSlice
from sharing_affinity.deprecated.forwarding import accept_arguments, add_member, without


def _node_selector_json(self: ResourceSlice) -> dict[str, Any] | None:
    if self.node_selector is None:
        return None
    terms = [
        {
            field: [
                {"key": r.key, "operator": r.operator, **({"values": list(r.values)} if r.values else {})}
                for r in requirements
            ]
            for field, requirements in (("matchExpressions", term.expressions), ("matchFields", term.fields))
            if requirements
        }
        for term in self.node_selector.terms
    ]
    return {"nodeSelectorTerms": terms}


add_member(ResourceSlice, "node_selector_json", _node_selector_json, "node_selector", attribute=True)
accept_arguments(
    ResourceSlice,
    "meta, driver, pool, generation, count, node_name, node_selector, node_selector_json, all_nodes, "
    "per_device, devices, counter_sets, extractors=, unsupported=",
    lambda args, named: "node_selector_json" in named or (len(args) > 7 and not isinstance(args[7], bool)),
    lambda old: without(old, "node_selector_json"),
    "parse_slice",
)
accept_arguments(
    Pod,
    "meta, labels, node_name, nominated_node, scheduler, priority, phase, gates, claims, node_selector, "
    "node_affinity, tolerations, requests, host_ports, pod_affinity, pod_anti_affinity, spread, volumes, "
    "preempts, group, unsupported=",
    lambda args, named: len(args) + len(named) < 22,
    lambda old: {**old, "scheduled": False, "refusal": None},
    "parse_pod",
)
