"""Prints the answer of ``locks``: for each driver a table of devices, notes, and a line with the sums."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, several
from sharing_affinity.api import Quantity, keys
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.name_order import natural_order
from sharing_affinity.cli._printing import lock_notes, plans
from sharing_affinity.commands.lock_view import LockView, Row
from sharing_affinity.engine.idle_devices import IdleReason, Why
from sharing_affinity.engine.reports.capacity import DeviceUse, Obstacle
from sharing_affinity.process import tables, terminal
from sharing_affinity.process.tables import Column

_BAR: Final = 4
_SETTINGS: Final = {"LOCK": "lock", "PREFERRED": "preferred", "LAST SETTING": "lastSetting"}
_WHY_IDLE: Final = {
    Why.PENDING_POD: "for pending pod {pod}",
    Why.MAX_EXTRA_DEVICES: "for other values (maxExtraDevices: {limit})",
    Why.WHOLE_DEVICES: "as a reserve for claims of a whole device",
    Why.LOCK_LIMIT: "because of a lock limit",
    Why.LEAVING_NODE: "on a node that is about to be removed",
    Why.RESERVATION: "for a restart, a move or a preemption",
    Why.UNSUITABLE: "because the sharing pods need or prefer others",
}


def show(view: LockView, labels: Sequence[str], *, wide: bool) -> None:
    drivers = {name: [*pools] for name, pools in groupby(view.pools, lambda pool: pool.locks.driver)}
    for number, (driver, pools) in enumerate(drivers.items()):
        if number:
            print()
        if len(drivers) > 1 and not wide:
            print(terminal.wrap(f"Driver {driver}"))
        rows = [
            row
            for pool in pools
            for row in sorted(view.rows(pool), key=lambda row: natural_order(row.lock.device))
        ]
        if rows and wide:
            columns = [*_wide_columns(rows, labels)]
            tables.show("", [c.title for c in columns], zip(*(c.cells for c in columns), strict=True))
        elif rows:
            tables.show_shortened([*_columns(rows, labels, view.consumed[driver])])
        for line in lock_notes.lines([pool.locks for pool in pools], rows, wide=wide):
            print(terminal.wrap(line, "  ", ""))
        seen = [user.labels for row in rows for user in row.users if user.labels is not None]
        for label in (one for one in labels if seen and not any(one in of_pod for of_pod in seen)):
            print(terminal.wrap(f"None of these pods has the label {label}."))
        offered = [row for row in rows if row.lock.offered]
        if _could_rebalance([row for row in offered if not row.pool.ordinary], view.why_idle, labels):
            print(
                terminal.wrap(
                    "To see which pods could move apart, run `sharing-affinity rebalance --dry-run`."
                )
            )
        print(terminal.wrap(_summary(offered, view.why_idle, by_label=bool(labels))))


def _columns(rows: Sequence[Row], labels: Sequence[str], consumed: Collection[str]) -> Iterator[Column]:
    yield from _devices(rows, _repeated(rows, labels))
    yield _used(rows, consumed)
    yield from _users(rows, labels)


def _wide_columns(rows: Sequence[Row], labels: Sequence[str]) -> Iterator[Column]:
    yield Column("DRIVER", [row.use.id[0] for row in rows])
    yield from _devices(rows)
    yield Column("USED", [", ".join(f"{c[0]} {_amount(*c[1:])}" for c in row.use.capacity) for row in rows])
    yield from _users(rows, labels)
    yield Column("CLAIMS", [", ".join(f"{h.namespace}/{h.name}" for h in row.lock.holders) for row in rows])


def _repeated(rows: Sequence[Row], labels: Sequence[str]) -> set[str]:
    """Find the keys that would only repeat the column of their label."""
    read = {key: label for row in rows for key, label in row.pool.locks.label_keys if label in labels}
    differing = {
        key
        for row in rows
        for key, value in row.lock.keys
        if key in read and key not in several(row.lock.keys)
        if any((user.labels or {}).get(read[key]) != value for user in row.users)
    }
    preferred = [
        (key, value, user) for row in rows for key, value in row.lock.preferred for user in row.users
    ]
    for label in labels:
        others = {key for key, value, user in preferred if (user.labels or {}).get(label) != value}
        read |= {key: label for key, _, _ in preferred if key not in others}
    return read.keys() - differing


def _devices(rows: Sequence[Row], hidden: Collection[str] = ()) -> Iterator[Column]:
    yield tables.names("NODE", [row.node or "-" for row in rows])
    # Most drivers name their pools after the node.
    yield tables.names("DEVICE", ["/".join(r.use.id[2 if r.use.id[1] == r.node else 1 :]) for r in rows])
    yield Column("STATE", [*map(_state, rows)])
    for title, field in _SETTINGS.items():
        settings = ((row.fields.get(field) or {}).items() for row in rows)
        left_out = () if field == "lastSetting" else hidden
        cells = [" ".join(f"{k}={keys.shorten(v)}" for k, v in one if k not in left_out) for one in settings]
        if any(cells):
            yield tables.values(title, cells)


def _state(row: Row) -> str:
    state = plans.state(row.fields, (one.key for one in row.use.taints))
    if row.use.obstacle is Obstacle.OVERLAPPED:
        return state.replace("Clean", "Overlapped")
    if row.use.obstacle is Obstacle.CORDONED_NODE:
        state += ",NodeCordoned"
    return state.replace("Locked,Mixed", "Mixed").replace("Locked", "InUse") if row.pool.ordinary else state


def _used(rows: Sequence[Row], consumed: Collection[str]) -> Column:
    """Make the column USED. Without room, it keeps only the fullest capacity, and then only the bar."""
    published = {name for row in rows for name, _, _ in row.use.capacity}
    shown = published if len(published) == 1 else consumed
    forms = [*zip(*(_loads(row.use, shown) for row in rows), strict=True)]

    def shorten(width: int) -> Sequence[str]:
        return next((form for form in forms if max(map(len, form)) <= width), forms[-1])

    return Column("USED", forms[0], shorten, (max(map(len, forms[1])),) * 2 + (10,))


def _loads(use: DeviceUse, shown: Collection[str]) -> tuple[str, str, str]:
    """Describe how full a device is, from the longest form to the shortest."""
    loads = {
        (f"{terminal.safe(name)} " if len(shown) > 1 else "") + _amount(total, used): used / total.nano
        for name, total, used in use.capacity
        if name in shown and total.nano > 0
    }
    if use.occupancy.dedicated:
        loads = {"all": 1.0}
    if not loads or (use.occupancy.holds and not any(loads.values())):
        text = f"{len(use.occupancy.holds)} claim(s)" if use.occupancy.holds else "░" * _BAR
        return text, text, text
    fullest, share = max(loads.items(), key=lambda load: load[1])
    # Only an empty device looks empty, and only a full one looks full.
    marks = min(max(round(share * _BAR), share > 0), _BAR - (share < 1))
    bar = ("█" * marks).ljust(_BAR, "░")
    return f"{bar} {', '.join(loads)}", f"{bar} {fullest}", bar


def _amount(total: Quantity, used: int) -> str:
    return f"{Quantity(used, total.form)}/{total}"


def _users(rows: Sequence[Row], labels: Sequence[str]) -> Iterator[Column]:
    for label in labels:
        found = (
            {"?" if u.labels is None else u.labels.get(label) or "<none>" for u in r.users} for r in rows
        )
        yield tables.lists(label.rpartition("/")[2].upper(), [sorted(one) for one in found], ",")
    namesakes = Counter(name for _, name in {user.workload[1:] for row in rows for user in row.users})

    def name(workload: Ref, pods: int) -> str:
        kind = "claim:" if workload.kind == "ResourceClaim" else ""
        namespace = f"{workload.namespace}/" if namesakes[workload.name] > 1 else ""
        return f"{kind}{namespace}{workload.name}{f' ({pods})' if pods > 1 else ''}"

    counts = (Counter(user.workload for user in row.users) for row in rows)
    yield tables.lists("WORKLOADS", [sorted(name(*pair) for pair in one.items()) for one in counts])


def _could_rebalance(rows: Sequence[Row], why_idle: Collection[DeviceId], labels: Sequence[str]) -> bool:
    """Check whether a key is mixed, or pods share although `Spread` has no reason for an idle device."""
    spreading = [row for row in rows if row.pool.spreads]
    has_idle = any(not (row.users or row.use.obstacle or row.use.id in why_idle) for row in spreading)
    is_mixed = any(one.key not in labels for row in rows for one in row.lock.mixed)
    return is_mixed or (has_idle and any(len(row.users) > 1 for row in spreading))


def _summary(rows: Sequence[Row], why_idle: Mapping[DeviceId, IdleReason], *, by_label: bool) -> str:
    idle = [why_idle.get(row.use.id) for row in rows if not row.users and row.use.obstacle is None]
    shared = sum(len(row.users) > 1 for row in rows)
    mixed = sum(bool(row.lock.mixed) for row in rows)
    unknown = sum(any(user.labels is None for user in row.users) for row in rows) if by_label else 0
    parts = [f"{len(idle)} clean", f"{shared} shared"]
    if mixed or (by_label and not unknown):
        parts.append(f"{mixed} mixed")
    if unknown:
        parts.append(f"{unknown} with unknown pods")
    if overlapped := sum(row.use.obstacle is Obstacle.OVERLAPPED for row in rows):
        parts.append(f"{overlapped} overlapped")
    if unusable := sum(row.use.obstacle is not None for row in rows) - overlapped:
        parts.append(f"{unusable} unusable")
    noun = "device" if len(rows) == 1 else "devices"
    text = f"{len(rows)} {noun}: {', '.join(parts)}."
    if not (idle and shared):
        return text
    if None in idle:
        return f"{text} Some pods share a device, although another is clean."
    for reason, count in sorted(Counter(filter(None, idle)).items()):
        verb = "stays" if count == 1 else "stay"
        why = _WHY_IDLE[reason.why].format(pod="/".join(reason.pod), limit=reason.limit)
        text += f" {count} {verb} clean {why}."
    return text
