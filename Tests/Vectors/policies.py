"""Writes policies.json and policies-2.json from the text of "Policies" in Protocol.md, with the
package `cryptography`. The fleet's seed is the byte 1, 32 times."""

import json
from datetime import date
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u16, u32, u64, varint

FLEET = Ed25519PrivateKey.from_private_bytes(bytes([1]) * 32)
GATEWAY, MODEL = (bytes([number]) * 32 for number in (2, 3))


def day(text: str) -> bytes:
    return bytes(u32((date.fromisoformat(text) - date(1970, 1, 1)).days))


RATES = varint(1) + day("2027-01-01") + varint(20_000) + varint(14_000)
GATEWAYS = varint(1) + GATEWAY + day("2027-01-01") + day("9999-12-31")
TERMS = blob(b"EUR") + b"\1" + RATES + GATEWAYS
MODELS, HOURS = varint(1) + MODEL + b"\3", varint(1) + u16(22 * 60) + u16(7 * 60)
CURRENT = MODELS + HOURS + varint(8 << 30) + varint(4) + varint(0)
ROLLOUT = bytes([25]) + blob(CURRENT) + blob(varint(0) * 5)
BODY = u64(7) + b"\1" + TERMS + blob(ROLLOUT)
POLICY = BODY + FLEET.sign(blake(b"bored policy" + BODY, "bored signature"))
WORK = b"".join(varint(count) for count in (1_500, 300, 12, 1))
LAYERS = varint(1) + MODEL + blob(b"tiny") + u16(2) + u16(5)

BODIES = {
    "policyVersion": u64(7) + blake(POLICY, "bored policy"),
    "askPolicy": b"",
    "policy": POLICY,
    "askStatus": b"",
    "status": blob("Zoë's van".encode()) + b"\2" + varint(7) + b"\1\6" + WORK + LAYERS,
}
VECTORS = {
    name: (bytes([0x90 + index]) + body).hex() for index, (name, body) in enumerate(BODIES.items())
}
Path(__file__).with_suffix(".json").write_text(json.dumps(VECTORS, indent=1) + "\n")

THEFTS = varint(1) + bytes([4]) * 32 + day("2027-01-05")
NAMES = varint(1) + GATEWAY + blob("Zoë's gateway".encode())
TINY = blob(b"tiny") + varint(200_000) + varint(50_000) + varint(600_000)
PRICES = varint(1) + day("2027-01-02") + varint(2) + TINY + blob(b"*") + bytes([3, 2, 1])
CORRECTIONS = varint(1) + day("2027-01-09") + day("2027-01-01") + varint(2_000) + varint(1_400)
NO_RULES = bytes([100]) + blob(varint(0) * 5) * 2
DETAILED = u64(8) + b"\1" + TERMS + blob(NO_RULES + THEFTS + NAMES + PRICES + CORRECTIONS)
SIGNATURE = FLEET.sign(blake(b"bored policy" + DETAILED, "bored signature"))
LATER = {
    "policy": (b"\x92" + DETAILED + SIGNATURE).hex(),
    "status": (b"\x94" + BODIES["status"] + varint(1) + bytes([4]) * 32).hex(),
    "statusWithRevocations": (b"\x94" + BODIES["status"] + varint(0) + varint(1_800_000_000)).hex(),
}
Path(__file__).with_name("policies-2.json").write_text(json.dumps(LATER, indent=1) + "\n")
