"""Draws the unallocated GPU capacity over the load as SVG. A white card keeps it readable on dark pages."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from html import escape
from typing import Final

_LOADS: Final = range(80, 131)
_LEFT, _RIGHT, _TOP, _BOTTOM = 56, 520, 48, 296
_LINE_HEIGHT: Final = 17
_STYLES: Final = {
    "operator": ("#1d63c4", 'stroke-width="3"'),
    "FGD": ("#b3500a", 'stroke-width="1.5"'),
    "best fit": ("#1a7a54", 'stroke-width="1.5" stroke-dasharray="7 3"'),
    "exclusive": ("#566173", 'stroke-width="1.5"'),
}
_OTHER_STYLE: Final = ("#8a3fa8", 'stroke-width="2" stroke-dasharray="2 3"')


def svg(title: str, curves: Mapping[str, Sequence[float]]) -> str:
    """Draw the allocated shares of each policy, which are listed by percent of load."""
    idle = {
        name: [100 - curve[min(load, len(curve) - 1)] for load in _LOADS] for name, curve in curves.items()
    }
    return "\n".join(
        (
            '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 720 350" '
            'font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#1b2430">',
            f"<title>Unallocated GPU capacity over load: {escape(title)}</title>",
            '<rect x="1" y="1" width="718" height="348" rx="10" fill="#ffffff" stroke="#c5ccd6"/>',
            f'<text x="14" y="26" font-weight="bold">Unallocated GPU capacity, {escape(title)}</text>',
            *_plot(idle),
            "</svg>\n",
        )
    )


def _plot(idle: Mapping[str, Sequence[float]]) -> Iterator[str]:
    top = 5 * math.ceil(max(map(max, idle.values())) / 5)

    def x(load: float) -> str:
        return f"{_LEFT + (_RIGHT - _LEFT) * (load - _LOADS[0]) / (len(_LOADS) - 1):.0f}"

    def y(share: float) -> float:
        return round(_BOTTOM - (_BOTTOM - _TOP) * share / top, 1)

    for share in range(0, top + 1, 5 if top <= 50 else 10):
        yield f'<path d="M{_LEFT} {y(share)}H{_RIGHT}" stroke="#e1e5eb"/>'
        yield f'<text x="{_LEFT - 8}" y="{y(share) + 5:.0f}" text-anchor="end">{share} %</text>'
    for load in _LOADS[::10]:
        yield f'<text x="{x(load)}" y="{_BOTTOM + 20}" text-anchor="middle">{load} %</text>'
    yield f'<text x="{x(100)}" y="{_BOTTOM + 42}" text-anchor="middle">Requested GPU capacity</text>'
    label = _BOTTOM + _LINE_HEIGHT - 8.0
    for name in sorted(idle, key=lambda name: idle[name][-1]):
        colour, style = _STYLES.get(name, _OTHER_STYLE)
        last = idle[name][-1]
        label = round(min(label - _LINE_HEIGHT, y(last)), 1)  # close lines get labels one above the other
        points = " ".join(f"{x(load)},{y(share)}" for load, share in zip(_LOADS, idle[name], strict=True))
        yield f'<polyline points="{points}" fill="none" stroke="{colour}" {style}/>'
        yield f'<path d="M{_RIGHT + 4} {y(last)}L{_RIGHT + 26} {label}" stroke="{colour}" opacity=".5"/>'
        text = f"{escape(name)}: {last:.1f} %"
        yield f'<text x="{_RIGHT + 30}" y="{label + 5:.0f}" fill="{colour}">{text}</text>'
