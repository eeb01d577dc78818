"""Writes activations.json from the text of Protocol.md: rounded rows, packed rows, and the messages
of a q8 request at its first stage. Rounding uses exact fractions, not the bit tricks of kernels."""

import json
import math
import random
import struct
from fractions import Fraction
from pathlib import Path

import numpy as np
from fields import blake, blob, u16, u32, u64, varint
from pipelines import ENTRY, MODEL, NUMBER, REQUEST, STAGE, Node

NAN = struct.unpack("<f", u32(0x7FC00000))[0]
RANDOM = random.Random(43)


def floats(numbers) -> bytes:
    return np.array(numbers, dtype="<f4").tobytes()


def bf16(x: float) -> float:
    if math.isnan(x):
        return NAN
    if math.isinf(x) or x == 0:
        return x
    step = Fraction(2) ** (max(math.frexp(x)[1], -125) - 8)
    rounded = round(Fraction(abs(x)) / step) * step
    return math.copysign(math.inf if rounded >= 2**128 else float(rounded), x)


def q8_block(block: list[float]) -> tuple[float, list[int]]:
    top = max(map(abs, block))
    if any(map(math.isnan, block)) or top >= 2.0**127:
        return NAN, [1] * len(block)
    if top < 2.0**-100:
        return 0.0, [0] * len(block)
    scale = bf16(float(np.float32(top) / np.float32(127)))
    return scale, [round(float(np.float32(x) / np.float32(scale))) for x in block]


def blocks(row: list[float]) -> list[tuple[float, list[int]]]:
    return [q8_block(row[start : start + 32]) for start in range(0, len(row), 32)]


def q8(row: list[float]) -> list[float]:
    return [q * scale for scale, quants in blocks(row) for q in quants]


def packed_q8(row: list[float]) -> bytes:
    body = b"".join(floats([scale])[2:] + np.int8(quants).tobytes() for scale, quants in blocks(row))
    return b"\x02" + varint(len(row)) + body


def noise(count: int, size: float = 1.0) -> list[float]:
    return [float(np.float32(RANDOM.gauss(0, size))) for _ in range(count)]


def rounding() -> dict[str, bytes]:
    edges = [0x80000000, 0x3F808000, 0x3F818000, 0x3F808001, 0x00008000, 0x00018000, 0x80000001]
    edges += [0x7F7F7FFF, 0x7F7F8000, 0xFF800000, 0xFFC00001, 0x7F800001]
    padding = [0] * (32 - len(edges))
    raw = b"".join(map(u32, edges + padding))
    raw += floats([127.0, 0.5, 1.5, 2.5, -0.5, -126.5] + [0.0] * 26)  # ties, with a scale of 1
    for top in (2.0**-100, 0.999 * 2.0**-100, 2.0**127, 0.999 * 2.0**127, 3000.0):
        raw += floats([-top, *np.clip(noise(31, top / 8), -top / 2, top / 2)])
    raw += floats(noise(32 * 8 + 7))
    with np.errstate(invalid="ignore"):
        row = [float(x) for x in np.frombuffer(raw, "<f4")]
    return {"unrounded": raw, "bf16": floats(list(map(bf16, row))), "q8": floats(q8(row))}


def packed_rows() -> dict[str, bytes]:
    """Rows of 70 numbers, of which the last 6 are not rounded."""
    head, tail = noise(64), floats(noise(6))
    halves, factor = np.float16([*head[:62], 3e-7, -0.0]), np.float32(math.sqrt(70))
    quants = np.array([-16, 15] + [RANDOM.randrange(-16, 16) for _ in range(62)])
    scales, minimums = np.float32(noise(4)), np.float32(noise(2))
    groups = b""
    for group in range(2):
        bits = sum(int(q + 16) << 5 * index for index, q in enumerate(quants[32 * group :][:32]))
        groups += floats([*scales[2 * group :][:2], minimums[group]]) + bits.to_bytes(20, "little")
    numbers = (scales.repeat(16) * np.float32(quants) - minimums.repeat(32)) * factor
    return {
        "bf16Row": floats(list(map(bf16, head))) + tail,
        "bf16Packed": b"\x01\x40" + b"".join(floats([bf16(x)])[2:] for x in head) + tail,
        "q8Row": floats(q8(head)) + tail,
        "q8Packed": packed_q8(head) + tail,
        "float16Row": floats(np.float32(halves) * factor) + tail,
        "float16Packed": b"\x03\x40" + floats([factor]) + halves.astype("<f2").tobytes() + tail,
        "quantizedRow": floats(numbers) + tail,
        "quantizedPacked": b"\x04\x40" + floats([factor]) + bytes([5 | 16 | 32, 240]) + groups + tail,
    }


