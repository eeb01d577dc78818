#!/usr/bin/env python3
"""Renders a picture with a path tracer, one task for each tile."""

import math
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))
import example_job


def assemble(tiles: list[bytes], width: int, height: int, size: int) -> bytes:
    """Joins square tiles into a PNG. Those at the right and bottom edges may be smaller."""
    columns = math.ceil(width / size)
    rows = []
    for y in range(height):
        row = bytearray()
        for column in range(columns):
            length = 3 * min(size, width - column * size)
            start = y % size * length
            row += tiles[y // size * columns + column][start : start + length]
        rows.append(bytes(row))
    return example_job.png(width, rows)


def main() -> None:
    parser = example_job.parser(__doc__, "render.png")
    number = example_job.positive
    parser.add_argument("--width", type=number, default=960, help="width in pixels")
    parser.add_argument("--height", type=number, default=540, help="height in pixels")
    parser.add_argument("--samples", type=number, default=64, help="paths for each pixel")
    parser.add_argument("--tile", type=number, default=60, help="side of a tile in pixels")
    chosen, options = parser.parse_known_args()
    width, height, size = chosen.width, chosen.height, chosen.tile
    example_job.run(
        Path(__file__).with_name("render.c"),
        [width, height, chosen.samples, size],
        math.ceil(width / size) * math.ceil(height / size),
        options,
        chosen.output,
        lambda tiles: assemble(tiles, width, height, size),
    )


if __name__ == "__main__":
    main()
