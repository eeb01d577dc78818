"""Writes weight-formats.json: the IQ codebooks, and a panel and a matmul for each interleaved weight
format and for FP8. The blocks are read as arithmetic.md specifies, and checked against the gguf
library, which also supplies the codebooks.

Run after `make reference-models` with:
PYTHONPATH=Scripts/conformance:.build/reference-tools/llama.cpp/gguf-py \
    .build/reference-tools/bin/python Tests/Vectors/weight-formats.py \
    > Tests/Vectors/weight-formats.json
"""

import json
import struct

import gguf
import numpy
import torch
from exact_1 import Numbers, add, bits, chain, fma, half_bits, multiply, of_half, round_row

# Inputs per block, bytes per block, inputs per scale, and the offsets of the Float16 factors.
FORMATS = {
    "Q4_1": (32, 20, 32, [0, 2]), "Q5_0": (32, 22, 32, [0]), "Q5_1": (32, 24, 32, [0, 2]),
    "Q2_K": (256, 84, 16, [80, 82]), "Q3_K": (256, 110, 16, [108]), "IQ4_NL": (32, 18, 32, [0]),
    "IQ4_XS": (256, 136, 32, [0]), "IQ3_XXS": (256, 98, 32, [0]), "IQ3_S": (256, 110, 32, [0]),
    "IQ2_XXS": (256, 66, 32, [0]), "IQ2_XS": (256, 74, 16, [0]), "IQ2_S": (256, 82, 16, [0]),
    "IQ1_S": (256, 50, 32, [0]), "IQ1_M": (256, 56, 16, [54]), "TQ1_0": (256, 54, 32, [52]),
    "TQ2_0": (256, 66, 32, [64]), "Q1_0": (128, 18, 32, [0]), "Q2_0": (64, 18, 32, [0]),
    "NVFP4": (64, 40, 16, []), "PQ2_0": (128, 34, 32, [0]), "PTQ1_0": (128, 28, 32, [26]),
}
DOUBLED_E2M1 = [0, 1, 2, 3, 4, 6, 8, 12, 0, -1, -2, -3, -4, -6, -8, -12]
LEVELS = [-127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113]


def codebook(name):
    kind = getattr(gguf.quants, name)
    kind.init_grid()
    return kind.grid.reshape(kind.grid_shape).astype(int).tolist()


CODEBOOKS = {
    name: codebook(name) for name in ("IQ3_XXS", "IQ3_S", "IQ2_XXS", "IQ2_XS", "IQ2_S", "IQ1_S")
}


