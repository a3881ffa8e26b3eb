"""Prints what the preemption of locks and repacking do for waiting pods."""

from collections.abc import Iterable, Mapping
from typing import Any

from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.process import tables


def pod_name(pod: Mapping[str, Any]) -> str:
    return f"{pod['namespace']}/{pod['name']}"


def state(device: Mapping[str, Any], taints: Iterable[str]) -> str:
    """The state of a device in a table, as kubectl shows that of a cordoned node. ``taints`` are keys."""
    if "notOffered" in device:
        return "NotOffered"
    shown = "Withdrawn" if device.get("withdrawn") else str(device["state"])
    shown += ",Mixed" if "mixed" in device else ""
    shown += ",NodeDown" if device.get("nodeDown") else ""
    shown += ",Closed" if "closedFor" in device else ""
    for_workload = any(one["for"]["kind"] != "Pod" for one in device.get("reservations", ()))
    shown += ",Reserved" if for_workload else ""
    marks = sorted({"Cordoned" if key == CORDON.key else "Tainted" for key in taints})
    return ",".join([shown, *marks]).removeprefix("Clean,") if marks else shown


def show(pods: Iterable[Mapping[str, Any]]) -> None:
    """Print a row for each pod that has a plan, and nothing if there is none."""
    rows = [
        (
            pod_name(pod),
            ", ".join(f"{device['pool']}/{device['device']}" for device in plan["devices"]),
            str(plan["holders"]),
            ", ".join(map(pod_name, [*plan["victims"], *plan.get("preempted", ())])) or "-",
        )
        for pod in pods
        if (plan := pod.get("plan"))
    ]
    if rows:
        tables.show("Preemption of locks", ("POD", "CLOSED", "HOLDERS", "VICTIMS"), rows)


def show_moves(moves: Iterable[Mapping[str, Any]]) -> None:
    rows = []
    for move in moves:
        nodes, downtime = (move["oldNode"], move["newNode"] or "-"), "yes" if move["downtime"] else "no"
        rows.append((pod_name(move), *nodes, pod_name(move["for"]), downtime))
    if rows:
        tables.show("Moves", ("MOVED", "FROM", "TO", "FOR", "DOWNTIME"), rows)
