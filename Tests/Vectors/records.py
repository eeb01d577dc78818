"""Writes records.json from the text of Protocol.md: node records with each combination of the
extension's fields."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from fields import blob, u16, u32, u64, varint
from pipelines import ENTRY, public

REACH = bytes([1, 0])  # open over IPv4, without home relays
UPLINK = bytes([8 * 17 + 1, 6])  # 9 * 2^17 bytes per second, and 0.5 % loss
UNMEASURED = bytes([255, 0])
NO_SOFTWARE = bytes(7)
ADDRESS = b"\4" + bytes(10) + b"\xff\xff" + bytes([192, 0, 2, 7]) + u16(4242)
THREE_RELAYS = bytes([2, 3]) + 3 * (ENTRY.id[:8] + ADDRESS)  # behind a cone NAT


def software(digits: int, kind: int) -> bytes:
    return bytes([0, 1, 12]) + u32(digits << 4 | kind)


def capabilities(*bits: int) -> bytes:
    value = sum(1 << bit for bit in bits).to_bytes(max(bits) // 8 + 1, "little")
    return b"\1" + bytes(blob(value))


def record(extension: bytes, region: bytes = b"", address_count: int = 0) -> bytes:
    agreement = public(X25519PrivateKey.from_private_bytes(bytes([101]) * 32))
    body = bytes([1, 0, 1]) + u64(5) + ENTRY.key + agreement + u64(0) + blob(region)
    body += varint(address_count) + address_count * ADDRESS
    return ENTRY.signed(body + blob(extension))


POSITIONAL = REACH + UPLINK + software(0x5B98B29, 2)
LONGEST = THREE_RELAYS + UPLINK + software(0x5B98B29, 2)
VECTORS = {
    "reach": record(REACH),
    "uplink": record(REACH + UPLINK),
    "software": record(REACH + UNMEASURED + software(0x0B98B29, 1)),
    "uplinkAndSoftware": record(REACH + UPLINK + software(0x5B98B29, 2)),
    "unknownCommit": record(REACH + UNMEASURED + software(0, 0)),
    "laterFields": record(REACH + UPLINK + software(0x5B98B29, 9) + b"later"),
    "capabilities": record(POSITIONAL + capabilities(0, 9)),
    "cacheMemory": record(POSITIONAL + capabilities(0, 9) + b"\2" + blob(varint(3 << 20))),
    "onlyCapabilities": record(REACH + UNMEASURED + NO_SOFTWARE + capabilities(0, 9)),
    "unknownTags": record(
        POSITIONAL + b"\0" + blob(b"\1\1\4") + capabilities(0, 9, 70) + b"\xc8" + blob(b"")
    ),
    "repeatedTag": record(POSITIONAL + capabilities(0, 9) + capabilities(3)),
    "truncatedAfterCapabilities": record(POSITIONAL + capabilities(0, 9) + b"\2\5a"),
    "truncatedCapabilities": record(POSITIONAL + capabilities(0, 9)[:-1]),
    "truncatedSoftware": record(REACH + UPLINK + bytes(3) + capabilities(0)),
    "longestCapabilities": record(LONGEST + capabilities(0, 63), b"eu-west1", address_count=3),
    # These two have 320 bytes.
    "fullWithoutCapabilities": record(LONGEST, b"eu", address_count=4),
    "fullWithUnknownTag": record(
        LONGEST + capabilities(0, 63) + b"\xc8" + blob(b"x"), b"eu-west1", address_count=3
    ),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
