"""Prints the table of ``capacity --group-by``: one line for each group."""

from collections.abc import Sequence

from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.process import tables


def show(groups: Sequence[ReadOnlyJSON], namespace: str) -> None:
    """Print the use of one driver. A capacity that no group uses gets no column."""
    if not groups:
        print(f'Namespace "{namespace}" uses no device.\n' if namespace else "No device is in use.\n")
        return
    names = sorted({name for one in groups for name, part in one["capacity"].items() if part["used"] != "0"})
    titles = [field.rpartition(":")[2].rpartition("/")[2] for field in groups[0]["group"]]
    rows = [
        (
            *("<none>" if value is None else value for value in one["group"].values()),
            str(one["pods"]),
            "{used}/{total}".format_map(one["devices"]),
            *(_part(one["capacity"].get(name)) for name in names),
        )
        for one in groups
    ]
    tables.show("", [title.upper() for title in (*titles, "pods", "devices", *names)], rows)


def _part(amounts: ReadOnlyJSON | None) -> str:
    if amounts is None or amounts["total"] == "0":
        return "-"
    share = quantity.parse(amounts["used"]).nano / quantity.parse(amounts["total"]).nano
    return f"{amounts['used']}/{amounts['total']} ({share:.0%})"