def row_with_two_minimums() -> dict[str, bytes]:
    """32 numbers of two bits each, as in Q2_K."""
    quants, scales, minimums = np.arange(32) // 3 % 4, np.float32([0.5, 3]), np.float32([0.1, -7])
    bits = sum(int(q) << 2 * index for index, q in enumerate(quants))
    body = floats([*scales, *minimums]) + bits.to_bytes(8, "little")
    return {
        "twoMinimumsRow": floats(scales.repeat(16) * np.float32(quants) - minimums.repeat(16)),
        "twoMinimumsPacked": b"\x04\x20" + floats([1]) + bytes([2 | 16 | 32 | 64, 0]) + body,
    }


def link_aware_record(node: Node) -> bytes:
    """It is open for IPv4, and uploads 2,359,296 bytes per second with 0.5 % loss."""
    body = bytes([1, 0x40]) + node.record[2:-65]
    return node.signed(body + blob(bytes([1, 0, 18 * 8 + 1, 6])))


def conversation() -> dict[str, bytes]:
    """The only stage gets three embeddings of two numbers, the last a repeat of the first."""
    offer = b"\x40" + blob(link_aware_record(ENTRY)) + u64(NUMBER) + MODEL
    offer += bytes([1, 3, 1, 2, 40, 0, 0]) + ENTRY.id + bytes(5) + bytes([2 | 2 << 2])
    offer = ENTRY.signed(offer)
    first, second = (b"\x03\x02" + floats([1]) + u16(0x3C00) + u16(half) for half in (0, 0xC000))
    given, made = floats([1, 0, 1, -2, 1, 0]), [0.3, -7.0]
    name, names = blake(blake(ENTRY.id + MODEL + b"\x02", "bored prefix") + u64(1), "bored prefix"), b""
    for start in range(0, len(given), 8):
        name = blake(name + given[start : start + 8], "bored prefix")
        names += name
    header = REQUEST + bytes([0, 0, 0, 3, 1, 0])
    output = blake(bytes(32) + floats(q8(made)), "bored token")
    hashed = blake(bytes(32) + bytes([0, 3, 1]) + names, "bored token")
    about = REQUEST + MODEL + bytes([1, 3])
    return {
        "entryRecord": link_aware_record(ENTRY),
        "openStage": offer,
        # A table of 4 units: a quarter of half a buffer of 16 MiB.
        "stageOpened": STAGE.signed(
            b"\x41" + u64(NUMBER) + b"\x01" + blake(offer, "bored token") + bytes([2 | 4 << 2])
        ),
        "packedStep": b"\x59\x43" + header + b"\x0b" + blob(first) + b"\x00" + blob(second) + b"\x0c",
        "givenRows": given,
        "hashedStep": b"\x4f" + header + names,
        "madeRows": floats(q8(made)),
        "packedDone": b"\x59\x44" + REQUEST + bytes([1, 0, 2, 1, 1, 1]) + u32(250) + b"\x00"
        + blob(packed_q8(made)),
        "hopReport": b"\x5a" + REQUEST + ENTRY.id + b"".join(map(varint, (375_000, 5_000, 48_000))),
        "stageReceipt": STAGE.signed(
            b"\x47" + about + bytes([1, 1, 3]) + varint(250) + output + b"\x02"
        ),
        "testimony": STAGE.signed(b"\x58" + about + bytes([40, 1]) + hashed + output + b"\x02\x01"),
    }


VECTORS = rounding() | packed_rows() | row_with_two_minimums() | conversation()
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
