"""Writes sparse-models.json: shapes of version 4 and manifests of versions 5 to 9, built from the
text of the model format and of Protocol.md. `Tests/EngineTests/SparseVectorTests.swift` reads them.
"""

import json
import struct
from pathlib import Path

from fields import blake, blob, u32, u64, varint


def varints(*numbers: int) -> bytes:
    return b"".join(varint(number) for number in numbers)


def shape(
    parts: int, fields: bytes, second: bytes = u32(0), options: int = 1, cached_heads: int = 4,
    experts: bytes = bytes(2), base: float = 10_000, inner: int = 172,
) -> bytes:
    """The example of "Shape" without its divisors, as version 4 with the given further parts."""
    counts = varints(3, 64, inner, 8, cached_heads, 8, 100, 128)
    rotation = struct.pack("<f", base) + bytes(2) + struct.pack("<2f", 0, 1) + bytes(2)
    rest = struct.pack("<4f", 0, 0, 0, 1) + bytes(1) + experts
    first = b"\x04\x01" + u32(options) + counts + struct.pack("<f", 1e-5) + rotation + rest
    return first + second + bytes(3) + u32(parts) + fields


def manifest(version: int, *others: bytes) -> bytes:
    """Three layers, followed by the pieces whose roots are the hashes of `others`."""
    own = {7: BY_HEAD, 8: FOLDED, 9: FOLDED}.get(version)
    model = varints(3, 64) + blob(own) if own else varints(3, 80) + blob(REUSING)
    head = bytes([version, 1]) + blob(b"sparse") + blob(b"none") + model
    names = [b"ends", b"0", b"1", b"2", *others]
    return head + b"".join(varint(100 + len(name)) + blake(name, "bored piece") for name in names)


REUSING = shape(0b1110, varints(2, 8, 16, 1) + b"\x06")
NGRAMS = varints(1, 6, 10, 99, 3, 2) + u64(3) + u64(5) + u64(2**63 + 1) + varints(300, 307)


def bit_set(*bits: int) -> int:
    return sum(1 << bit for bit in bits)


MAMBA = shape(
    bit_set(6, 7, 12, 14, 15, 16), varints(4, 16, 24, 2) + b"\x02" + varint(32),
    second=u32(bit_set(12)) + varint(4) + b"\x05", options=bit_set(0, 10), experts=varints(6, 2),
    base=1)
COMPRESSED = shape(
    bit_set(0, 1, 2, 9, 11, 13, 17, 18),
    varints(4, 0) + varints(2, 8, 16, 4) + varint(20) + struct.pack("<f", 0.25) + b"\x01"
    + varints(24, 128, 2, 16) + varints(0, 4, 128) + struct.pack("<f", 10) + varint(1),
    second=u32(bit_set(6, 18)), cached_heads=1, experts=varints(6, 2))
KIMI_DELTA = shape(
    bit_set(5, 8), struct.pack("<f", -5),
    second=u32(bit_set(12, 13)) + varint(4) + b"\x05" + varints(2, 2, 16))
BY_HEAD = shape(bit_set(1, 20), varints(4, 8, 16, 4) + b"\x01")
SIGNS = varint(2) + blob(bytes(range(8))) + blob(bytes(range(12)))
FOLDED = shape(bit_set(21), varint(32) + b"\x03" + SIGNS, inner=96)
VECTORS = {
    "invalidShapeWithPartialBlock": shape(bit_set(21), varint(64) + b"\x03" + SIGNS, inner=96),
    "manifestWithTransform": manifest(8),
    "manifestWithTransformAndEncoder": manifest(9, b"vision"),
    "shapeWithMamba": MAMBA,
    "shapeWithCompressedAttention": COMPRESSED,
    "shapeWithKimiDelta": KIMI_DELTA,
    "shapeWithReusingLayers": REUSING,
    "shapeWithStreams": shape(0b10011, varints(4, 320) + varints(2, 8, 16, 4) + NGRAMS),
    "invalidShapeWithoutParts": shape(0, b""),
    "invalidShapeWithUnknownPart": shape(bit_set(0, 19), varints(4, 320)),
    "invalidShapeWithReusingFirstLayer": shape(0b1010, varints(2, 8, 16, 1) + b"\x01"),
    "manifest": manifest(5),
    "manifestWithSeparateIndexerKeys": manifest(7),
    "manifestWithMTPLayer": manifest(5, b"mtp"),
    "manifestWithEncoder": manifest(6, b"vision"),
    "invalidManifestWithoutEncoder": manifest(6),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
(Path(__file__).parent / "sparse-models.json").write_text(TEXT + "\n")
