"""Writes blocks.json from the text of Protocol.md: "Cache tags" and "Cache blocks"."""

import json
from pathlib import Path

from fields import blake, blob, u32, u64, varint

MODEL = CLIENT_KEY = bytes([7]) * 32
REQUEST = bytes([1]) * 32 + u64(5)


def digest(data):
    return blake(data, "bored prefix")


def tags(tokens):
    link, out = CLIENT_KEY, b""
    for token in tokens:
        link = digest(link + u64(token))
        out += link[:8][::-1]
    return out


TAGS = tags(3 + index * index % 211 for index in range(128))
# The keys and values of layer 2 in the first block.
KEY = digest(digest(digest(MODEL + bytes(3)) + TAGS) + u64(2 * 2))
NAME = digest(KEY)

VECTORS = {
    "tags": TAGS,
    "key": KEY,
    "name": NAME,
    "tagRows": b"\x5c" + REQUEST + varint(2) + varint(0) + varint(2) + TAGS[:24],
    "prefixRestored": b"\x5d" + REQUEST + varint(2) + varint(300),
    "askBlocks": b"\xc0" + u32(9) + varint(2) + NAME + KEY,
    "blocksHeld": b"\xc1" + u32(9) + varint(2) + b"\1",
    "askBlock": b"\xc2" + u32(9) + NAME + varint(1 << 20),
    "blockPart": b"\xc3" + u32(9) + NAME + blob(b"abc"),
    "eraseBlocks": b"\xc4" + u32(0),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(TEXT + "\n")
