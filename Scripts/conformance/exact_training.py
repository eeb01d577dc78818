#!/usr/bin/env python3
"""Computes Tests/Vectors/training.json by docs/specs/training.md.

The models are tiny and have random weights. Every operation is emulated exactly, one number at a
time, with the functions of exact_1.py.
"""

import importlib
import json
import math
import struct
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

# This module has no type annotations, so it is hidden from mypy.
exact = importlib.import_module("exact_1")

Row = list[float]
Rows = list[Row]
Example = tuple[list[int], range]
# Takes the gradient of an operation's output, and returns that of its input.
Back = Callable[[Rows], Rows]

HIDDEN, INNER, HEADS, HEAD_SIZE, VOCABULARY, RANK, ALPHA = 6, 10, 2, 4, 19, 2, 3.0
EPSILON, SCALE, WINDOW, INPUT_SIZE = exact.single(1e-5), ALPHA / RANK, 3, 2
SIZES = {
    "self_attn.q_proj": (HEADS * HEAD_SIZE, HIDDEN), "self_attn.k_proj": (HEAD_SIZE, HIDDEN),
    "self_attn.v_proj": (HEAD_SIZE, HIDDEN), "self_attn.o_proj": (HIDDEN, HEADS * HEAD_SIZE),
    "mlp.gate_proj": (INNER, HIDDEN), "mlp.up_proj": (INNER, HIDDEN),
    "mlp.down_proj": (HIDDEN, INNER),
}
add: Callable[[float, float], float] = exact.add
times: Callable[[float, float], float] = exact.multiply
over: Callable[[float, float], float] = exact.divide


