"""Turns a solution into ``status.allocation``.

Configs and node selectors are those of kube-scheduler: first the configs of the DeviceClasses, each with
the names of its requests; then the configs of the claim that apply to a chosen request. A list that would
name every request is left out, because an empty list means all. An allocation of devices of one node selects
that node by name. Without that, the API server does not let the driver of the node write the device status.

The labels of the pod come last (:mod:`sharing_affinity.api.dra.pod_labels`). A config of a claim or class
that looks like them is left out.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from sharing_affinity.allocator.model import Chosen, Leaf
from sharing_affinity.api import Claim, DeviceConfig, names
from sharing_affinity.api.dra import pod_labels
from sharing_affinity.api.dra.classes import FROM_CLAIM, FROM_CLASS
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.selectors import NodeSelector, Requirement


def allocation(
    claim: Claim,
    chosen: Sequence[Chosen],
    selected: Sequence[Leaf],
    node: str,
    timestamp: str,
    new_uuid: Callable[[], str],
    labels: pod_labels.Labels = pod_labels.NO_LABELS,
) -> dict[str, Any]:
    """Return the allocation of a claim. ``selected`` is the chosen alternative of each request."""
    devices: dict[str, Any] = {"results": [_result(c, new_uuid) for c in chosen]}
    configs = _configs(claim, selected)
    if labels and len(configs) < pod_labels.MAX_CONFIGS:  # only a pod without the labels may lack the room
        configs.append(pod_labels.entry(labels))
    if configs:
        devices["config"] = configs
    result: dict[str, Any] = {"devices": devices}
    selector = node_selector(chosen, node)
    if selector is not None:
        result["nodeSelector"] = selector
    result["allocationTimestamp"] = timestamp
    return result


def _result(chosen: Chosen, new_uuid: Callable[[], str]) -> dict[str, Any]:
    driver, pool, device = chosen.candidate.id
    result: dict[str, Any] = {"request": chosen.leaf.name, "driver": driver, "pool": pool, "device": device}
    if chosen.leaf.spec.admin:
        result["adminAccess"] = True
    if chosen.leaf.spec.tolerations:
        result["tolerations"] = [t.as_json() for t in chosen.leaf.spec.tolerations]
    published = chosen.candidate.entry.device
    if published.binding_conditions:
        result["bindingConditions"] = list(published.binding_conditions)
    if published.binding_failure_conditions:
        result["bindingFailureConditions"] = list(published.binding_failure_conditions)
    if skipped := chosen.candidate.entry.slice.skip_node_operations:
        result["skipNodeOperations"] = list(skipped)
    if chosen.share:
        result["shareID"] = new_uuid()
        if chosen.consumed:
            result["consumedCapacity"] = {
                name: quantity.canonical(amount) for name, amount in chosen.consumed.items()
            }
    return result


def scoped_configs(claim: Claim, selected: Sequence[Leaf]) -> tuple[DeviceConfig, ...]:
    """The configs of an allocation, in order. After a restart, keys are extracted from these."""
    by_class: dict[str, list[Leaf]] = {}
    for leaf in selected:
        by_class.setdefault(leaf.device_class.meta.name, []).append(leaf)
    scoped: list[DeviceConfig] = []
    for leaves in by_class.values():
        if not leaves[0].device_class.configs:
            continue
        requests = () if len(by_class) == 1 else tuple(leaf.name for leaf in leaves)
        scoped += (_scoped(config, FROM_CLASS, requests) for config in leaves[0].device_class.configs)
    for config in claim.configs:
        named = [_names(config.requests, leaf.name) for leaf in selected] if config.requests else [True]
        if any(named):
            scoped.append(_scoped(config, FROM_CLAIM, () if all(named) else config.requests))
    return tuple([config for config in scoped if config.driver != names.GROUP])


def _scoped(config: DeviceConfig, source: str, requests: tuple[str, ...]) -> DeviceConfig:
    if (config.source, config.requests) == (source, requests):
        return config
    return DeviceConfig(source, requests, config.driver, config.text)


def _names(requests: Iterable[str], name: str) -> bool:
    return name in requests or name.partition("/")[0] in requests


def _configs(claim: Claim, selected: Sequence[Leaf]) -> list[dict[str, Any]]:
    configs = []
    for config in scoped_configs(claim, selected):
        entry: dict[str, Any] = {"source": config.source}
        if config.requests:
            entry["requests"] = list(config.requests)
        entry["opaque"] = {"driver": config.driver, "parameters": config.parameters}
        configs.append(entry)
    return configs


def node_selector(chosen: Sequence[Chosen], node: str) -> dict[str, Any] | None:
    """The nodes that can use the allocation: one node, or those that all slices select. ``None``: all
    nodes."""
    fields: list[Requirement] = []
    expressions: list[Requirement] = []
    for choice in chosen:
        entry = choice.candidate.entry
        device, member = entry.device, entry.slice
        name = device.node_name if member.per_device else member.node_name
        selector = device.node_selector if member.per_device else member.node_selector
        if name or device.binds_to_node:
            return {
                "nodeSelectorTerms": [
                    {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
                ]
            }
        if selector is not None and selector.terms:
            _merge(selector, fields, expressions)
    term: dict[str, Any] = {}
    if expressions:
        term["matchExpressions"] = [_requirement(r) for r in expressions]
    if fields:
        term["matchFields"] = [_requirement(r) for r in fields]
    return {"nodeSelectorTerms": [term]} if term else None


def _merge(selector: NodeSelector, fields: list[Requirement], expressions: list[Requirement]) -> None:
    """Add the requirements of a slice. The API server allows a slice only one term."""
    for source, target in ((selector.terms[0].fields, fields), (selector.terms[0].expressions, expressions)):
        for requirement in source:
            if not any(_same(requirement, other) for other in target):
                target.append(requirement)


def _same(first: Requirement, second: Requirement) -> bool:
    return (first.key, first.operator, set(first.values)) == (second.key, second.operator, set(second.values))


def _requirement(requirement: Requirement) -> Mapping[str, Any]:
    result: dict[str, Any] = {"key": requirement.key, "operator": requirement.operator}
    if requirement.values:
        result["values"] = list(requirement.values)
    return result
