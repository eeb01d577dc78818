"""Writes parity.json: a message whose middle fragment is lost, its parity frame, and the timed ack
that follows, built from the text of Protocol.md."""

import json
from pathlib import Path

from fields import varint

MESSAGE = bytes((7 * index * index + 3) % 251 for index in range(100))


def fragment(offset: int, length: int) -> bytes:
    fields = b"".join(map(varint, (0, len(MESSAGE), offset, length)))
    return b"\x03\x00" + fields + MESSAGE[offset : offset + length]


def parity(offset: int, length: int, width: int) -> bytes:
    folded = bytearray(width)
    for index in range(length):
        folded[index % width] ^= MESSAGE[offset + index]
    return b"\x0a" + b"".join(map(varint, (0, len(MESSAGE), offset, length, width))) + folded


# Packets 0 and 2 arrive together, 3 and 4 follow after 3 ms. The ranges are 2 to 4, and 0.
TIMED_ACK = b"\x09" + b"".join(map(varint, (3000, 4, 0, 2, 2, 0, 0)))

VECTORS = {
    "message": MESSAGE,
    "firstFragment": fragment(0, 33),
    "lastFragment": fragment(73, 27),
    "parity": parity(5, 95, 40),
    "timedAck": TIMED_ACK,
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
