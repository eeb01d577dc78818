#!/usr/bin/env python3
"""Draws where a simulated fleet's compute goes, as a stacked chart.

usage: bored simulate --cars 0-24 --json | Scripts/measure/draw-day.py > day.svg
"""

import json
import sys
from collections.abc import Iterator
from typing import Any

LEFT, TOP, WIDTH, HEIGHT = 50, 36, 600, 260
BANDS = [
    ("delivered", "Delivered tokens", "#0072b2"),
    ("smallBatches", "Small batches", "#56b4e9"),
    ("checks", "Checks", "#009e73"),
    ("repeated", "Lost work", "#d55e00"),
    ("unused", "Unused", "#f0e442"),
    ("withheld", "Owners' limits", "#aaaaaa"),
    ("driving", "Driving", "#e0e0e0"),
]


def label(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}">{text}</text>'


def shapes(day: dict[str, Any]) -> Iterator[str]:
    seconds, step, bottom = day["virtualSeconds"], day["periodSeconds"], TOP + HEIGHT
    yield '<rect width="100%" height="100%" fill="white"/>'
    yield label(LEFT, 22, f"The compute of {day['nodes']} simulated cars that serve {day['model']}")
    for count, (_, name, color) in reversed(list(enumerate(BANDS, 1))):
        path = f"M{LEFT} {bottom}"
        for number, period in enumerate(day["periods"], 1):
            share = sum(period[key] for key, _, _ in BANDS[:count]) / sum(period.values())
            path += f"V{bottom - HEIGHT * share:.0f}"
            path += f"H{LEFT + WIDTH * min(1, number * step / seconds):.0f}"
        yield f'<path d="{path}V{bottom}Z" fill="{color}"/>'
        x, y = LEFT + WIDTH + 14, bottom - 24 * count
        yield f'<rect x="{x}" y="{y}" width="14" height="14" fill="{color}"/>'
        yield label(x + 20, y + 12, name)
    for tick in range(5):
        yield label(LEFT - 6, bottom + 4 - HEIGHT * tick / 4, f"{25 * tick}%", "end")
    for tick in range(7):
        hour, minute = divmod(round((day["startSeconds"] + seconds * tick / 6) / 60), 60)
        yield label(LEFT + WIDTH * tick / 6, bottom + 20, f"{hour % 24:02}:{minute:02}", "middle")


if __name__ == "__main__":
    if len(sys.argv) > 1:
        sys.exit(__doc__)
    print('<svg xmlns="http://www.w3.org/2000/svg" width="800" height="330"',
          'font-family="sans-serif" font-size="13">')
    print(*shapes(json.loads(sys.stdin.readline())), "</svg>", sep="\n")
