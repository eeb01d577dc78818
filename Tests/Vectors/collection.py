"""Writes collection.json and collection-2.json: the messages and files of Protocol.md's
"Collection", built with the package `cryptography`. The fleet's seed is the byte 1, 32 times, and
the gateway's is 2."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u32, u64, varint

FLEET, GATEWAY = (Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32) for seed in (1, 2))
COLLECTOR, MEMBER, STAGE = (bytes([byte]) * 32 for byte in (3, 4, 5))
JANUARY = 20_819  # 2027-01-01
CUSTOMER = 0x8000_0000_0000_0007


def public(key: Ed25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()


def sign(key: Ed25519PrivateKey, message: bytes) -> bytes:
    return key.sign(blake(message, "bored signature"))


swarm = blake(b"fleet:" + public(FLEET).hex().encode(), "bored swarm")
payer = public(GATEWAY) + u64(0)
total = payer + u64(9) + MEMBER + STAGE + u32(JANUARY - 1) + u64(CUSTOMER) + u64(5_000)
voucher = total + sign(GATEWAY, b"bored voucher" + swarm + total)
position = u32(JANUARY - 1) + bytes(32)
name = payer + u64(1_798_761_600) + u64(CUSTOMER) + blob("Zoë".encode())
customer = name + sign(GATEWAY, b"bored customer" + public(FLEET) + name)
records = b"\x02" + blob(customer) + b"\x01" + blob(voucher) + b"\x00" + blob(b"")
statement = b"bored statement\x01" + public(FLEET) + MEMBER + u32(JANUARY) + b"\x01" + blob(b"EUR")
statement += varint(1) + voucher + varint(2_000) + varint(175_000)
vectors = {
    "askVouchers": b"\x88" + position + sign(FLEET, b"bored collect" + COLLECTOR),
    "vouchers": b"\x89" + position + b"\x01" + varint(1) + voucher,
    "export": b"bored export\x01" + public(FLEET) + records,
    "statement": statement + sign(FLEET, statement),
}
text = json.dumps({name: value.hex() for name, value in vectors.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")

row = u64(11) + u32(JANUARY) + u64(CUSTOMER) + blob(b"tiny") + b"\x01"
row += b"".join(varint(count) for count in (3, 1_200, 800, 150))
page = payer + u64(1_798_848_000) + varint(1) + row
page += sign(GATEWAY, b"bored usage" + public(FLEET) + page)
adjustment = u64(12) + b"\x01" + MEMBER + u64(2**64 - 250_000) + blob(b"paid twice")
adjusted = b"bored statement\x02" + public(FLEET) + MEMBER + u32(JANUARY) + b"\x01" + blob(b"EUR")
adjusted += varint(1) + voucher + varint(2_000) + varint(175_000) + varint(1) + adjustment
policy = bytes.fromhex(
    json.loads(Path(__file__).with_name("policies-2.json").read_text())["policy"]
)[1:]
terms = blob(b"EUR") + bytes(3) + bytes(4)
owner = blob(b"Ann") + bytes(32) + varint(0)
owner += b"".join(u64(0) + u64(amount) for amount in (255_000, 0, 250_000))
month = b"bored month\x02" + public(FLEET) + u32(JANUARY) + terms + u32(JANUARY) + bytes(2)
month += varint(1) + owner
month += varint(1) + u64(13) + b"\x02" + blob(b"Ann") + u64(255_000) + blob(b"bonus") + varint(0)
vectors = {
    "monthRecord": month + sign(FLEET, month),
    "exportWithPolicy": b"bored export\x02" + public(FLEET) + b"\x04" + blob(policy) + bytes(2),
    "export": b"bored export\x02" + public(FLEET) + b"\x03" + blob(page) + b"\x00" + blob(b""),
    "statement": adjusted + sign(FLEET, adjusted),
}
text = json.dumps({name: value.hex() for name, value in vectors.items()}, indent=1)
Path(__file__).with_name("collection-2.json").write_text(text + "\n")
