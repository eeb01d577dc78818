"""Writes quantized-cache.json: attention over a q8 cache, as section 7 of arithmetic.md has it.

Run with: PYTHONPATH=Scripts/conformance python3 Tests/Vectors/quantized-cache.py
"""

import json
from pathlib import Path

from exact_1 import (
    Numbers,
    add,
    bits,
    divide,
    exponential,
    fma,
    half_bits,
    multiply,
    of_half,
    round_row,
    single,
    tree,
)


def cached(x):
    """The integers and the scale of a block of a key, or of a value."""
    top = max(map(abs, x))
    scale = of_half(half_bits(divide(top, 127.0)))
    return [round(multiply(v, divide(127.0, top))) if scale else 0 for v in x], scale


def padded(x):
    return x + [0.0] * (-len(x) % 32)


def score(query, key):
    total = 0.0
    for g, (quants, scale) in enumerate(round_row(padded(query))):
        own, own_scale = cached(key[32 * g:][:32])
        total = fma(float(sum(a * b for a, b in zip(own, quants))), multiply(own_scale, scale), total)
    return total


def attend(query, keys, values, scale, first, sink):
    scores = [multiply(score(query, key), scale) for key in keys[first:]]
    weights = [exponential(add(one, -max(scores))) for one in scores]
    lanes = [0.0] * 16
    for j, weight in enumerate(weights, first):
        lanes[j % 16] = add(lanes[j % 16], weight)
    total = add(tree(lanes), exponential(add(sink, -max(scores))))
    stored = [cached(value) for value in values]
    scaled = [0.0] * first + [multiply(w, own[1]) for w, own in zip(weights, stored[first:])]
    sums = [0.0] * len(values[0])
    for g, (quants, group_scale) in enumerate(round_row(padded(scaled))):
        for i in range(len(sums)):
            dot = sum(a * own[0][i] for a, own in zip(quants, stored[32 * g:]))
            sums[i] = fma(float(dot), group_scale, sums[i])
    return [divide(one, total) for one in sums]


numbers = Numbers(3)
HEADS, SIZE, VALUE_SIZE, POSITIONS, WINDOW, SCALE = 2, 40, 6, 70, 36, single(0.158)
query = [numbers.floats(SIZE, 2.0) for _ in range(POSITIONS * HEADS)]
keys = [numbers.floats(SIZE, 2.0) for _ in range(POSITIONS)]
values = [numbers.floats(VALUE_SIZE) for _ in range(POSITIONS)]
# These two are too small for a Float16 scale.
keys[3], values[5] = numbers.floats(SIZE, 1e-7), numbers.floats(VALUE_SIZE, 1e-7)
sinks = numbers.floats(HEADS, 2.0)
y = [
    attend(query[p * HEADS + h], keys[:p + 1], values[:p + 1], SCALE, max(0, p + 1 - WINDOW), sinks[h])
    for p in range(POSITIONS) for h in range(HEADS)
]
VECTOR = {
    "queryHeads": HEADS, "heads": 1, "headSize": SIZE, "valueSize": VALUE_SIZE,
    "positions": POSITIONS, "window": WINDOW, "scale": bits([SCALE]), "sinks": bits(sinks),
} | {
    name: bits(v for row in rows for v in row)
    for name, rows in {"query": query, "keys": keys, "values": values, "y": y}.items()
}
(Path(__file__).parent / "quantized-cache.json").write_text(json.dumps(VECTOR, indent=1) + "\n")
