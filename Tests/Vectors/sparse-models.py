"""Writes sparse-models.json: shapes of version 4 and manifests of versions 5 and 6, built from the
text of the model format and of Protocol.md. `Tests/EngineTests/SparseVectorTests.swift` reads them.
"""

import json
import struct
from pathlib import Path

from fields import blake, blob, u32, u64, varint


def varints(*numbers: int) -> bytes:
    return b"".join(varint(number) for number in numbers)


def shape(parts: int, fields: bytes) -> bytes:
    """The example of "Shape" without its divisors, as version 4 with the given further parts."""
    counts = varints(3, 64, 172, 8, 4, 8, 100, 128)
    rotation = struct.pack("<f", 10_000) + bytes(2) + struct.pack("<2f", 0, 1) + bytes(2)
    rest = struct.pack("<4f", 0, 0, 0, 1) + bytes(3)
    first = b"\x04\x01" + u32(1) + counts + struct.pack("<f", 1e-5) + rotation + rest
    return first + u32(0) + bytes(3) + u32(parts) + fields


def manifest(version: int, *others: bytes) -> bytes:
    """Three layers, followed by the pieces whose roots are the hashes of `others`."""
    head = bytes([version, 1]) + blob(b"sparse") + blob(b"none") + varints(3, 80) + blob(REUSING)
    names = [b"ends", b"0", b"1", b"2", *others]
    return head + b"".join(varint(100 + len(name)) + blake(name, "bored piece") for name in names)


REUSING = shape(0b1110, varints(2, 8, 16, 1) + b"\x06")
NGRAMS = varints(1, 6, 10, 99, 3, 2) + u64(3) + u64(5) + u64(2**63 + 1) + varints(300, 307)
VECTORS = {
    "shapeWithReusingLayers": REUSING,
    "shapeWithStreams": shape(0b10011, varints(4, 320) + varints(2, 8, 16, 4) + NGRAMS),
    "invalidShapeWithoutParts": shape(0, b""),
    "invalidShapeWithUnknownPart": shape(0b1000001, varints(4, 320)),
    "invalidShapeWithReusingFirstLayer": shape(0b1010, varints(2, 8, 16, 1) + b"\x01"),
    "manifest": manifest(5),
    "manifestWithMTPLayer": manifest(5, b"mtp"),
    "manifestWithEncoder": manifest(6, b"vision"),
    "invalidManifestWithoutEncoder": manifest(6),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
(Path(__file__).parent / "sparse-models.json").write_text(TEXT + "\n")
