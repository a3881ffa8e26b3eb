"""Prints the answer of ``explain node``."""

from collections import Counter
from typing import Final

from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.shell_words import word
from sharing_affinity.cli._printing import advice
from sharing_affinity.process import tables, terminal

_MEANINGS: Final = {
    "Placed": "would find a place",
    "Pending": "would wait",
    "Blocked": "could not be evicted",
    "Deleted": "would not be replaced",
    "Unknown": "cannot be predicted",
}


def show(content: ReadOnlyJSON, *, wide: bool) -> None:
    node, evictions = content["node"], content["evictions"]
    if not evictions:
        print(f"Node {node} can be drained: it has no pods to evict.")
        return
    if obstacle := content["obstacle"]:
        print(
            terminal.wrap(f"Node {node} cannot be drained now: {obstacle}. The prediction ignores that."),
            end="\n\n",
        )
    counts = Counter(one["outcome"] for one in evictions)
    summary = ", ".join(f"{counts[name]} {text}" for name, text in _MEANINGS.items() if counts[name])
    verdict = "" if obstacle else f"{_verdict(node, counts)} "
    print(terminal.wrap(f"{verdict}Of {len(evictions)} pod(s), {summary}."), end="\n\n")
    rows = [
        (f"{one['namespace']}/{one['name']}", one["outcome"], one["newNode"] or "-", one["message"] or "-")
        for one in evictions
    ]
    tables.show("", ("POD", "OUTCOME", "NEW NODE", "MESSAGE"), rows)
    saved = {(one["namespace"], one["name"]) for one in (content["drainNode"] or {}).get("pods", ())}
    if saved:
        text = f"To move {len(saved)} pod(s) without downtime, run this before kubectl drain:"
        print(text, f"  {content['drainNode']['command']}", sep="\n", end="\n\n")
    if moves := content["moves"]:
        text = f"The operator would move {len(moves)} pod(s) to make room: {advice.names(moves, wide)}."
        print(terminal.wrap(text), end="\n\n")
    if rivals := content["rivals"]:
        text = (
            f"{len(rivals)} pod(s) wait already, and may take new room first: {advice.names(rivals, wide)}."
        )
        print(terminal.wrap(text), end="\n\n")
    advice.show_node_kinds(content["newNodes"])
    if content["drains"]:
        print(f"Without a new node, run `kubectl cordon {word(node)}` and free devices before you drain it.")
        advice.show_drains(content["drains"], wide, pods_wait=False)
    if counts["Pending"] and not (content["newNodes"] or content["drains"]):
        print("To make room, add a node that fits the Pending pods, or scale down other workloads.")
    others = (one for one in evictions if (one["namespace"], one["name"]) not in saved)
    if any(one["outcome"] == "Blocked" and not one["awaitsReplacement"] for one in others):
        print("Relax the PodDisruptionBudget, or scale up its workload.")


def _verdict(node: str, counts: Counter[str]) -> str:
    if counts["Blocked"]:
        return f"A drain of node {node} would not finish."
    if counts["Pending"] or counts["Deleted"]:
        return f"A drain of node {node} would stop pods that do not start again."
    if counts["Unknown"]:
        return f"No obstacle to a drain of node {node} is known."
    return f"Node {node} can be drained."