@dataclass
class Model:
    """A model with one KV head. In Gemma, the even layers have a sliding window.

    Gemma 4 has per-layer embeddings. Its second layer takes its values from its keys, and the later
    ones reuse the keys and values of the first two.
    """

    type: str
    config: dict[str, Any]
    layer_count: int = 2
    length: int = 6
    attention_scale: float = 0.5
    embedding_scale: float = 1.0
    residual_scale: float = 1.0
    logit_scale: float = 1.0

    @property
    def is_gemma(self) -> bool:
        return self.type.startswith("gemma")

    @property
    def is_gemma4(self) -> bool:
        return self.type == "gemma4_text"

    @property
    def examples(self) -> list[Example]:
        ids = [(7 * n + 3) % VOCABULARY for n in range(self.length)]
        return [(ids, range(2 * self.length // 3, self.length)), ([4, 4, 9], range(1, 3))]

    def targets(self, layer: int) -> list[str]:
        absent = [(), ("v_proj",), ("k_proj", "v_proj")][min(layer, 2)] if self.is_gemma4 else ()
        return [name for name in SIZES if not name.endswith(absent)]


ROOT = exact.single(math.sqrt(HIDDEN))
ROPE = {"rope_type": "default", "rope_theta": 100.0}
LAYER_TYPES = ["sliding_attention", "full_attention"]
MODELS = [
    Model("qwen3", {}, length=19),
    Model("granite", {
        "attention_multiplier": 0.25, "embedding_multiplier": 3, "residual_multiplier": 0.3,
        "logits_scaling": 4,
    }, attention_scale=0.25, embedding_scale=3, residual_scale=exact.single(0.3), logit_scale=0.25),
    Model("gemma2", {
        "query_pre_attn_scalar": 4, "attn_logit_softcapping": 2.0, "final_logit_softcapping": 3.0,
        "sliding_window": WINDOW, "layer_types": LAYER_TYPES,
    }, embedding_scale=ROOT),
    Model("gemma4_text", {
        "global_head_dim": HEAD_SIZE, "final_logit_softcapping": 3.0, "sliding_window": WINDOW,
        "layer_types": 3 * LAYER_TYPES, "rope_parameters": dict.fromkeys(LAYER_TYPES, ROPE),
        "attention_k_eq_v": True, "num_kv_shared_layers": 4,
        "hidden_size_per_layer_input": INPUT_SIZE,
    }, layer_count=6, attention_scale=1, embedding_scale=ROOT),
]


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


def linear(xs: Rows, matrix: Rows) -> tuple[Rows, Back]:
    return [[chain(0.0, x, row) for row in matrix] for x in xs], lambda dys: [
        [chain(0.0, dy, column(matrix, i)) for i in range(len(xs[0]))] for dy in dys]


def scaled(xs: Rows, factor: float) -> tuple[Rows, Back]:
    def apply(rows: Rows) -> Rows:
        return [[times(value, factor) for value in row] for row in rows]

    return apply(xs), apply


def capped(xs: Rows, cap: float | None) -> tuple[Rows, Back]:
    if cap is None:
        return xs, lambda dys: dys
    ys = [[exact.soft_cap(value, cap) for value in x] for x in xs]
    slopes = [[add(1.0, -times(over(y, cap), over(y, cap))) for y in row] for row in ys]
    return ys, lambda dys: [list(map(times, *pair)) for pair in zip(dys, slopes, strict=True)]


def rotated(xs: Rows, model: Model) -> tuple[Rows, Back]:
    frequencies = [exact.power(100.0, -2 * i / HEAD_SIZE) for i in range(HEAD_SIZE // 2)]

    def turn(rows: Rows, sign: int) -> Rows:
        return [exact.rotate(x, sign * n, frequencies, model.type == "granite")
                for n, x in enumerate(rows)]

    return turn(xs, 1), lambda dys: turn(dys, -1)


def gated(xs: Rows, model: Model) -> tuple[Rows, Back]:
    """Each row has the gate values, then the up values."""
    width = len(xs[0]) // 2
    linear_term, cubic = float.fromhex("0x1.988454p0"), float.fromhex("0x1.2444f2p-4")

    def value_and_slope(gate: float) -> tuple[float, float]:
        u, du = gate, 1.0
        if model.is_gemma:
            square = times(gate, gate)
            u = max(times(gate, add(times(square, cubic), linear_term)), -40.0)
            du = add(times(square, times(3.0, cubic)), linear_term)
        s = exact.sigmoid(u)
        h = times(gate, s)
        return h, add(s, times(times(h, add(1.0, -s)), du))

    def back(x: Row, dy: Row) -> Row:
        h, slopes = zip(*map(value_and_slope, x[:width]), strict=True)
        return [*map(times, map(times, dy, x[width:]), slopes), *map(times, dy, h)]

    activation = exact.gelu_tanh if model.is_gemma else exact.silu
    ys = [[times(activation(x[i]), x[width + i]) for i in range(width)] for x in xs]
    return ys, lambda dys: list(map(back, xs, dys))


def attend(heads: list[Rows], model: Model, layer: int) -> tuple[Rows, Callable[[Rows], list[Rows]]]:
    """Takes the query heads, the keys and the values, and returns their gradients in that order."""
    *queries, keys, values = heads
    count, size, scale = len(keys), range(HEAD_SIZE), model.attention_scale
    window = WINDOW if model.is_gemma and layer % 2 == 0 else count
    seen = [slice(max(0, n + 1 - window), n + 1) for n in range(count)]

    def weigh(q: Row, n: int) -> tuple[Row, Back]:
        scores, _ = scaled([[chain(0.0, q, k) for k in keys[seen[n]]]], scale)
        (z,), back = capped(scores, model.config.get("attn_logit_softcapping"))
        return softmax(z, 1.0)[0], back

    weights = [[weigh(q, n) for n, q in enumerate(head)] for head in queries]

    def back(dys: Rows) -> list[Rows]:
        dk, dv = [[0.0] * HEAD_SIZE for _ in keys], [[0.0] * HEAD_SIZE for _ in keys]
        dq: list[Rows] = [[] for _ in queries]
        for h, head in enumerate(queries):
            for n, (q, (p, uncap)) in enumerate(zip(head, weights[h], strict=True)):
                dy = dys[n][h * HEAD_SIZE:(h + 1) * HEAD_SIZE]
                dp = [chain(0.0, dy, v) for v in values[seen[n]]]
                (ds,) = uncap([[times(times(a, add(b, -dot16(p, dp))), scale)
                                for a, b in zip(p, dp, strict=True)]])
                dq[h].append([chain(0.0, ds, column(keys[seen[n]], i)) for i in size])
                for j, one, weight in zip(range(count)[seen[n]], ds, p, strict=True):
                    dk[j] = [exact.fma(one, q[i], dk[j][i]) for i in size]
                    dv[j] = [exact.fma(weight, dy[i], dv[j][i]) for i in size]
        return [*dq, dk, dv]

    return [
        [chain(0.0, head[n][0], column(values[seen[n]], i)) for head in weights for i in size]
        for n in range(count)], back


@dataclass
class Tape:
    """Some rows, and the operations that have led to them."""

    rows: Rows
    backs: list[Back] = field(default_factory=list)

    def then(self, operation: Callable[..., tuple[Rows, Back]], *arguments: Any) -> "Tape":
        self.rows, back = operation(self.rows, *arguments)
        self.backs.append(back)
        return self

    def back(self, dys: Rows) -> Rows:
        for back in reversed(self.backs):
            dys = back(dys)
        return dys


def with_branch(xs: Rows, branch: Tape) -> tuple[Rows, Back]:
    return summed(xs, branch.rows), lambda dys: summed(dys, branch.back(dys))


@dataclass
class Pass:
    """Computes a summed loss and its gradient. The adapter is flat, as in a task."""

    model: Model
    weights: dict[str, Rows]
    adapter: Row
    gradient: Row = field(default_factory=list)
    loss: float = 0.0
    # The keys and values of the first two layers, and the gradients from the layers that reuse them.
    shared: dict[int, tuple[list[Rows], list[Rows]]] = field(default_factory=dict)

    def places(self, layer: int, target: str) -> tuple[list[range], list[range]]:
        """The indexes of each row of a projection's A and B."""
        pairs = [(n, name) for n in range(layer + 1) for name in self.model.targets(n)]
        a = sum(RANK * sum(SIZES[name]) for _, name in pairs[:pairs.index((layer, target))])
        outputs, inputs = SIZES[target]
        b = a + RANK * inputs
        return ([range(a + r * inputs, a + (r + 1) * inputs) for r in range(RANK)],
                [range(b + o * RANK, b + (o + 1) * RANK) for o in range(outputs)])

    def project(self, xs: Rows, layer: int, *targets: str) -> tuple[Rows, Back]:
        frozen = [row for name in targets for row in self.weights[f"layers.{layer}.{name}"]]
        ys, frozen_back = linear(xs, frozen)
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
            dxs = frozen_back(dys)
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

    def norm(self, xs: Rows, layer: int, name: str) -> tuple[Rows, Back]:
        """A norm that the model lacks changes nothing."""
        weight = self.weights.get(f"layers.{layer}.{name}")
        return norm(xs, weight[0]) if weight else (xs, lambda dys: dys)

    def attention(self, xs: Rows, layer: int) -> tuple[Rows, Back]:
        model = self.model
        parts = [[x[i:i + HEAD_SIZE] for x in xs] for i in range(0, len(xs[0]), HEAD_SIZE)]
        tapes = [
            Tape(rows).then(self.norm, layer, "self_attn." + ("q_norm" if h < HEADS else "k_norm"))
            .then(rotated, model) for h, rows in enumerate(parts[:HEADS + 1])]
        is_borrowing = len(parts) == HEADS
        if not is_borrowing:
            values = Tape(parts[-1])
            tapes.append(values.then(norm, [1.0] * HEAD_SIZE) if model.is_gemma4 else values)
            zeros = [[0.0] * HEAD_SIZE for _ in xs]
            self.shared[layer] = ([tape.rows for tape in tapes[HEADS:]], [zeros, zeros])
        lent, sums = self.shared[layer % 2 if is_borrowing else layer]
        ys, attend_back = attend([tape.rows for tape in tapes[:HEADS]] + lent, model, layer)

        def back(dys: Rows) -> Rows:
            *dq, dk, dv = attend_back(dys)
            sums[:] = [summed(sums[0], dk), summed(sums[1], dv)]
            heads = [tape.back(d) for tape, d in zip(tapes, [*dq, *sums], strict=False)]
            if len(heads) > len(parts):
                heads[-2:] = [summed(*heads[-2:])]
            return [[d for head in heads for d in head[n]] for n in range(len(xs))]

        return ys, back

    def layer(self, stream: Tape, layer: int, inputs: Rows) -> None:
        model, (*first, output, gate, up, down) = self.model, self.model.targets(layer)
        norms = ["input", "post_attention", "pre_feedforward", "post_feedforward"]
        if not model.is_gemma:
            norms = ["input", "none", "post_attention", "none"]
        norms = [name + "_layernorm" for name in norms]
        stream.then(with_branch, Tape(stream.rows).then(self.norm, layer, norms[0])
                    .then(self.project, layer, *first).then(self.attention, layer)
                    .then(self.project, layer, output).then(scaled, model.residual_scale)
                    .then(self.norm, layer, norms[1]))
        stream.then(with_branch, Tape(stream.rows).then(self.norm, layer, norms[2])
                    .then(self.project, layer, gate, up).then(gated, model)
                    .then(self.project, layer, down).then(scaled, model.residual_scale)
                    .then(self.norm, layer, norms[3]))
        if not model.is_gemma4:
            return

        def beside_inputs(xs: Rows) -> tuple[Rows, Back]:
            return ([x + own for x, own in zip(xs, inputs, strict=True)],
                    lambda dys: [dy[:INPUT_SIZE] for dy in dys])

        def weight(name: str) -> Rows:
            return self.weights[f"layers.{layer}.{name}"]

        stream.then(with_branch, Tape(stream.rows).then(linear, weight("per_layer_input_gate"))
                    .then(beside_inputs).then(gated, model)
                    .then(linear, weight("per_layer_projection"))
                    .then(self.norm, layer, "post_per_layer_input_norm"))
        stream.then(scaled, weight("layer_scalar")[0][0])

    def layer_inputs(self, ids: list[int], embedded: Rows, layer: int) -> Rows:
        if not self.model.is_gemma4:
            return []
        own = slice(layer * INPUT_SIZE, (layer + 1) * INPUT_SIZE)
        mixed = (
            Tape(embedded).then(linear, self.weights["per_layer_model_projection"][own])
            .then(scaled, over(1.0, ROOT)).then(norm, self.weights["per_layer_projection_norm"][0]))
        table = [self.weights["embed_tokens_per_layer"][token][own] for token in ids]
        rows, _ = scaled(table, exact.single(math.sqrt(INPUT_SIZE)))
        return scaled(summed(mixed.rows, rows), over(1.0, exact.single(math.sqrt(2))))[0]

    def run(self, examples: list[Example]) -> "Pass":
        self.gradient = [0.0] * len(self.adapter)
        model, head = self.model, self.weights["embed_tokens"]
        for ids, targets in examples:
            embedded, _ = scaled([head[token] for token in ids[:targets[-1]]], model.embedding_scale)
            stream = Tape(embedded)
            for layer in range(model.layer_count):
                self.layer(stream, layer, self.layer_inputs(ids[:targets[-1]], embedded, layer))
            dxs = [[0.0] * HIDDEN for _ in embedded]
            for n in targets:
                logits = (
                    Tape([stream.rows[n - 1]]).then(norm, self.weights["norm"][0])
                    .then(linear, head).then(scaled, model.logit_scale)
                    .then(capped, model.config.get("final_logit_softcapping")))
                p, highest, total = softmax(logits.rows[0], 1.0)
                self.loss += logarithm(total) + add(highest, -logits.rows[0][ids[n]])
                p[ids[n]] = add(p[ids[n]], -1.0)
                dxs[n - 1] = logits.back([p])[0]
            stream.back(dxs)
        return self


def local_steps(model: Model, weights: dict[str, Rows], start: Row, rate: float) -> Row:
    """Takes one step of AdamW for each example, and returns the adapter's change."""
    w, m, v, p1, p2 = list(start), [0.0] * len(start), [0.0] * len(start), 1.0, 1.0
    b1, b2, epsilon = map(exact.single, (0.9, 0.999, 1e-8))
    for example in model.examples:
        gradient = Pass(model, weights, w).run([example]).gradient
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


def random_weights(model: Model) -> tuple[dict[str, Rows], Row]:
    """Returns a model's weights as they are stored, and an adapter."""
    state = 1

    def draw(row_count: int, count: int, unit: float, offset: float = 0) -> Rows:
        """Pseudorandom numbers that Float16 and BFloat16 hold exactly."""
        nonlocal state
        flat = [offset + ((state := state * 48271 % 0x7FFFFFFF) % 129 - 64) * unit
                for _ in range(row_count * count)]
        return [flat[n * count:(n + 1) * count] for n in range(row_count)]

    weights = {"embed_tokens": draw(VOCABULARY, HIDDEN, 1 / 64), "norm": draw(1, HIDDEN, 2**-7, 1)}
    vectors = {"input_layernorm": HIDDEN, "post_attention_layernorm": HIDDEN}
    matrices = {}
    if model.type == "qwen3" or model.is_gemma4:
        vectors |= {"self_attn.q_norm": HEAD_SIZE, "self_attn.k_norm": HEAD_SIZE}
    if model.is_gemma:
        vectors |= {"pre_feedforward_layernorm": HIDDEN, "post_feedforward_layernorm": HIDDEN}
    if model.is_gemma4:
        vectors |= {"post_per_layer_input_norm": HIDDEN, "layer_scalar": 1}
        matrices = {"per_layer_input_gate": (INPUT_SIZE, HIDDEN),
                    "per_layer_projection": (HIDDEN, INPUT_SIZE)}
        width = model.layer_count * INPUT_SIZE
        weights |= {"embed_tokens_per_layer": draw(VOCABULARY, width, 1 / 64),
                    "per_layer_model_projection": draw(width, HIDDEN, 2**-7),
                    "per_layer_projection_norm": draw(1, INPUT_SIZE, 2**-7, 1)}
    count = 0
    for layer in range(model.layer_count):
        sizes = {name: SIZES[name] for name in model.targets(layer)}
        count += RANK * sum(map(sum, sizes.values()))
        weights |= {
            f"layers.{layer}.{name}": draw(*size, 2**-7) for name, size in (sizes | matrices).items()}
        weights |= {f"layers.{layer}.{name}": draw(1, n, 2**-7, 1) for name, n in vectors.items()}
    return weights, draw(1, count, 2**-8)[0]


def safetensors(model: Model, weights: dict[str, Rows]) -> bytes:
    header, data = {}, b""
    for name, rows in weights.items():
        if model.type == "gemma2" and name.endswith("norm"):
            rows = [[value - 1 for value in rows[0]]]
        if model.type == "granite" and name.endswith(("q_proj", "k_proj")):
            rows = [rows[head + i] for head in range(0, len(rows), HEAD_SIZE) for i in (0, 2, 1, 3)]
        own = b"".join(struct.pack(f"<{len(row)}e", *row) for row in rows)
        header[f"model.{name}" + ("" if name.endswith("scalar") else ".weight")] = {
            "dtype": "F16", "shape": [len(rows), len(rows[0])][len(rows) == 1:],
            "data_offsets": [len(data), len(data) + len(own)]}
        data += own
    text = json.dumps(header).encode()
    return struct.pack("<Q", len(text)) + text + data


def vectors(model: Model) -> dict[str, Any]:
    weights, adapter = random_weights(model)
    config = {
        "model_type": model.type, "hidden_size": HIDDEN, "num_hidden_layers": model.layer_count,
        "intermediate_size": INNER, "num_attention_heads": HEADS, "num_key_value_heads": 1,
        "head_dim": HEAD_SIZE, "vocab_size": VOCABULARY, "max_position_embeddings": 64,
        "rms_norm_eps": 1e-5, "rope_theta": 100.0, "tie_word_embeddings": True}
    result, rate = Pass(model, weights, adapter).run(model.examples), 2**-6
    return {
        "config": json.dumps(config | model.config),
        "safetensors": safetensors(model, weights).hex(),
        "rank": RANK, "alpha": ALPHA, "adapter": exact.bits(adapter),
        "examples": [{"ids": " ".join(map(str, ids)), "first": targets[0]}
                     for ids, targets in model.examples],
        "loss": exact.bits_double([result.loss]), "gradient": exact.bits(result.gradient),
        "rate": rate, "change": exact.bits(local_steps(model, weights, adapter, rate)),
    }


if __name__ == "__main__":
    print(json.dumps({model.type: vectors(model) for model in MODELS}, indent=1))
