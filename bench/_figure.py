"""Draws curves and bars as SVG. A white card keeps them readable on dark pages."""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape
from typing import Final

_LOADS: Final = range(80, 131)
_LEFT, _RIGHT, _TOP, _BOTTOM = 56, 520, 48, 296
_BAR_LEFT, _BAR_WIDTH = 240, 340
_LINE_HEIGHT: Final = 17
_STYLES: Final = {
    "operator": ("#1d63c4", 'stroke-width="3"'),
    "FGD": ("#b3500a", 'stroke-width="1.5"'),
    "best fit": ("#1a7a54", 'stroke-width="1.5" stroke-dasharray="7 3"'),
    "exclusive": ("#566173", 'stroke-width="1.5"'),
    "kube-scheduler alone": ("#566173", 'stroke-width="3"'),
    "Pack": ("#1d63c4", 'stroke-width="2"'),
    "Pack+webhook": ("#1d63c4", 'stroke-width="2" stroke-dasharray="7 3"'),
    "Spread": ("#b3500a", 'stroke-width="2"'),
    "Spread+webhook": ("#b3500a", 'stroke-width="2" stroke-dasharray="7 3"'),
}
_OTHER_STYLE: Final = ("#8a3fa8", 'stroke-width="2" stroke-dasharray="2 3"')


def svg(title: str, curves: Mapping[str, Sequence[float]]) -> str:
    """Draw the allocated shares of each policy, which are listed by percent of load."""
    idle = {
        name: [100 - curve[min(load, len(curve) - 1)] for load in _LOADS] for name, curve in curves.items()
    }
    heading = f"Unallocated GPU capacity, {title}"
    return _card(f"Unallocated GPU capacity over load: {title}", heading, 350, _plot(idle))


def bars(
    title: str, panels: Mapping[str, Mapping[str, tuple[float, str]]], marked: str, scale: float = 0
) -> str:
    """Draw a length and its label for each policy. Without ``scale``, each panel has its own."""
    parts, y = [], 36
    for heading, rows in panels.items():
        y += 24
        parts.append(f'<text x="14" y="{y}" font-weight="bold">{escape(heading)}</text>')
        longest = scale or max(length for length, _ in rows.values()) or 1
        for name, (length, label) in rows.items():
            y += 21
            width = max(1, round(_BAR_WIDTH * length / longest))
            colour = _STYLES["operator"][0] if name == marked else "#8b95a5"
            style = f' fill="{colour}" font-weight="bold"' if name == marked else ""
            parts += (
                f'<text x="{_BAR_LEFT - 8}" y="{y}" text-anchor="end"{style}>{escape(name)}</text>',
                f'<rect x="{_BAR_LEFT}" y="{y - 12}" width="{width}" height="15" fill="{colour}"/>',
                f'<text x="{_BAR_LEFT + width + 8}" y="{y}"{style}>{escape(label)}</text>',
            )
        y += 8
    return _card(title, title, y + 10, parts)


def rates(title: str, lines: Mapping[str, Mapping[int, float]]) -> str:
    """Draw the pods per second of each side, which are listed by the number of nodes."""
    top = 10 * math.ceil(max(max(line.values()) for line in lines.values()) / 10)
    sizes = sorted({nodes for line in lines.values() for nodes in line})

    def x(nodes: int) -> int:
        return round(_LEFT + (_RIGHT - _LEFT) * nodes / sizes[-1])

    def y(rate: float) -> float:
        return round(_BOTTOM - (_BOTTOM - _TOP) * rate / top, 1)

    parts = [
        *_grid(
            {str(rate): y(rate) for rate in range(0, top + 1, 10)}, {f"{n:,}": x(n) for n in sizes}, "Nodes"
        ),
        *_lines({name: (name, [(x(n), y(line[n])) for n in sorted(line)]) for name, line in lines.items()}),
    ]
    return _card(title, title, 350, parts)


def _card(title: str, heading: str, height: int, parts: Iterable[str]) -> str:
    return "\n".join(
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 {height}" '
            'font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1b2430">',
            f"<title>{escape(title)}</title>",
            f'<rect x="1" y="1" width="718" height="{height - 2}" rx="10" fill="#ffffff" stroke="#c5ccd6"/>',
            f'<text x="14" y="26" font-weight="bold">{escape(heading)}</text>',
            *parts,
            "</svg>\n",
        )
    )


def _plot(idle: Mapping[str, Sequence[float]]) -> Iterator[str]:
    top = 5 * math.ceil(max(map(max, idle.values())) / 5)

    def x(load: float) -> int:
        return round(_LEFT + (_RIGHT - _LEFT) * (load - _LOADS[0]) / (len(_LOADS) - 1))

    def y(share: float) -> float:
        return round(_BOTTOM - (_BOTTOM - _TOP) * share / top, 1)

    rows = {f"{share} %": y(share) for share in range(0, top + 1, 5 if top <= 50 else 10)}
    yield from _grid(rows, {f"{load} %": x(load) for load in _LOADS[::10]}, "Requested GPU capacity")
    yield from _lines(
        {
            name: (f"{name}: {shares[-1]:.1f} %", [*zip(map(x, _LOADS), map(y, shares), strict=True)])
            for name, shares in idle.items()
        }
    )


def _grid(rows: Mapping[str, float], columns: Mapping[str, int], axis: str) -> Iterator[str]:
    for text, y in rows.items():
        yield f'<path d="M{_LEFT} {y}H{_RIGHT}" stroke="#e1e5eb"/>'
        yield f'<text x="{_LEFT - 8}" y="{y + 5:.0f}" text-anchor="end">{text}</text>'
    for text, x in columns.items():
        yield f'<text x="{x}" y="{_BOTTOM + 20}" text-anchor="middle">{text}</text>'
    yield f'<text x="{(_LEFT + _RIGHT) // 2}" y="{_BOTTOM + 42}" text-anchor="middle">{axis}</text>'


def _lines(lines: Mapping[str, tuple[str, Sequence[tuple[int, float]]]]) -> Iterator[str]:
    """Draw the points of each line, and its text at the end."""
    label = _BOTTOM + _LINE_HEIGHT - 8.0
    for name, (text, points) in sorted(lines.items(), key=lambda line: -line[1][1][-1][1]):
        colour, style = _STYLES.get(name, _OTHER_STYLE)
        last = points[-1][1]
        label = round(min(label - _LINE_HEIGHT, last), 1)  # close lines get labels one above the other
        listed = " ".join(f"{x},{y}" for x, y in points)
        yield f'<polyline points="{listed}" fill="none" stroke="{colour}" {style}/>'
        yield f'<path d="M{_RIGHT + 4} {last}L{_RIGHT + 26} {label}" stroke="{colour}" opacity=".5"/>'
        yield f'<text x="{_RIGHT + 30}" y="{label + 5:.0f}" fill="{colour}">{escape(text)}</text>'
