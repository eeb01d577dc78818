"""Writes invitations.json from the text of "Invite codes" in Protocol.md. The fleet's seed is the
byte 1, 32 times, the member's 2, and a delegate's 4."""

import base64
import json
from ipaddress import ip_address
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u64

FLEET_SEED, MEMBER_SEED, DELEGATE_SEED = (bytes([number]) * 32 for number in (1, 2, 4))
UNTIL = u64(4_102_444_800)  # 2100-01-01


def public(seed: bytes) -> bytes:
    return Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw()


def signed_by_fleet(context: bytes, body: bytes) -> bytes:
    key = Ed25519PrivateKey.from_private_bytes(FLEET_SEED)
    return body + key.sign(blake(context + body, "bored signature"))


def delegation(role: int, region: bytes) -> bytes:
    body = public(DELEGATE_SEED) + bytes([role]) + region.ljust(8, b"\0") + UNTIL
    return signed_by_fleet(b"bored delegate", body)


def address(host: str, port: int) -> tuple[int, bytes]:
    return 2, ip_address(host).packed + port.to_bytes(2, "big")


def code(*fields: tuple[int, bytes], version: int = 1, checksum: bytes = b"") -> str:
    body = bytes([version]) + blob(b"".join(bytes([tag]) + blob(value) for tag, value in fields))
    whole = body + (checksum or blake(body, "bored token")[:4])
    return "bored" + base64.b32encode(whole).decode().rstrip("=").lower()


MEMBER = blake(blake(public(MEMBER_SEED) + u64(0), "bored work"), "bored node id")
CERTIFICATE = 4, signed_by_fleet(b"bored member", MEMBER + b"eu".ljust(8, b"\0") + UNTIL)
FLEET, NAME = (3, public(FLEET_SEED)), (7, "Zoë".encode())
FOUR, SIX = address("192.168.1.20", 7777), address("2001:db8::42", 443)
VECTORS = {
    "guest": code(FOUR),
    "circle": code((6, bytes(range(16))), (1, b"home"), FOUR, SIX),
    "fleetInvite": code(FLEET, CERTIFICATE, (5, MEMBER_SEED), NAME, FOUR),
    "admission": code(FLEET, CERTIFICATE, NAME, FOUR),
    "enrollment": code(FLEET, (5, DELEGATE_SEED), (8, delegation(2, b"eu")), FOUR),
    "home": code(FLEET, (5, DELEGATE_SEED), (8, delegation(2, b"eu")), (9, b""), FOUR),
    "administrator": code(FLEET, (5, DELEGATE_SEED), (7, b"vans"), (8, delegation(1, b""))),
    # These mean the same as "guest".
    "unknownTag": code((200, b"later"), FOUR),
    "repeatedTag": code((1, b"home"), FOUR, (1, b"public")),
    "ignoredName": code((7, b"\x1b[2J"), FOUR),
    "invalidVersion": code(FOUR, version=2),
    "invalidChecksum": code(FOUR, checksum=bytes(4)),
    "invalidSwarm": code((1, b"")),
    "invalidAddress": code((2, bytes(7))),
    "invalidCircleSecret": code((6, bytes(15))),
    "invalidRole": code(FLEET, (5, DELEGATE_SEED), (8, delegation(3, b""))),
}
Path(__file__).with_suffix(".json").write_text(json.dumps(VECTORS, indent=1) + "\n")
