"""Writes orders.json from the text of Protocol.md: an exchange of "Whole requests", with the last
stage of pipelines.json. `Tests/PipelinesTests/OrderTests.swift` holds it with a stage."""

import json
import struct
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u64, varint

FOLDER = Path(__file__).parent
PLAIN = json.loads((FOLDER / "pipelines.json").read_text())
STAGE = Ed25519PrivateKey.from_private_bytes(bytes([2]) * 32)
REQUEST = bytes.fromhex(PLAIN["closeLastStage"])[1:41]


def varints(*numbers: int) -> bytes:
    return b"".join(varint(number) for number in numbers)


def tokens(ids: list[int]) -> bytes:
    return varints(len(ids), *ids)


# Seed, top-k, temperature, top-p, min-p, three penalties, and one bias.
SAMPLING = u64(7) + varint(200) + struct.pack("<6f", 0.5, 0.75, 0.125, 1.25, 0.25, -1)
SAMPLING += varints(1, 300) + struct.pack("<f", -100)
# The same with a penalty window, a minimum token count, and XTC.
EXTRAS = SAMPLING + varints(64, 300) + struct.pack("<2f", 0.5, 0.125)
PATTERN = varint(0) + b"\1\x0a" + blob(rb"[a-z]+\d")


# Two stop strings, and a grammar of revision 1 with a part of every kind.
TAGS = b"".join(blob(text) for text in (b"<p=", b">", b"\n", b"", b"</p>", b"\n</p>"))
SCHEMA = b'{"type":"object","properties":{"n":{"maximum":1.5}}}'
PARTS = [
    b"\5" + blob(b"<call>"),
    b"\x08" + varint(2) + b"\1" + b"\2",
    b"\x09" + varints(1, 4) + b"\0" + blob("é".encode()),
    b"\x09" + varints(0, 0) + b"\3" + blob(SCHEMA),
    b"\4" + blob(SCHEMA) + TAGS + varint(1) + blob(b"</f>") + b"\1",
    b"\6" + blob(b""),
]
CONSTRAINTS = varint(2) + blob(b"\n\n") + blob(b"END") + b"\1\7" + varint(6) + b"".join(PARTS)


def order(number: int, token_limit: int, constraints: bytes = b"") -> bytes:
    """33 tokens of a prompt and one of its response, to be reported in twos."""
    head = b"\xe0" + REQUEST + varints(1, number, 0, 0, 33, token_limit, 2) + b"\1"
    settings = blob(SAMPLING) + blob(constraints) + tokens([2, 1000])
    return head + settings + tokens(list(range(120, 154)))


def report(number: int, position: int, is_last: bool, figures: list[int], *ids: list[int]) -> bytes:
    """Takes the tokens that were reported before, and the new ones."""
    head = b"\xe1" + REQUEST + varints(1, number, position) + bytes([is_last])
    logit_sum = struct.pack("<I", 0xCAFE_F00D if ids[1] else 0)
    return head + varints(*figures) + logit_sum + varint(len(ids[0])) + tokens(ids[1])


def receipt(ids: list[int]) -> bytes:
    """The given tokens are steps of 32 and 2 rows, and two generated ones have been run."""
    chain = bytes(32)
    for token in ids:
        chain = blake(chain + u64(token), "bored token")
    body = b"\x47" + REQUEST + bytes.fromhex(PLAIN["modelDigest"]) + varints(1, 3, 1, 4, 36, 900)
    return body + chain + STAGE.sign(blake(body + chain, "bored signature"))


VECTORS = {
    "sampling": SAMPLING,
    "samplingWithExtras": EXTRAS,
    "constraints": CONSTRAINTS,
    "pattern": PATTERN,
    # The stage has room for 40 positions.
    "generateTooMuch": order(1, 8, CONSTRAINTS),
    "declined": report(1, 0, True, [0, 0, 0, 0, 0], [], []),
    "generate": order(2, 7),
    "generated": report(2, 35, False, [32, 600, 3, 1, 250], [], [7, 300]),
    "halt": b"\xe2" + REQUEST + varint(1),
    "halted": report(2, 36, True, [32, 900, 3, 1, 250], [7, 300], [9]),
    "repeated": report(2, 36, True, [32, 900, 3, 1, 250], [], [7, 300, 9]),
    "receipt": receipt([7, 300, 9]),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
(FOLDER / "orders.json").write_text(text + "\n")
