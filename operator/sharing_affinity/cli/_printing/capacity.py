"""Prints the answer of ``capacity`` as tables with bars."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Final

from sharing_affinity.api import keys
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.shell_words import word
from sharing_affinity.checks import unusable_devices
from sharing_affinity.cli._printing import advice, usage
from sharing_affinity.process import tables, terminal

BAR: Final = 20
LOCKS: Final = 10
"""Maximum number of locks, namespaces or unusable devices of a driver, except with ``-o wide``."""
_MARKS: Final = {"locked": "#", "clean": ".", "used": "#", "stranded": "+", "free": ".", "unusable": "x"}
_LEGEND: Final = "# locked or used   + stranded: free only for the lock's values   . free   x unusable"


def show(content: ReadOnlyJSON, *, wide: bool) -> None:
    if not content["drivers"]:
        print("no devices with sharing affinity found")
        return
    if namespace := content.get("namespace", ""):
        text = f'Showing namespace "{namespace}". Totals, figures of locks and advice cover all namespaces.'
        print(terminal.wrap(text), end="\n\n")
    for driver in content["drivers"]:
        print(f"Driver {driver['driver']}\n" if driver["driver"] else "No known driver\n")
        if driver["driver"]:
            tables.show("", ("RESOURCE", "TOTAL", "USE", ""), _totals(driver))
        if driver["driver"] and "usage" in driver:
            usage.show(driver["usage"], namespace)
        _show_unusable(driver.get("unusableDevices", ()), wide)
        _show_locks(driver["locks"], wide)
        _show_bounds(driver, wide)
        if "neverStarted" in driver:
            _show_never_started(driver["neverStarted"], wide)
        if "shortOfRoom" in driver:
            _show_short_of_room(driver["shortOfRoom"], wide)
        if "devicesOnly" not in content:
            _show_waiting(driver, wide)
        if (could := driver["repacking"])["devices"]:
            print(f"Repacking could free {could['devices']} device(s) by moving {could['moves']} pod(s).\n")
        if wide or not driver["waiting"]:
            _show_spare(driver.get("spare", ()), wide)
        advice.show_drains(driver["drains"], wide, rebalance=driver.get("rebalance", {}).get("command", ""))
    if won := content.get("repacked"):
        freed = f"{won['devices']} device(s) by {won['moves']} move(s)"
        print(f"Since the operator last started or failed over, repacking has freed {freed}.")
    if content["fittingPods"]:
        print(f"{content['fittingPods']} pending pod(s) fit, and do not count as waiting.")
    if not content["drainsComplete"] and "devicesOnly" not in content:
        print("The search for drains stopped at its limit; further drains may free more devices.")
    print(_LEGEND if len(_LEGEND) <= terminal.width() else _LEGEND.replace("   ", "\n"))


def bar(parts: Mapping[str, int], total: int, size: int = BAR) -> str:
    """Draw the parts of a total. A part above zero gets at least one mark."""
    shown = {name: amount for name, amount in parts.items() if amount > 0}
    rest = {"free": shown.get("free", 0) + total - sum(shown.values())}
    shown |= rest if rest["free"] > 0 else {}
    room = size - len(shown)
    ends = [0, *((2 * room * end + total) // (2 * total) for end in accumulate(shown.values()))]
    marks = (_MARKS[name] * (1 + ends[i + 1] - ends[i]) for i, name in enumerate(shown))
    return f"[{''.join(marks):{size}}]"


def _capacity_bar(amounts: Mapping[str, str], size: int = BAR) -> str:
    parts = {use: quantity.parse(amount).nano for use, amount in amounts.items()}
    total = parts.pop("total")
    return bar(parts, total, size)


def _totals(driver: ReadOnlyJSON) -> Iterator[tuple[str, ...]]:
    devices = {state: driver["devices"][state] for state in ("locked", "clean", "unusable")}
    text = ", ".join(f"{number} {state}" for state, number in devices.items())
    if driver["unusable"]:
        text += f" ({unusable_devices.summary(driver['unusable'], driver.get('unusableDevices', ()))})"
    total = sum(devices.values())
    yield "devices", str(total), bar(devices, total), text
    for name, amounts in driver["capacity"].items():
        text = ", ".join(f"{amount} {use}" for use, amount in amounts.items() if use != "total")
        yield name, amounts["total"], _capacity_bar(amounts), text


def _show_unusable(rows: Sequence[ReadOnlyJSON], wide: bool) -> None:
    for row in rows if wide else rows[:LOCKS]:
        print(terminal.wrap(unusable_devices.line(row, wide=wide), "  ", ""))
    if not wide and rows[LOCKS:]:
        print(f"{len(rows) - LOCKS} more unusable device(s) are shown with -o wide.")
    if rows:
        print()


def _lock(lock: Mapping[str, str]) -> str:
    return keys.render(keys.key_map(lock)) or "(no keys)"


def _lock_rows(locks: Sequence[ReadOnlyJSON], bar_size: int) -> Iterator[tuple[str, ...]]:
    for lock in locks:
        start = (_lock(lock["lock"]), str(lock["devices"]), str(lock["claims"]))
        asked = {n: one for n, one in lock["capacity"].items() if {one["used"], one["stranded"]} != {"0"}}
        for name, amounts in asked.items():
            yield (*start, name, amounts["used"], amounts["stranded"], _capacity_bar(amounts, bar_size))
            start = ("", "", "")
        if not asked:
            yield (*start, "-", "-", "-", "")


def _show_locks(locks: Sequence[ReadOnlyJSON], wide: bool) -> None:
    columns = ("LOCK", "DEVICES", "CLAIMS", "RESOURCE", "USED", "STRANDED", "USE")
    if shown := locks if wide else locks[:LOCKS]:
        size = BAR if tables.fits([columns, *_lock_rows(shown, BAR)]) else BAR // 2
        tables.show("", columns, _lock_rows(shown, size))
    if not wide and locks[LOCKS:]:
        print(f"{len(locks) - LOCKS} more lock(s) are shown with -o wide.\n")


def _show_bounds(driver: ReadOnlyJSON, wide: bool) -> None:
    rows = [
        (one["namespace"], str(one["devices"]), str(one["limit"])) for one in driver.get("lockLimits", ())
    ]
    if rows:
        tables.show("", ("NAMESPACE", "DEVICES", "LOCK LIMIT"), rows if wide else rows[:LOCKS])
    if not wide and rows[LOCKS:]:
        print(f"{len(rows) - LOCKS} more namespace(s) are shown with -o wide.\n")
    if locks := [_lock(lock) for lock in driver.get("notAccepted", ())]:
        listed = ", ".join(locks) if wide else keys.some(locks)
        print(terminal.wrap(f"No claim can join locks whose values are not accepted: {listed}."), end="\n\n")


def _show_spare(models: Sequence[ReadOnlyJSON], wide: bool) -> None:
    """Print how many devices of each model the running pods do not need."""
    if wide or any(one["surplus"] or one["freeable"] for one in models):
        columns = ("MODEL", "DEVICES", "CLEAN", "SURPLUS", "FREEABLE", "MOVES")
        rows = [(one["model"] or "-", *(str(one[name.lower()]) for name in columns[1:])) for one in models]
        if rows:
            tables.show("Devices that the running pods do not need", columns, rows)


def _pod(pod: ReadOnlyJSON) -> str:
    return f"{pod['namespace']}/{pod['name']}"


def _show_never_started(found: ReadOnlyJSON, wide: bool) -> None:
    pods = [_pod(pod) for pod in found["pods"]]
    listed = ", ".join(pods) if wide else keys.some(pods)
    text = f"{len(pods)} pod(s) hold devices, but never started: {listed}."
    if found["devices"]:
        text += f" Without them, {found['devices']} device(s) would be clean."
    print(terminal.wrap(f"{text} For the reason run `explain pod {word(pods[0])}`."), end="\n\n")


def _show_short_of_room(found: Sequence[ReadOnlyJSON], wide: bool) -> None:
    pods = [_pod(pod) for pod in found]
    listed = ", ".join(pods) if wide else keys.some(pods)
    text = f"Room is short for {len(pods)} pod(s) with several devices: {listed}."
    print(terminal.wrap(f"{text} Smaller pods leave nodes free, and may miss a warm device."), end="\n\n")


def _show_waiting(driver: ReadOnlyJSON, wide: bool) -> None:
    rows = [(str(w["pods"]), w["category"], _pod(w["example"]), w["reason"]) for w in driver["waiting"]]
    if rows:
        tables.show("", ("WAITING", "CATEGORY", "EXAMPLE", "CAUSE"), rows)
    if "notShareable" in driver:
        text = (
            "No device of this driver is shareable, so each claim takes a whole one. Before you add nodes, "
            "check whether the driver can publish its devices with allowMultipleAllocations: true."
        )
        print(terminal.wrap(text))
    advice.show_served(driver.get("servedByOperator", ()), wide)
    advice.show_pauses(driver.get("pausedMoves", ()), wide)
    advice.show_stays(driver.get("stays", ()))
    advice.show_cordons(driver.get("cordons", ()), wide)
    if "rebalance" in driver:
        advice.show_rebalance(driver["rebalance"], wide, has_drains=bool(driver["drains"]))
    if kinds := driver["scaleUp"].get("kinds"):
        advice.show_node_kinds(kinds)
    elif nodes := driver["scaleUp"]["nodes"]:
        print(f"{nodes} more node(s) would serve {driver['scaleUp']['pods']} pod(s).\n")
    elif not rows:
        print("No pod waits for this driver.\n")
    elif all(entry["category"] == "user" for entry in driver["waiting"]):
        print("More nodes like the present ones would not help.\n")
