"""Writes backlogs.json from the text of Protocol.md: an exchange of "Backlogs" with one worker.
`Tests/TasksTests/BacklogVectorTests.swift` holds it with a worker."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, blob, u32, u64, varint

WORKER = Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
BACKLOG, MODEL = bytes([5]) * 32, bytes([6]) * 32


def listed(items: list[bytes]) -> bytes:
    return varint(len(items)) + b"".join(items)


def tokens(*ids: int) -> bytes:
    return listed([varint(token) for token in ids])


def tickets(*numbers: int) -> bytes:
    return listed([u64(number) for number in numbers])


def parameters(*prompt: int) -> bytes:
    """An 8-bit KV cache for 40 positions, at most 9 tokens, a stop string and a stop token."""
    settings = blob(b"sampling") + blob(listed([blob(b"END")])) + tokens(2)
    return b"\4" + varint(40) + varint(9) + settings + tokens(*prompt)


def fill(number: int, flags: int, checksum: int, closed: bytes, offers: list[bytes]) -> bytes:
    head = b"\xad" + BACKLOG + MODEL + varint(number) + bytes([flags])
    return head + u64(checksum) + closed + listed(offers)


def status(number: int, refusal: int, counts: tuple[int, int], *rest: bytes) -> bytes:
    """Takes the capacity and the running tasks, and then the inventory, results and progress."""
    head = b"\xae" + BACKLOG + varint(number) + bytes([refusal])
    return head + varint(counts[0]) + varint(counts[1]) + b"".join(rest)


FIRST, SECOND = parameters(1, 300, 70_000), parameters(1, 4)
RESULT = u32(0) + u64(0) + blob(b"") + blob(tokens(500, 7, 2))
REFERENCE = blake(RESULT, "bored blob") + varint(len(RESULT))
TASK = blake(b"\7" + MODEL + blob(SECOND) + varint(0), "bored task")
RECEIPT = REFERENCE + WORKER.sign(blake(b"bored task done" + TASK + REFERENCE, "bored signature"))
OFFERS = [
    u64(1) + b"\0" + blob(FIRST) + tokens(),
    u64(2) + b"\1" + blob(SECOND) + tokens(500),
    u64(4) + b"\0" + blob(b"malformed") + tokens(),
]
NONE = varint(0)
VECTORS = {
    "parameters": FIRST,
    "first": fill(1, 1, 0, tickets(), []),
    "empty": status(1, 0, (16, 0), b"\0", NONE, NONE),
    "fill": fill(2, 1, 1 ^ 2 ^ 4, tickets(), OFFERS),
    "gaveUp": status(2, 0, (16, 0), b"\0", listed([u64(4) + tokens()]), NONE),
    # The urgent task has started first, and ends an hour later.
    "finished": status(
        0, 0, (17, 1), b"\0", listed([u64(2) + tokens(500, 7, 2) + varint(1) + RECEIPT]), NONE
    ),
    "wrongChecksum": fill(3, 1, 0, tickets(2, 4), []),
    "inventory": status(
        3, 0, (17, 1), b"\1" + tickets(1), NONE, listed([u64(1) + varint(0) + tokens(8, 9)])
    ),
    "busy": status(0, 4, (16, 0), b"\0", NONE, listed([u64(1) + varint(2) + tokens(10)])),
    "last": fill(4, 3, 0, tickets(), []),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(TEXT + "\n")
