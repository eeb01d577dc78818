"""Writes rendezvous.json from the text of "Rendezvous" in Protocol.md."""

import base64
import json
from pathlib import Path

from fields import blake, blob, u64

SECRET, SECONDS = bytes(range(200, 232)), 1_800_030_000
DAY = (SECONDS + int.from_bytes(SECRET[:2], "big")) // 86_400
NO_RULES = bytes(5)
CODE = b"\x01" + blob(b"\x0a" + blob(SECRET + u64(7)))
CODE += blake(CODE, "bored token")[:4]
VECTORS = {
    "secret": SECRET,
    "seconds": u64(SECONDS),
    "infoHash": blake(SECRET + u64(DAY), "bored rendezvous")[:20],
    "rollout": bytes([100]) + blob(NO_RULES + blob(SECRET)) + blob(NO_RULES),
    "inviteCode": b"bored" + base64.b32encode(CODE).rstrip(b"=").lower(),
}
text = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(text + "\n")
