"""Draws ratios as an SVG bar chart. The scale is logarithmic, and bars start at 1."""

import math
import statistics
from collections.abc import Iterator, Mapping

from .queries import NAMES

WIDTH, PANEL_HEIGHT = 900, 250
LEFT, RIGHT, TOP, BOTTOM = 45, 15, 50, 40
FASTER, SLOWER, GRID, INK = "#2b6cb0", "#c05621", "#e2e8f0", "#1a202c"


def text(x: float, y: float, content: str, anchor: str = "middle", size: int = 11) -> str:
    place = f'x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}"'
    return f'<text {place} font-size="{size}">{content}</text>'


def rectangle(x: float, y: float, width: float, height: float, colour: str) -> str:
    size = f'width="{width:.1f}" height="{height:.1f}"'
    return f'<rect x="{x:.1f}" y="{y:.1f}" {size} fill="{colour}"/>'


def panel(peer: str, ratios: Mapping[str, float], names: list[str], top: int) -> Iterator[str]:
    lowest = math.floor(math.log2(min(1, *ratios.values())))
    highest = math.ceil(math.log2(max(2, *ratios.values())))

    def y(ratio: float) -> float:
        share = (highest - math.log2(ratio)) / (highest - lowest)
        return top + TOP + share * (PANEL_HEIGHT - TOP - BOTTOM)

    mean = f"geometric mean of {len(ratios)}: {statistics.geometric_mean(ratios.values()):.2f}"
    yield text(LEFT, top + 24, f"Rainstorm's rate over {peer}'s ({mean})", "start", 14)
    for power in range(lowest, highest + 1):
        yield rectangle(LEFT, y(2**power), WIDTH - LEFT - RIGHT, 1, GRID if power else INK)
        yield text(LEFT - 6, y(2**power) + 4, f"{2**power:g}", "end")
    step = (WIDTH - LEFT - RIGHT) / len(names)
    for index, name in enumerate(names):
        middle = LEFT + (index + 0.5) * step
        yield text(middle, top + PANEL_HEIGHT - BOTTOM + 18, name)
        if ratio := ratios.get(name):
            upper, lower = sorted([y(ratio), y(1)])
            colour = FASTER if ratio >= 1 else SLOWER
            yield rectangle(middle - 0.35 * step, upper, 0.7 * step, lower - upper, colour)
            yield text(middle, upper - 4, f"{ratio:.2f}" if ratio < 10 else f"{ratio:.0f}")


def chart(panels: Mapping[str, Mapping[str, float]]) -> str:
    """Draws a panel for each peer, from its ratios by query."""
    names = [name for name in NAMES if any(name in ratios for ratios in panels.values())]
    height = PANEL_HEIGHT * len(panels)
    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    style = f'font-family="sans-serif" fill="{INK}"'
    lines = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} {style}>']
    lines.append(rectangle(0, 0, WIDTH, height, "white"))
    for index, (peer, ratios) in enumerate(panels.items()):
        lines += panel(peer, ratios, names, index * PANEL_HEIGHT)
    return "\n".join([*lines, "</svg>\n"])
