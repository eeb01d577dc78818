"""Writes groups.json from the text of Protocol.md: the messages and datagrams of "Tensor
parallelism", and a stage's claim for its helpers."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from fields import u16, u32, u64, varint

KEY = bytes(range(32))
HELPER, PAYEE, MODEL = (bytes([number]) * 32 for number in (1, 2, 3))
LINK = u32(7)
WEIGHTS = MODEL + varint(1) + varint(9)


def datagram(is_result: bool, exchange: int, index: int, body: bytes) -> bytes:
    nonce = u64(is_result << 63 | exchange << 20 | index)
    sealed: bytes = ChaCha20Poly1305(KEY).encrypt(bytes(4) + nonce, body, LINK + nonce)
    return LINK + nonce + sealed


# The second half of a Float16 matrix of 128 by 320, for one input row.
MATMUL = u16(3) + b"\1\1" + u32(640 // 64) + u32(128) + u32(320) + u32(0)
REST = u16(2048) + u16(4096) + b"\0" + u32(0) + u16(1) + MATMUL
REST += bytes(index % 251 for index in range(1280))
REQUEST = u32(4 + len(REST)) + REST
STATUS = u16(170) + varint(1) + HELPER + PAYEE + b"\1" + varint(450)

VECTORS = {
    "key": KEY,
    "askHelp": b"\xb0" + WEIGHTS + LINK + u16(5000),
    "helpGranted": b"\xb1" + WEIGHTS + LINK + u16(6000) + KEY + varint(1024),
    "helpDeclined": b"\xb2\6",
    "opening": datagram(True, 0, 0, b""),
    "request0": datagram(False, 1, 0, REQUEST[:1172]),
    "request1": datagram(False, 1, 1, REQUEST[1172:]),
    "result": datagram(True, 1, 2, b"\2" * 128 + b"\3" * 128),
    "groupClaim": b"\x82" + u64(5) + varint(2) + STATUS + varint(9000),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(TEXT + "\n")
