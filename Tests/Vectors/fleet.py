"""Writes fleet.json: a certificate, a pass and a list of revocations, built from Protocol.md's text
with the package `cryptography`. The fleet's seed is the byte 1, 32 times, the member's 2, and an
administrator's 4."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, u64, varint

FLEET, MEMBER = (Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32) for seed in (1, 2))
BEARER = bytes([3]) * 32


def public(key: Ed25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()


def sign(key: Ed25519PrivateKey, message: bytes) -> bytes:
    return key.sign(blake(message, "bored signature"))


member = blake(blake(public(MEMBER) + u64(0), "bored work"), "bored node id")
terms = member + b"eu".ljust(8, b"\0") + u64(1_798_761_600)
certificate = terms + sign(FLEET, b"bored member" + terms)
word = sign(MEMBER, b"bored bearer" + public(FLEET) + BEARER)
revoked = u64(7) + varint(1) + member
ADMIN = Ed25519PrivateKey.from_private_bytes(bytes([4]) * 32)
granted = public(ADMIN) + b"\1" + bytes(8) + u64(1_900_000_000)
delegation = granted + sign(FLEET, b"bored delegate" + granted)
delegated = terms + delegation + sign(ADMIN, b"bored member" + terms + delegation)
vectors = {
    "delegatedCertificate": delegated,
    "certificate": certificate,
    "pass": certificate + public(MEMBER) + u64(0) + word,
    "revocations": b"\x63" + revoked + sign(FLEET, b"bored revoked" + revoked),
}
text = json.dumps({name: value.hex() for name, value in vectors.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
