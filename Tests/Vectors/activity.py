"""Writes activity.json from the text of Protocol.md: the reply in "Activity"."""

import json
from pathlib import Path

from fields import varint

MODEL, NEXT = (bytes([number]) * 32 for number in (3, 2))
# An ended stage of layers 0 and 1, and a running one that has replaced the chain's last stage.
ENDED = varint(300) + MODEL + varint(0) + varint(2) + varint(200) + b"\0" + b"\3" + NEXT
RUNNING = varint(301) + MODEL + varint(2) + varint(130) + varint(0) + b"\1" + b"\0"

VECTORS = {"activity": (b"\x5f" + varint(2) + ENDED + RUNNING).hex()}
Path(__file__).with_suffix(".json").write_text(json.dumps(VECTORS, indent=1) + "\n")
