#!/usr/bin/env python3
"""Decodes and verifies the vectors of "Tasks", by Protocol.md alone. Exits with 1 if one does not
fit."""

from typing import NamedTuple

from boredwire import Reader, Record, WireError, check, digest
from conformance import checklist, node_id, public_key, repeated, signature, since

PART, BLOB = 256 << 10, 64 << 20
RESULT = BLOB + (8 << 10) + 32


class Context(NamedTuple):
    """What the receiver of a task message knows from its session and its ticket."""

    client: bytes
    worker_key: bytes
    task: bytes


def program(reader: Reader) -> object:
    return reader.u8(), reader.take(32)


def reference(reader: Reader, limit: int) -> object:
    return reader.take(32), reader.varint(limit)


def refusal(number: int) -> int:
    return number if number <= 5 else 1


def result(reader: Reader) -> object:
    return reader.u32(), reader.u64(), reader.blob(8 << 10), reader.blob(BLOB)


def ask_worker(reader: Reader, client: bytes) -> object:
    wanted, encoded = program(reader), since(reader, 1)
    if not reader.left():
        return wanted, None
    publisher = reader.take(32)
    signature(reader, publisher, b"bored program" + client + encoded)
    return wanted, publisher


def description(reader: Reader) -> object:
    return program(reader), reader.blob(PART), reader.list(4, lambda item: reference(item, BLOB))


def receipt(reader: Reader, context: Context) -> object:
    start, found = reader.at, reference(reader, RESULT)
    signature(reader, context.worker_key, b"bored task done" + context.task + since(reader, start))
    return found


def blob_source(reader: Reader) -> object:
    window = reader.varint(16)
    check(window > 0, "an empty window")
    if not reader.left():
        return window, None
    source = Record(reader.blob(320))
    check(source.is_authentic(0), "a forged record")
    return window, (source.id, reader.list(256, lambda item: item.take(32)))


def message(reader: Reader, context: Context) -> object:
    match reader.u8():
        case 0xA0:
            return "askWorker", ask_worker(reader, context.client)
        case 0xA1:
            return "workerStatus", program(reader), refusal(reader.u8()), reader.varint(64)
        case 0xA2:
            return "offerTask", reader.u64(), description(reader)
        case 0xA3:
            return "askTask", reader.u64()
        case 0xA4:
            ticket, code = reader.u64(), reader.u8()
            return "taskStatus", ticket, reader.blob(400) if code == 255 else refusal(code)
        case 0xA5:
            return "taskDone", reader.u64(), receipt(reader, context)
        case 0xA6:
            return "closeTask", reader.u64()
        case 0xA7:
            return "askBlob", reader.u64(), reader.take(32), reader.varint(RESULT)
        case 0xA8:
            place = reader.u64(), reader.take(32), reader.varint(RESULT)
            return "blobPart", *place, reader.blob(PART)
        case 0xA9:
            return "sharesBlobs"
        case 0xAA:
            return "blobSource", reader.u64(), reader.take(32), blob_source(reader)
        case 0xAB:
            return "shareBlob", reader.u64(), reader.take(32), reader.take(32)
        case 0xAC:
            return "blobProgress", reader.u64(), reader.take(32), reader.varint(256)
    raise WireError("an unknown kind")


def main() -> None:
    key, client, data = public_key(bytes(range(32))), repeated(1), bytes(range(200))
    blob = digest("bored blob", data)
    module = 3, blob
    with checklist("tasks.json") as vectors:
        task = digest("bored task", vectors["offerTask"][9:])
        context = Context(client, key, task)
        vectors.decodes("taskID", lambda r: r.take(32), task)
        vectors.decodes("result", result, (2, 1_000_000, b"log", b"output"))
        vectors.decodes("sourceRecord", lambda r: Record(r.take(r.left())).id, node_id(key))
        done = digest("bored blob", vectors["result"]), len(vectors["result"])
        expected = {
            "askWorker": ("askWorker", (module, None)),
            "askWorkerSigned": ("askWorker", (module, key)),
            "workerStatus": ("workerStatus", module, 0, 4),
            "workerRefuses": ("workerStatus", module, 3, 0),
            "offerTask": ("offerTask", 7, (module, b"parameters", [(blob, len(data))])),
            "askTask": ("askTask", 7),
            "held": ("taskStatus", 7, 0),
            "busy": ("taskStatus", 7, 4),
            "gaveUp": ("taskStatus", 7, b"out of time"),
            "taskDone": ("taskDone", 7, done),
            "closeTask": ("closeTask", 7),
            "askBlob": ("askBlob", 7, blob, 0),
            "blobPart": ("blobPart", 7, blob, 0, data),
            "sharesBlobs": "sharesBlobs",
            "blobSource": ("blobSource", 7, blob, (8, None)),
            "blobSourceReferral": ("blobSource", 7, blob, (16, (node_id(key), [blob]))),
            "shareBlob": ("shareBlob", 7, blob, client),
            "blobProgress": ("blobProgress", 7, blob, 1),
        }
        for name, fields in expected.items():
            vectors.verifies(name, lambda r: message(r, context), fields)
        vectors.rejects("askWorkerSigned", lambda r: message(r, context._replace(client=blob)))
        vectors.rejects("taskDone", lambda r: message(r, context._replace(task=blob)))


if __name__ == "__main__":
    main()
