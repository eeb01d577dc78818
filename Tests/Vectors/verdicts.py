"""Writes verdicts.json: the messages of Protocol.md's "Verdicts", and what else a conviction or a
batch price adds to the wire and to files. The fleet's seed is the byte 1, 32 times, and the
gateway's is 2."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u32, u64, varint

FLEET, GATEWAY = (Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32) for seed in (1, 2))
ADMINISTRATOR, MEMBER, LIAR, HONEST, MODEL = (bytes([byte]) * 32 for byte in range(3, 8))
JANUARY = 20_819  # 2027-01-01
PROOF = b"evidence"


def public(key: Ed25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()


def sign(key: Ed25519PrivateKey, message: bytes) -> bytes:
    return key.sign(blake(message, "bored signature"))


proof = blake(PROOF, "bored blob")
report = LIAR + MEMBER + proof + varint(1_798_761_600)
conviction = public(GATEWAY) + u64(0) + report
conviction += sign(GATEWAY, b"bored conviction" + public(FLEET) + conviction)
prices = varint(1) + u32(JANUARY) + varint(2) + blob(b"tiny") + bytes([6, 4, 8])
prices += blob(b"*") + bytes([3, 2, 1])
details = bytes(2) + prices + bytes(1) + bytes([3, 3, 2, 4]) + bytes(1)
rollout = bytes([100]) + blob(bytes(5)) * 2
policy = u64(9) + b"\1" + blob(b"EUR") + bytes(3) + blob(rollout + details)
vectors = {
    "askVerdicts": b"\x8a" + varint(300),
    "askVerdictsWithPermit": b"\x8a\x14" + sign(FLEET, b"bored collect" + ADMINISTRATOR),
    "verdicts": b"\x8b" + varint(1) + report + varint(1) + HONEST + varint(200) + varint(9),
    "askProof": b"\x8c" + LIAR + proof + varint(0),
    "proofPart": b"\x8d" + proof + varint(len(PROOF)) + varint(0) + blob(PROOF),
    "dispute": b"\xaf" + MODEL,
    "policy": b"\x92" + policy + sign(FLEET, b"bored policy" + policy),
    "export": b"bored export\x03" + public(FLEET) + b"\x05" + blob(conviction) + bytes(2),
}
text = json.dumps({name: value.hex() for name, value in vectors.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
