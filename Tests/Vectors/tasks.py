"""Writes tasks.json from the text of Protocol.md: the messages of one task, in order."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fields import blake, blob, u32, u64, varint

SIGNER = Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
KEY = SIGNER.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
CLIENT = bytes([1]) * 32
TICKET = u64(7)


def sign(message):
    return SIGNER.sign(blake(message, "bored signature"))


def reference(data):
    return blake(data, "bored blob") + varint(len(data))


INPUT = bytes(range(200))
PROGRAM = b"\3" + blake(INPUT, "bored blob")
DESCRIPTION = PROGRAM + blob(b"parameters") + varint(1) + reference(INPUT)
TASK_ID = blake(DESCRIPTION, "bored task")
RESULT = u32(2) + u64(1_000_000) + blob(b"log") + blob(b"output")
RECEIPT = reference(RESULT) + sign(b"bored task done" + TASK_ID + reference(RESULT))
# A node record without a region, addresses or extension.
BODY = bytes([1, 32, 1]) + u64(1) + KEY + bytes([2]) * 32 + u64(0) + blob(b"") + varint(0) + blob(b"")
WHERE = TICKET + blake(INPUT, "bored blob")
REFERRAL = blob(BODY + sign(BODY)) + varint(1) + blake(INPUT, "bored blob")
VECTORS = {
    "taskID": TASK_ID,
    "result": RESULT,
    "askWorker": b"\xa0" + PROGRAM,
    "askWorkerSigned": b"\xa0" + PROGRAM + KEY + sign(b"bored program" + CLIENT + PROGRAM),
    "workerStatus": b"\xa1" + PROGRAM + b"\0" + varint(4),
    "workerRefuses": b"\xa1" + PROGRAM + b"\3" + varint(0),
    "offerTask": b"\xa2" + TICKET + DESCRIPTION,
    "askTask": b"\xa3" + TICKET,
    "held": b"\xa4" + TICKET + b"\0",
    "busy": b"\xa4" + TICKET + b"\4",
    "gaveUp": b"\xa4" + TICKET + b"\xff" + blob(b"out of time"),
    "taskDone": b"\xa5" + TICKET + RECEIPT,
    "closeTask": b"\xa6" + TICKET,
    "askBlob": b"\xa7" + TICKET + blake(INPUT, "bored blob") + varint(0),
    "blobPart": b"\xa8" + TICKET + blake(INPUT, "bored blob") + varint(0) + blob(INPUT),
    "sourceRecord": BODY + sign(BODY),
    "sharesBlobs": b"\xa9",
    "blobSource": b"\xaa" + WHERE + varint(8),
    "blobSourceReferral": b"\xaa" + WHERE + varint(16) + REFERRAL,
    "shareBlob": b"\xab" + WHERE + CLIENT,
    "blobProgress": b"\xac" + WHERE + varint(1),
}
TEXT = json.dumps({name: value.hex() for name, value in VECTORS.items()}, indent=1)
Path(__file__).with_suffix(".json").write_text(TEXT + "\n")
