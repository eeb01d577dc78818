"""Writes curated.json from the text of "Curated swarms" in Protocol.md, with the package
`cryptography`. The curator's seed is the byte 1, 32 times, and those of the keys that replace it are
the bytes 2 and 3. The manifest is that of wire.json."""

import base64
import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fields import blake, blob, u64, varint

CURATOR = Ed25519PrivateKey.from_private_bytes(bytes([1]) * 32)
KEY = CURATOR.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
WIRE = json.loads(Path(__file__).with_name("wire.json").read_text())
MODEL = bytes.fromhex(WIRE["signedManifest"]) + blob(b"owner/repository@0123abc")
HOSTS = b"swarm.example.org:7778", b"xn--bcher-kva.example:443"
NO_HOSTS = b"localhost:1", b"a.org", b"a.org:0", b"a..org:1", b"127.1:1", b"A.org:1", b"\x1b.org:1"
CATALOG = bytes([0, 2, 1]) + varint(1) + MODEL


def sign(key: Ed25519PrivateKey, message: bytes) -> bytes:
    return key.sign(blake(message, "bored signature"))


def policy(sequence: int, catalog: bytes) -> bytes:
    body: bytes = u64(sequence) + b"\x00" + blob(catalog)
    return body + sign(CURATOR, b"bored policy" + body)


def with_replaced_keys(later: bytes) -> bytes:
    catalog, last = CATALOG + varint(2), CURATOR
    for seed in 2, 3:
        new = Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32)
        public = new.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
        catalog, last = catalog + public + sign(last, b"bored curator" + public), new
    return policy(8, catalog + sign(last, b"bored catalog" + u64(8) + catalog + later) + later)


def code(fields, *hosts):
    names = b"".join(b"\x0c" + blob(host) for host in hosts)
    data = b"\x01" + blob(b"\x03" + blob(KEY) + fields + b"\x0b" + blob(b"") + names)
    return b"bored" + base64.b32encode(data + blake(data, "bored token")[:4]).rstrip(b"=").lower()


VECTORS = {
    "swarm": b"curated:" + KEY.hex().encode(),
    "inviteCode": code(b""),
    "inviteCodeWithCircleSecret": code(b"\x06" + blob(bytes(16))),
    "inviteCodeWithHosts": code(b"", *HOSTS),
    "inviteCodeWithIgnoredHosts": code(b"", *NO_HOSTS, *HOSTS, b"third.example.org:7778"),
    "policy": policy(7, CATALOG),
    "policyWithReplacedKeys": with_replaced_keys(b""),
    "policyWithLaterBytes": with_replaced_keys(b"later"),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
