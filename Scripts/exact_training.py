#!/usr/bin/env python3
"""Computes Tests/Vectors/training.json by docs/specs/training.md.

The model is a tiny Qwen 3 with random weights. Every operation is emulated exactly, one number at a
time, with the functions of exact_1.py.
"""

import importlib
import json
import math
import struct
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

# This module has no type annotations, so it is hidden from mypy.
exact = importlib.import_module("exact_1")

Row = list[float]
Rows = list[Row]
Example = tuple[list[int], range]
# Takes the gradient of an operation's output, and returns that of its input.
Back = Callable[[Rows], Rows]

LAYERS, HIDDEN, INNER, HEADS, HEAD_SIZE, VOCABULARY, RANK, ALPHA = 2, 6, 10, 2, 4, 19, 2, 3.0
EPSILON, SCALE, ATTENTION_SCALE = exact.single(1e-5), ALPHA / RANK, 0.5
SIZES = {
    "self_attn.q_proj": (HEADS * HEAD_SIZE, HIDDEN), "self_attn.k_proj": (HEAD_SIZE, HIDDEN),
    "self_attn.v_proj": (HEAD_SIZE, HIDDEN), "self_attn.o_proj": (HIDDEN, HEADS * HEAD_SIZE),
    "mlp.gate_proj": (INNER, HIDDEN), "mlp.up_proj": (INNER, HIDDEN),
    "mlp.down_proj": (HIDDEN, INNER),
}
EXAMPLES: list[Example] = [([(7 * n + 3) % 19 for n in range(19)], range(12, 19)),
                           ([4, 4, 9], range(1, 3))]
add: Callable[[float, float], float] = exact.add
times: Callable[[float, float], float] = exact.multiply
over: Callable[[float, float], float] = exact.divide


def chain(start: float, a: Iterable[float], b: Iterable[float]) -> float:
    for one, other in zip(a, b, strict=True):
        start = exact.fma(one, other, start)
    return start


def sum16(values: Iterable[float]) -> float:
    lanes = [0.0] * 16
    for i, value in enumerate(values):
        lanes[i % 16] = add(lanes[i % 16], value)
    return float(exact.tree(lanes))


def dot16(a: Row, b: Row) -> float:
    return sum16(map(times, a, b))


def column(rows: Rows, index: int) -> Row:
    return [row[index] for row in rows]


def summed(a: Rows, b: Rows) -> Rows:
    return [list(map(add, one, other)) for one, other in zip(a, b, strict=True)]


def softmax(x: Row, factor: float) -> tuple[Row, float, float]:
    z = [times(value, factor) for value in x]
    e = [exact.exponential(max(add(value, -max(z)), -40.0)) for value in z]
    total = sum16(e)
    return [times(value, over(1.0, total)) for value in e], max(z), total


def logarithm(x: float) -> float:
    m, e = math.frexp(x)
    m, e = (m, e) if m >= 0.75 else (2 * m, e - 1)
    s, q = (m - 1) / (m + 1), 1 / 23
    for n in range(21, 0, -2):
        q = q * (s * s) + 1 / n
    low = e * float.fromhex("0x1.a39ef35793c76p-33") + (2 * s) * q
    return e * float.fromhex("0x1.62e42feep-1") + low


def norm(xs: Rows, weight: Row) -> tuple[Rows, Back]:
    def back(x: Row, dy: Row) -> Row:
        v = add(over(dot16(x, x), len(x)), EPSILON)
        g = list(map(times, dy, weight))
        c, scale = over(over(dot16(x, g), len(x)), v), over(1.0, exact.single(math.sqrt(v)))
        return [times(add(a, -times(b, c)), scale) for a, b in zip(g, x, strict=True)]

    return [exact.norm(x, weight, EPSILON) for x in xs], lambda dys: list(map(back, xs, dys))


