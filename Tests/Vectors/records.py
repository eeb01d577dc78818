"""Writes records.json from the text of Protocol.md: node records with each combination of the
extension's fields."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from fields import blob, u32, u64, varint
from pipelines import ENTRY, public

REACH = bytes([1, 0])  # open over IPv4, without home relays
UPLINK = bytes([8 * 17 + 1, 6])  # 9 * 2^17 bytes per second, and 0.5 % loss
UNMEASURED = bytes([255, 0])


def software(digits: int, kind: int) -> bytes:
    return bytes([0, 1, 12]) + u32(digits << 4 | kind)


def record(extension: bytes) -> bytes:
    agreement = public(X25519PrivateKey.from_private_bytes(bytes([101]) * 32))
    body = bytes([1, 0, 1]) + u64(5) + ENTRY.key + agreement + u64(0) + blob(b"") + varint(0)
    return ENTRY.signed(body + blob(extension))


VECTORS = {
    "reach": record(REACH),
    "uplink": record(REACH + UPLINK),
    "software": record(REACH + UNMEASURED + software(0x0B98B29, 1)),
    "uplinkAndSoftware": record(REACH + UPLINK + software(0x5B98B29, 2)),
    "unknownCommit": record(REACH + UNMEASURED + software(0, 0)),
    "laterFields": record(REACH + UPLINK + software(0x5B98B29, 9) + b"later"),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
