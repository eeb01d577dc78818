"""Writes members.json from the text of "Member lists" in Protocol.md, with the package
`cryptography`. The seeds are one byte, 32 times: 1 for the fleet, 2 for `desk`, 3 for `laptop`,
4 for a code that `desk` has signed, and 5 for a revoked computer."""

import base64
import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u64, varint

FLEET, DESK, LAPTOP, CODE, LOST = range(1, 6)
NEVER, NOW = 2**42 - 1, 1_800_000_000


def public(seed: int) -> bytes:
    return Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32).public_key().public_bytes_raw()


def sign(seed: int, message: bytes) -> bytes:
    key = Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32)
    return key.sign(blake(message, "bored signature"))


def id_of(seed: int) -> bytes:
    return bytes(blake(blake(public(seed) + u64(0), "bored work"), "bored node id"))


def entry(head: bytes, numbers: list[int], *values: bytes) -> bytes:
    return head + b"".join([*map(varint, numbers), *map(blob, values)])


word = sign(DESK, b"bored sponsor" + public(FLEET) + id_of(LAPTOP) + u64(NOW))
sponsorship = public(DESK) + u64(0) + u64(NOW) + word
members = sorted([
    entry(id_of(DESK) + b"\7", [0, 0, NEVER, NOW, 1], b"desk", id_of(DESK), b"", b""),
    entry(id_of(LAPTOP) + b"\3", [NOW, 0, NEVER, NOW, 2], b"laptop", b"", id_of(CODE), sponsorship),
    entry(id_of(LOST) + b"\0", [0, 5, 9, 0, 0], b"", b"", b"", b""),
])  # fmt: skip
code = entry(id_of(CODE), [NOW + 86_400, NEVER], b"invite-1", id_of(DESK))
until = u64((NOW // 86_400 + 36_500) * 86_400 + 1)
granted = public(CODE) + b"\2" + bytes(8) + until
delegation = granted + sign(DESK, b"bored delegate" + granted)
terms = id_of(LAPTOP) + bytes(8) + until + delegation
proof = public(LAPTOP) + u64(0) + sign(LAPTOP, b"bored bearer" + public(FLEET) + id_of(LAPTOP))
hints = varint(NOW + 86_400) + b"\2" + id_of(DESK)[:10] + id_of(LAPTOP)[:10] + id_of(LOST)[:4]
tagged = {3: public(FLEET), 5: bytes([CODE]) * 32, 8: delegation, 9: b"", 13: hints}
invitation = b"\1" + blob(b"".join(bytes([tag]) + blob(value) for tag, value in tagged.items()))
invitation += blake(invitation, "bored token")[:4]
member_list = b"\x66\3" + b"".join(members) + b"\1" + code + b"\1" + blob(bytes([6]) * 32)


def receipts(of_desk: int) -> bytes:
    """Only `desk` has a receipt, and nothing is confirmed."""
    numbers = [(of_desk if member.startswith(id_of(DESK)) else 0, 0) for member in members]
    return member_list + b"".join(varint(n) for pair in numbers for n in pair) + varint(0)


WEIGHT = 5 + NEVER
vectors = {
    "memberList": member_list,
    "receipts": receipts(WEIGHT),
    "earlyReceipts": receipts(WEIGHT + 1),
    "pass": terms + sign(CODE, b"bored member" + terms) + proof + sponsorship,
    "inviteCode": b"bored" + base64.b32encode(invitation).rstrip(b"=").lower(),
}
text = json.dumps({name: value.hex() for name, value in vectors.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
