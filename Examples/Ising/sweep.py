#!/usr/bin/env python3
"""Simulates a magnet at many temperatures, one task for each, and plots its phase transition."""

import base64
import json
import math
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
import example_job

COLDEST, HOTTEST = 1.6, 3.2
CRITICAL = 2 / math.log(1 + math.sqrt(2))
LEFT, RIGHT = 70, 870
INK, SOFT, GRID, BLUE, ORANGE = "#1d1e22", "#62656e", "#e8e8e4", "#3b4bc8", "#e8712c"
SPIN_COLORS = {"+": bytes.fromhex("27308a"), "-": bytes.fromhex("ffc37d")}

Point = dict[str, Any]


def exact_magnetization(temperature: float) -> float:
    """The magnetization per spin of an infinite lattice, by Onsager and Yang."""
    return float(max(0, 1 - math.sinh(2 / temperature) ** -4) ** 0.125)


def exact_heat_capacity(temperature: float) -> float:
    """The heat capacity per spin of an infinite lattice: the slope of Onsager's energy."""

    def energy(coupling: float) -> float:
        # The arithmetic-geometric mean gives the complete elliptic integral of the first kind.
        complement = 2 * math.tanh(coupling) ** 2 - 1
        high, low = 1.0, abs(complement)
        for _ in range(12):
            high, low = (high + low) / 2, math.sqrt(high * low)
        return -(1 + complement / high) / math.tanh(coupling)

    return (energy(2 / (temperature + 1e-5)) - energy(2 / (temperature - 1e-5))) / 2e-5


def x_of(temperature: float) -> float:
    return LEFT + (RIGHT - LEFT) * (temperature - COLDEST) / (HOTTEST - COLDEST)


def text(x: float, y: float, words: str, anchor: str = "middle", style: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" style="{style}">{words}</text>'


def panel(
    title: str,
    top: int,
    ticks: list[float],
    color: str,
    values: list[tuple[float, float]],
    exact: Callable[[float], float],
) -> list[str]:
    """Draws simulated values as dots over the exact curve."""
    height = 170

    def y_of(value: float) -> float:
        return top + height * (1 - min(1, value / ticks[-1]))

    parts = [text(LEFT, top - 14, title, "start", f"font-size:15px;font-weight:600;fill:{color}")]
    for tick in ticks:
        parts.append(f'<path d="M{LEFT} {y_of(tick):.1f}H{RIGHT}" stroke="{GRID}"/>')
        parts.append(text(LEFT - 12, y_of(tick) + 4, f"{tick:g}", "end"))
    temperatures = [COLDEST + (HOTTEST - COLDEST) * step / 800 for step in range(801)]
    curve = " ".join(f"{x_of(t):.1f},{y_of(exact(t)):.1f}" for t in temperatures)
    area = f"{LEFT},{top + height} {curve} {RIGHT},{top + height}"
    parts.append(f'<polygon points="{area}" fill="{color}" opacity=".09"/>')
    parts.append(f'<polyline points="{curve}" fill="none" stroke="{color}" opacity=".6"/>')
    for temperature, value in values:
        place = f'cx="{x_of(temperature):.1f}" cy="{y_of(value):.1f}"'
        parts.append(f'<circle {place} r="4.5" fill="{color}" stroke="#fff"/>')
    return parts


def lattices(points: list[Point], size: int, top: int) -> list[str]:
    """Shows the final spins at five temperatures."""
    parts = []
    for place, wanted in enumerate([1.8, 2.2, 2.3, 2.45, 3.1]):
        point = points[round((wanted - COLDEST) / (HOTTEST - COLDEST) * (len(points) - 1))]
        pixels = b"".join(SPIN_COLORS[spin] for spin in point["spins"])
        rows = [pixels[3 * size * y : 3 * size * (y + 1)] for y in range(size)]
        data = base64.b64encode(example_job.png(size, rows)).decode()
        left = LEFT + place * 164
        parts.append(
            f'<image x="{left}" y="{top}" width="144" height="144" '
            f'style="image-rendering:pixelated" href="data:image/png;base64,{data}"/>'
        )
        parts.append(text(left + 72, top + 164, f"T = {point['temperature']:.2f}"))
    return parts


def plot(outputs: list[bytes], size: int) -> bytes:
    """Draws the results of the sweep as an SVG file."""
    points: list[Point] = [json.loads(output) for output in outputs]

    def series(name: str) -> list[tuple[float, float]]:
        return [(point["temperature"], point[name]) for point in points]

    legend = f"Dots: {len(points)} simulations of {size} × {size} spins. Lines: exact solution."
    parts = [
        '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 920 820"',
        f'font-family="system-ui, sans-serif" font-size="13" fill="{SOFT}">',
        '<rect width="920" height="820" fill="#fff"/>',
        text(LEFT, 46, "A magnet loses its order", "start", f"font-size:24px;fill:{INK}"),
        text(LEFT, 70, legend, "start", "font-size:14px"),
        *lattices(points, size, 94),
        f'<path d="M{x_of(CRITICAL):.1f} 300V740" stroke="{SOFT}" stroke-dasharray="3 4"/>',
        text(x_of(CRITICAL) + 8, 310, f"critical temperature, {CRITICAL:.3f}", "start"),
    ]
    magnetization, heat = series("magnetization"), series("heat_capacity")
    parts += panel("Magnetization", 330, [0, 0.5, 1], BLUE, magnetization, exact_magnetization)
    parts += panel("Heat capacity", 570, [0, 1, 2, 3], ORANGE, heat, exact_heat_capacity)
    parts += [text(x_of(tenths / 10), 764, f"{tenths / 10}") for tenths in range(16, 33, 2)]
    parts += [text((LEFT + RIGHT) / 2, 794, "Temperature", style="font-size:14px"), "</svg>\n"]
    return "\n".join(parts).encode()


def main() -> None:
    parser = example_job.parser(__doc__, "ising.svg")
    number = example_job.positive
    parser.add_argument("--size", type=number, default=72, help="spins along the lattice's side")
    parser.add_argument("--sweeps", type=number, default=20_000, help="passes over the lattice")
    parser.add_argument("--points", type=number, default=49, help="number of temperatures")
    chosen, options = parser.parse_known_args()
    example_job.run(
        Path(__file__).with_name("ising.c"),
        [chosen.size, chosen.sweeps, chosen.points],
        chosen.points,
        options,
        chosen.output,
        lambda outputs: plot(outputs, chosen.size),
    )


if __name__ == "__main__":
    main()
