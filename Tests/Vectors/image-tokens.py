"""Writes image-tokens.json: a shape of version 3, manifests of version 4 and the messages of a request
with image values, built from Protocol.md's text and the offer in pipelines.json.
`Tests/EngineTests/ImageVectorTests.swift` reads them."""

import json
import struct
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u32, u64, varint

FOLDER = Path(__file__).parent
ENTRY = Ed25519PrivateKey.from_private_bytes(bytes([1]) * 32)
PLAIN = json.loads((FOLDER / "pipelines.json").read_text())


def floats(*values: float) -> bytes:
    return struct.pack(f"<{len(values)}f", *values)


def shape(images: bytes) -> bytes:
    """The example of "Shape" as version 3: no parts of version 2, then the image fields."""
    counts = b"".join(varint(count) for count in [3, 64, 172, 8, 4, 8, 100, 128])
    rotation = floats(10_000) + varint(4) + floats(1, 2, 4, 8) + varint(0) + floats(0, 1) + bytes(2)
    rest = floats(0, 0, 0, 1) + bytes(3)
    return b"\x03\x01" + u32(1) + counts + floats(1e-5) + rotation + rest + u32(0) + images


def manifest(*others: bytes) -> bytes:
    """Three layers, followed by the pieces whose roots are the hashes of `others`."""
    head = b"\x04\x01" + blob(b"seeing") + blob(b"none") + varint(3) + varint(64) + blob(AXES)
    names = [b"ends", b"0", b"1", b"2", *others]
    return head + b"".join(varint(100 + len(name)) + blake(name, "bored piece") for name in names)


def offer() -> bytes:
    """The plain offer, whose rows have two values, with bit 5 of its options set."""
    body = bytes.fromhex(PLAIN["openStage"])[:-64]
    body = body[:-1] + bytes([body[-1] | 32])
    return body + ENTRY.sign(blake(body, "bored signature"))


def half(number: int, *rows: bytes) -> bytes:
    """One half of step 0, which has three rows."""
    key = ENTRY.public_key().public_bytes_raw()
    request = blake(blake(key + u64(0), "bored work"), "bored node id") + u64(0x0102030405)
    header = b"\x43" + request + bytes([0, 0, 0, 3, 1, 0])
    return b"\x59\x59" + bytes([number]) + header + b"".join(b"\x00" + blob(row) for row in rows)


AXES = shape(b"\x00" + varint(2) + b"\x01" + varint(1) + varint(1))
VECTORS = {
    "shapeWithAxes": AXES,
    "shapeWithAttention": shape(b"\x02" + varint(0) + b"\x00"),
    "invalidShapeWithoutImageFields": shape(bytes(3)),
    "manifest": manifest(b"vision"),
    "manifestWithMTPLayer": manifest(b"mtp", b"vision"),
    "invalidManifestWithoutEncoder": manifest(),
    "openStage": offer(),
    "firstHalf": half(0, b"\x80\x00" + floats(1.5)),
    "secondHalf": half(1, b"\x80\x00", b"\x81\x01\x00\x40"),
    "rowsOfHalves": floats(1.5, 0, 0, 0, 2, 0),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
(FOLDER / "image-tokens.json").write_text(TEXT + "\n")