def weight(kind, block, i):
    """The integer, the scale and the minimum of a block's input i."""
    whole, g, h, e = int.from_bytes(block, "little"), i // 32, i // 16, i // 8

    def field(start, position, count):
        return whole >> 8 * start + position & (1 << count) - 1

    def half(start):
        return of_half(field(start, 0, 16))

    def four(start):
        return field(start + 16 * g + i % 16, 4 * (h % 2), 4)

    def two(start):
        return field(start + 32 * (g // 4) + i % 32, 2 * (g % 4), 2)

    def even(seven):
        return (seven | seven.bit_count() % 2 << 7) >> i % 8 & 1

    def entry(index, is_negative):
        levels = CODEBOOKS[kind][index]
        return levels[i % len(levels)] * (-1 if is_negative else 1)

    def shifted(index, is_down):
        return 8 * CODEBOOKS["IQ1_S"][index][i % 8] + (-1 if is_down else 1)

    def odd(d, n, divisor):
        return d * (2 * n + 1) / divisor

    match kind:
        case "Q4_1":
            return four(4), half(0), -half(2)
        case "Q5_0":
            return four(6) + 16 * field(2, i, 1) - 16, half(0), 0.0
        case "Q5_1":
            return four(8) + 16 * field(4, i, 1), half(0), -half(2)
        case "Q2_K":
            return two(16), half(80) * field(h, 0, 4), half(82) * field(h, 4, 4)
        case "Q3_K":
            s = field(96 + h % 8, 4 * (h // 8), 4) + 16 * field(104 + h % 4, 2 * (h // 4), 2)
            return two(32) + 4 * field(i % 32, g, 1) - 4, half(108) * (s - 32), 0.0
        case "IQ4_NL":
            return LEVELS[four(2)], half(0), 0.0
        case "IQ4_XS":
            s = field(4, 4 * g, 4) + 16 * field(2, 2 * g, 2)
            return LEVELS[four(8)], half(0) * (s - 32), 0.0
        case "IQ3_XXS":
            q = entry(block[2 + i // 4], even(field(66 + 4 * g, 7 * (e % 4), 7)))
            return q, odd(half(0), field(66 + 4 * g, 28, 4), 4), 0.0
        case "IQ3_S":
            q = entry(block[2 + i // 4] + 256 * field(66, i // 4, 1), field(74, i, 1))
            return q, odd(half(0), field(106, 4 * g, 4), 1), 0.0
        case "IQ2_XXS":
            q = entry(block[2 + 8 * g + e % 4], even(field(6 + 8 * g, 7 * (e % 4), 7)))
            return q, odd(half(0), field(6 + 8 * g, 28, 4), 8), 0.0
        case "IQ2_XS":
            q = entry(field(2 + 2 * e, 0, 9), even(field(2 + 2 * e, 9, 7)))
            return q, odd(half(0), field(66, 4 * h, 4), 8), 0.0
        case "IQ2_S":
            q = entry(block[2 + e] + 256 * field(66, 2 * e, 2), field(34, i, 1))
            return q, odd(half(0), field(74, 4 * h, 4), 8), 0.0
        case "IQ1_S":
            index = block[2 + e] + 256 * field(34 + 2 * g, 3 * (e % 4), 3)
            q = shifted(index, field(34 + 2 * g, 15, 1))
            return q, odd(half(0), field(34 + 2 * g, 12, 3), 8), 0.0
        case "IQ1_M":
            q = shifted(block[e] + 256 * field(32, 4 * e, 3), field(32, 4 * e + 3, 1))
            d = of_half(sum(field(48 + 2 * n, 12, 4) << 4 * n for n in range(4)))
            return q, odd(d, field(48 + 2 * (h // 4), 3 * (h % 4), 3), 8), 0.0
        case "TQ1_0":
            at, digit = (
                (i % 32, g) if i < 160 else (32 + i % 16, h - 10) if i < 240
                else (48 + i % 4, i // 4 - 60)
            )
            return block[at] * 3**digit % 256 * 3 // 256 - 1, half(52), 0.0
        case "TQ2_0":
            return two(0) - 1, half(64), 0.0
        case "Q1_0":
            return 2 * field(2, i, 1) - 1, half(0), 0.0
        case "PTQ1_0":
            at, digit = (
                (i % 16, h) if i < 80 else (16 + i % 8, e - 10) if i < 120
                else (24 + i % 2, i // 2 - 60)
            )
            return block[at] * 3**digit % 256 * 3 // 256 - 1, half(26), 0.0
        case "Q2_0" | "PQ2_0":
            return field(2, 2 * i, 2) - 1, half(0), 0.0
        case "NVFP4":
            stored = torch.tensor(field(4 + h, 0, 7), dtype=torch.uint8).view(torch.float8_e4m3fn)
            q = DOUBLED_E2M1[field(8 + 8 * h + i % 8, 4 * (e % 2), 4)]
            return q, multiply(struct.unpack_from("<f", block)[0], float(stored) / 2), 0.0


def product(kind, weights, x):
    total, size, has_minimums = 0.0, FORMATS[kind][2], len(FORMATS[kind][3]) == 2
    for g, (quants, scale) in enumerate(round_row(x)):
        for start in range(0, 32, size):
            part, own = weights[32 * g + start :][:size], quants[start:][:size]
            dot = sum(w[0] * a for w, a in zip(part, own))
            total = fma(float(dot), multiply(part[0][1], scale), total)
            if has_minimums:
                total = fma(-part[0][2], multiply(float(sum(own)), scale), total)
    return total


def two_term_product(kind, weights, x):
    rest = [
        add(value, -multiply(float(quant), scale))
        for g, (quants, scale) in enumerate(round_row(x))
        for value, quant in zip(x[32 * g :], quants)
    ]
    return add(product(kind, weights, x), product(kind, weights, rest))


def panel_block(kind, blocks):
    """One block of a panel, from the blocks of its first outputs."""
    size = FORMATS[kind][1]
    blocks = blocks + [bytes(size)] * (32 - len(blocks))
    if kind == "PQ2_0":
        return b"".join(block[:2] for block in blocks) + bytes(
            sum((block[2 + 4 * word + n] >> 2 * j & 3) << 2 * n for n in range(4))
            for word in range(8) for block in blocks for j in range(4)
        )
    if size % 4:
        at = FORMATS[kind][3][0]
        blocks = [block[:at] + block[at + 2 :] + block[at : at + 2] for block in blocks]
    return b"".join(block[start : start + 4] for start in range(0, size, 4) for block in blocks)


def check(kind, blocks, values):
    """Compares with the gguf library, whose NVFP4 blocks lack the matrix's scale."""
    if kind == "PTQ1_0":
        return  # The library lacks this format. Its digits are read as those of TQ1_0.
    if kind == "PQ2_0":
        kind, blocks = "Q2_0", [b[:2] + b[at : at + 16] for b in blocks for at in (2, 18)]
    skipped = 4 if kind == "NVFP4" else 0
    data = numpy.frombuffer(b"".join(block[skipped:] for block in blocks), dtype=numpy.uint8)
    theirs = gguf.quants.dequantize(data, gguf.GGMLQuantizationType[kind])
    if not skipped:
        assert values == theirs.tolist(), kind
        return
    scales = numpy.repeat([struct.unpack_from("<f", block)[0] for block in blocks], 64)
    assert numpy.allclose(values, theirs * scales, rtol=1e-6, atol=0)


def vector(numbers, kind):
    inputs, size, _, factors = FORMATS[kind]
    outputs, rows, count = 3, 2, max(1, 128 // inputs)
    blocks = []
    for _ in range(outputs * count):
        block = bytearray(numbers.next() % 256 for _ in range(size))
        for at in factors:
            struct.pack_into("<H", block, at, half_bits(numbers.floats(1, 0.02)[0]))
        if kind == "NVFP4":
            block[:8] = struct.pack("<f", numbers.floats(1, 0.02)[0]) + bytes(n % 127 for n in block[4:8])
        blocks.append(bytes(block))
    read = [weight(kind, block, i) for block in blocks for i in range(inputs)]
    values = [add(multiply(float(q), scale), -minimum) for q, scale, minimum in read]
    check(kind, blocks, values)
    width = count * inputs
    weights = [read[o * width :][:width] for o in range(outputs)]
    x = numbers.floats(rows * width, 3.0)
    cases = [(kind, w, x[r * width :][:width]) for r in range(rows) for w in weights]
    return {
        "format": kind, "outputs": outputs, "inputs": width, "rows": rows,
        "weights": b"".join(blocks).hex(), "x": bits(x),
        "y": bits(product(*case) for case in cases),
        "twoTerms": bits(two_term_product(*case) for case in cases),
        "first": bits(values[:width]),
        "panel": b"".join(panel_block(kind, blocks[n::count]) for n in range(count)).hex(),
    }


def float8_vector(numbers):
    """An FP8 matrix with every finite byte value. PyTorch decodes and rounds its weights."""
    outputs, rows, count, width = 3, 2, 2, 128
    codes = bytes(n * 37 % 256 for n in range(outputs * width)).translate(
        bytes(0 if n % 128 == 127 else n for n in range(256))
    )
    # The last scale makes many weights subnormal.
    scales = [*numbers.floats(outputs * count - 1, 0.02), 2.0**-19 * 1.375]
    decoded = torch.tensor(list(codes), dtype=torch.uint8).view(torch.float8_e4m3fn).float()
    values = (decoded.view(-1, 64) * torch.tensor(scales)[:, None]).half().view(outputs, -1)
    weights, x = values.tolist(), numbers.floats(rows * width, 3.0)
    y = bits(chain(zip(x[r * width :], w)) for r in range(rows) for w in weights)
    blocks = [struct.pack("<f", s) + codes[64 * n :][:64] for n, s in enumerate(scales)]
    panel = b""
    for n in range(count):
        lanes = blocks[n::count] + [bytes(68)] * (32 - outputs)
        panel += b"".join(block[:4] for block in lanes)
        panel += bytes(block[i] for i in range(4, 68) for block in lanes)
    return {
        "format": "F8_E4M3", "outputs": outputs, "inputs": width, "rows": rows,
        "weights": b"".join(blocks).hex(), "x": bits(x), "y": y, "twoTerms": y,
        "first": bits(weights[0]), "panel": panel.hex(),
    }


if __name__ == "__main__":
    seeded = Numbers(2)
    books = {
        name: [" ".join(map(str, entry)) for entry in book] for name, book in CODEBOOKS.items()
    }
    vectors = [vector(seeded, kind) for kind in list(FORMATS)[:-3]] + [float8_vector(seeded)]
    vectors += [vector(seeded, kind) for kind in list(FORMATS)[-3:]]
    print(json.dumps({"quantized": vectors, "codebooks": books}, indent=0))