def rotated(xs: Rows, sign: int) -> Rows:
    frequencies = [exact.power(100.0, -2 * i / HEAD_SIZE) for i in range(HEAD_SIZE // 2)]
    return [exact.rotate(x, sign * n, frequencies, False) for n, x in enumerate(xs)]


def attend(xs: Rows, query_norm: Row, key_norm: Row) -> tuple[Rows, Back]:
    """Attention with one KV head. A row has the query heads, then the key and the value."""
    parts = [[x[h * HEAD_SIZE:(h + 1) * HEAD_SIZE] for x in xs] for h in range(HEADS + 2)]
    normed = [norm(parts[h], query_norm if h < HEADS else key_norm) for h in range(HEADS + 1)]
    *queries, keys = [rotated(rows, 1) for rows, _ in normed]
    values, size = parts[-1], range(HEAD_SIZE)
    weights = [
        [softmax([chain(0.0, q, k) for k in keys[:n + 1]], ATTENTION_SCALE)[0]
         for n, q in enumerate(head)] for head in queries]

    def back(dys: Rows) -> Rows:
        dk, dv = [[0.0] * HEAD_SIZE for _ in xs], [[0.0] * HEAD_SIZE for _ in xs]
        dq: list[Rows] = [[] for _ in queries]
        for h, head in enumerate(queries):
            for n, (q, p) in enumerate(zip(head, weights[h], strict=True)):
                dy = dys[n][h * HEAD_SIZE:(h + 1) * HEAD_SIZE]
                dp = [chain(0.0, dy, v) for v in values[:n + 1]]
                ds = [times(times(a, add(b, -dot16(p, dp))), ATTENTION_SCALE)
                      for a, b in zip(p, dp, strict=True)]
                dq[h].append([chain(0.0, ds, column(keys[:n + 1], i)) for i in size])
                for j in range(n + 1):
                    dk[j] = [exact.fma(ds[j], q[i], dk[j][i]) for i in size]
                    dv[j] = [exact.fma(p[j], dy[i], dv[j][i]) for i in size]
        heads = [undo(rotated(d, -1)) for (_, undo), d in zip(normed, [*dq, dk], strict=True)]
        return [[d for head in [*heads, dv] for d in head[n]] for n in range(len(xs))]

    return [
        [chain(0.0, head[n], column(values[:n + 1], i)) for head in weights for i in size]
        for n in range(len(xs))], back


def swiglu(xs: Rows) -> tuple[Rows, Back]:
    def back(x: Row, dy: Row) -> Row:
        s = [exact.sigmoid(gate) for gate in x[:INNER]]
        h = list(map(times, x, s))
        slopes = [add(a, times(b, add(1.0, -a))) for a, b in zip(s, h, strict=True)]
        return [*map(times, map(times, dy, x[INNER:]), slopes), *map(times, dy, h)]

    ys = [[times(exact.silu(x[i]), x[INNER + i]) for i in range(INNER)] for x in xs]
    return ys, lambda dys: list(map(back, xs, dys))


@dataclass
class Pass:
    """Computes a summed loss and its gradient. The adapter is flat, as in a task."""

    weights: dict[str, Rows]
    adapter: Row
    gradient: Row = field(default_factory=list)
    loss: float = 0.0

    def places(self, layer: int, target: str) -> tuple[list[range], list[range]]:
        """The indexes of each row of a projection's A and B."""
        sizes = [RANK * sum(size) for size in SIZES.values()]
        a = layer * sum(sizes) + sum(sizes[:list(SIZES).index(target)])
        outputs, inputs = SIZES[target]
        b = a + RANK * inputs
        return ([range(a + r * inputs, a + (r + 1) * inputs) for r in range(RANK)],
                [range(b + o * RANK, b + (o + 1) * RANK) for o in range(outputs)])

    def project(self, xs: Rows, layer: int, *targets: str) -> tuple[Rows, Back]:
        frozen = [row for name in targets for row in self.weights[f"layers.{layer}.{name}"]]
        ys = [[chain(0.0, x, row) for row in frozen] for x in xs]
        pairs, first = [], 0
        for name in targets:
            places = self.places(layer, name)
            a, b = [[[self.adapter[i] for i in row] for row in matrix] for matrix in places]
            lows = [[times(chain(0.0, x, row), SCALE) for row in a] for x in xs]
            own = slice(first, first + len(b))
            for y, low in zip(ys, lows, strict=True):
                y[own] = [chain(value, low, row) for value, row in zip(y[own], b, strict=True)]
            pairs.append((places, a, b, lows, own))
            first = own.stop

        def back(dys: Rows) -> Rows:
            dxs = [[chain(0.0, dy, column(frozen, i)) for i in range(len(xs[0]))] for dy in dys]
            for (a_places, b_places), a, b, lows, own in pairs:
                for x, low, dy, dx in zip(xs, lows, dys, dxs, strict=True):
                    dlow = [times(chain(0.0, dy[own], column(b, r)), SCALE) for r in range(RANK)]
                    dx[:] = [chain(value, dlow, column(a, i)) for i, value in enumerate(dx)]
                    self.add_outer_product(a_places, dlow, x)
                    self.add_outer_product(b_places, dy[own], low)
            return dxs

        return ys, back

    def add_outer_product(self, places: list[range], left: Row, right: Row) -> None:
        for row, one in zip(places, left, strict=True):
            for index, other in zip(row, right, strict=True):
                self.gradient[index] = exact.fma(one, other, self.gradient[index])

    def layer(self, xs: Rows, layer: int, branches: list[list[Back]]) -> Rows:
        def vector(name: str) -> Row:
            return self.weights[f"layers.{layer}.{name}"][0]

        names = list(SIZES)
        a, first = norm(xs, vector("input_layernorm"))
        b, second = self.project(a, layer, *names[:3])
        c, third = attend(b, vector("self_attn.q_norm"), vector("self_attn.k_norm"))
        d, fourth = self.project(c, layer, names[3])
        branches.append([first, second, third, fourth])
        xs = summed(xs, d)
        a, first = norm(xs, vector("post_attention_layernorm"))
        b, second = self.project(a, layer, *names[4:6])
        c, third = swiglu(b)
        d, fourth = self.project(c, layer, names[6])
        branches.append([first, second, third, fourth])
        return summed(xs, d)

    def run(self, examples: list[Example]) -> "Pass":
        self.gradient = [0.0] * len(self.adapter)
        head = self.weights["embed_tokens"]
        for ids, targets in examples:
            xs = [head[token] for token in ids[:targets[-1]]]
            branches: list[list[Back]] = []
            for layer in range(LAYERS):
                xs = self.layer(xs, layer, branches)
            dxs = [[0.0] * HIDDEN for _ in xs]
            for n in targets:
                (y,), back = norm([xs[n - 1]], self.weights["norm"][0])
                logits = [chain(0.0, y, row) for row in head]
                p, highest, total = softmax(logits, 1.0)
                self.loss += logarithm(total) + add(highest, -logits[ids[n]])
                p[ids[n]] = add(p[ids[n]], -1.0)
                dxs[n - 1] = back([[chain(0.0, p, column(head, i)) for i in range(HIDDEN)]])[0]
            for branch in reversed(branches):
                dys = dxs
                for back in reversed(branch):
                    dys = back(dys)
                dxs = summed(dxs, dys)
        return self


def local_steps(weights: dict[str, Rows], start: Row, rate: float) -> Row:
    """Takes one step of AdamW for each example, and returns the adapter's change."""
    w, m, v, p1, p2 = list(start), [0.0] * len(start), [0.0] * len(start), 1.0, 1.0
    b1, b2, epsilon = map(exact.single, (0.9, 0.999, 1e-8))
    for example in EXAMPLES:
        gradient = Pass(weights, w).run([example]).gradient
        p1, p2, squares = p1 * 0.9, p2 * 0.999, 0.0
        for lane in range(16):
            part = 0.0
            for g in gradient[lane::16]:
                part += g * g
            squares += part
        clip, decay, size, bias = map(exact.single, (
            1 / max(math.sqrt(squares), len(example[1])), 1 - rate * 0.01, rate / (1 - p1),
            math.sqrt(1 - p2)))
        for i, g in enumerate(times(value, clip) for value in gradient):
            m[i] = add(times(m[i], b1), times(g, add(1.0, -b1)))
            v[i] = add(times(v[i], b2), times(times(g, g), add(1.0, -b2)))
            spread = add(over(exact.single(math.sqrt(v[i])), bias), epsilon)
            w[i] = add(times(w[i], decay), -times(over(m[i], spread), size))
    return [add(new, -old) for new, old in zip(w, start, strict=True)]


def main() -> None:
    state = 1

    def draw(row_count: int, count: int, unit: float, offset: float = 0) -> Rows:
        """Pseudorandom numbers that Float16 and BFloat16 hold exactly."""
        nonlocal state
        flat = [offset + ((state := state * 48271 % 0x7FFFFFFF) % 129 - 64) * unit
                for _ in range(row_count * count)]
        return [flat[n * count:(n + 1) * count] for n in range(row_count)]

    weights = {"embed_tokens": draw(VOCABULARY, HIDDEN, 1 / 64), "norm": draw(1, HIDDEN, 2**-7, 1)}
    norms = {"input_layernorm": HIDDEN, "post_attention_layernorm": HIDDEN,
             "self_attn.q_norm": HEAD_SIZE, "self_attn.k_norm": HEAD_SIZE}
    for layer in range(LAYERS):
        weights |= {f"layers.{layer}.{name}": draw(*size, 2**-7) for name, size in SIZES.items()}
        weights |= {f"layers.{layer}.{name}": draw(1, n, 2**-7, 1) for name, n in norms.items()}
    (adapter,) = draw(1, LAYERS * RANK * sum(map(sum, SIZES.values())), 2**-8)
    header, data = {}, b""
    for name, rows in weights.items():
        own = b"".join(struct.pack(f"<{len(row)}e", *row) for row in rows)
        header[f"model.{name}.weight"] = {
            "dtype": "F16", "shape": [len(rows), len(rows[0])][len(rows) == 1:],
            "data_offsets": [len(data), len(data) + len(own)]}
        data += own
    text = json.dumps(header).encode()
    config = {
        "model_type": "qwen3", "architectures": ["Qwen3ForCausalLM"], "hidden_size": HIDDEN,
        "num_hidden_layers": LAYERS, "intermediate_size": INNER, "num_attention_heads": HEADS,
        "num_key_value_heads": 1, "head_dim": HEAD_SIZE, "vocab_size": VOCABULARY,
        "max_position_embeddings": 64, "rms_norm_eps": 1e-5, "rope_theta": 100.0,
        "tie_word_embeddings": True}
    result, rate = Pass(weights, adapter).run(EXAMPLES), 2**-6
    print(json.dumps({
        "config": json.dumps(config),
        "safetensors": (struct.pack("<Q", len(text)) + text + data).hex(),
        "rank": RANK, "alpha": ALPHA, "adapter": exact.bits(adapter),
        "examples": [{"ids": " ".join(map(str, ids)), "first": targets[0]}
                     for ids, targets in EXAMPLES],
        "loss": exact.bits_double([result.loss]), "gradient": exact.bits(result.gradient),
        "rate": rate, "change": exact.bits(local_steps(weights, adapter, rate)),
    }, indent=1))


if __name__ == "__main__":
    main()
