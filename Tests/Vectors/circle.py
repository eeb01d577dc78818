"""Writes circle.json from the text of Protocol.md: one message of each kind in "Circles"."""

import hashlib
import json
import struct
from pathlib import Path

from fields import blob, varint

SECRET = bytes(range(16))
SENDER, RECIPIENT, MODEL = (bytes([number]) * 32 for number in (1, 2, 3))
PROOF = hashlib.blake2b(b"bored circle" + SENDER + RECIPIENT, digest_size=16, key=SECRET).digest()
USER_ACTIVE, FOREIGN_LOAD = 1, 4
SERVES_DURING = struct.pack("<H", 1 << USER_ACTIVE | 1 << FOREIGN_LOAD)

# A reranker of eight layers, of which the last is stored with the embedding.
COPY = MODEL + blob(b"tiny") + blob(b"a/b") + varint(8) + b"\1\1" + b"\2" + bytes([0b1010])
COPY += b"".join(map(varint, (1_800_000_000_123, 512, 900, 800, 200, 300, 100, 40)))
# A draft head of four layers, none of which is stored.
HEAD = SENDER + blob(b"head") + blob(b"") + varint(4) + b"\0" + b"\3" + b"\0"
HEAD += b"".join(map(varint, (1, 0, 0, 0, 0, 0, 0, 0)))
TIMES = varint(1_800_000_000) + varint(1_800_000_060)
INVENTORY = SENDER + blob(b"desk") + TIMES + varint(1 << 40) + b"\1" + varint(2) + COPY + HEAD

# An update of the model SENDER, without a hash of its weight files.
RECORD = MODEL + blob(b"tiny") + varint(1_800_000_000_123) + SENDER + RECIPIENT + bytes(32)
RECORD += blob(b"a/B:Q8_0") + blob(b"c0ffee") + blob(b'{"top_k":5}') + b"\1"

BODIES = {
    "circleHello": b"",
    "circleMembers": varint(1) + SENDER + blob("Zoë's laptop".encode()) + SERVES_DURING + b"\1",
    "serveModel": MODEL,
    "modelPins": b"\1" + varint(1) + MODEL + varint(300) + b"\1",
    "keepPiece": MODEL + varint(1_000_000),
    "pieceKept": MODEL + b"\1",
    "askInventory": b"",
    "inventories": varint(1) + INVENTORY,
    "deleteModel": varint(1) + RECIPIENT + MODEL + varint(1_800_000_000_123),
    "setPause": b"\1",
    "askCapacity": MODEL,
    "capacity": MODEL + b"".join(map(varint, (10**10, 8, 7, 3, 9, 300, 1024, 2, 9, 9))) + b"\4\1",
    "holdLayers": MODEL + varint(2) + varint(200) + b"\2",
    "ownerLayers": varint(1) + MODEL + varint(2) + varint(9) + varint(9) + b"\0" + b"\1",
    "keepModel": MODEL + varint(300),
    "modelRecords": varint(1) + RECORD + varint(0),
}
VECTORS = {
    name: (bytes([0x70 + index]) + PROOF + body).hex()
    for index, (name, body) in enumerate(BODIES.items())
}
# The same inventory, with a MAC address, an IPv4 address and 4,096 MiB.
WAKEABLE = SENDER + blob(b"desk") + TIMES + varint(1 << 40) + b"\x09" + varint(2) + COPY + HEAD
WAKEABLE += bytes.fromhex("00005e005301") + bytes([192, 0, 2, 7]) + varint(4096)
VECTORS["wakeableInventories"] = (b"\x77" + PROOF + varint(1) + WAKEABLE).hex()
VECTORS["loadedRanges"] = (b"\xd0" + PROOF + varint(1) + MODEL + b"\2\x09" + b"\5").hex()
Path(__file__).with_suffix(".json").write_text(json.dumps(VECTORS, indent=1) + "\n")
