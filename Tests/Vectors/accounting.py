"""Writes accounting.json from the text of Protocol.md: a claim, a voucher and amounts of work."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fields import blake, u32, u64, varint

SIGNER = Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
KEY = SIGNER.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
ENTRY, PAYEE, STAGE = (bytes([number]) * 32 for number in (1, 2, 3))
# Weights, multiply-adds per attended position, and window.
LAYERS = [(100_925_440, 8_192, None), (100_925_440, 8_192, 1_024), (57_000_001, 0, None)]


def signed(context, body):
    return body + SIGNER.sign(blake(context + body, "bored signature"))


def work(first, end, extra):
    total = 0
    for weights, attention, window in LAYERS:
        total += (end - first + extra) * weights
        total += sum(attention * min(p + 1, window or p + 1) for p in range(first, end))
    return total


TAB = KEY + u64(0) + u64(7) + PAYEE + STAGE + u32(20_819) + u64(0xC0FFEE)
VOUCHER = signed(b"bored voucher" + blake(b"vectors", "bored swarm"), TAB + u64(123_456_789))
CLAIM = b"\x80" + u64(1_000) + varint(3) + varint(300) + varint(70_000) + b"\1"
VECTORS = {
    "claim": signed(b"bored claim" + ENTRY, CLAIM),
    "voucher": b"\x81" + VOUCHER + u64(1_000) + varint(3) + varint(70_000),
    "tabID": blake(TAB, "bored tab"),
    # A replay of 900 tokens, a cached step of 100, a step of 200 and a step of one.
    "milliunits": u64(
        (work(0, 900, 0) + work(900, 1_000, 4) // 10 + work(1_000, 1_200, 4)
         + work(1_200, 1_201, 4)) // 10**6
    ),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(TEXT + "\n")
