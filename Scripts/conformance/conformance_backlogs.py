#!/usr/bin/env python3
"""Decodes and verifies the vectors of "Backlogs", by Protocol.md alone. Exits with 1 if one does not
fit."""

from boredwire import Reader, check, digest
from conformance import checklist, public_key, signature, since
from conformance_orders import CONSTRAINT_BYTES, POSITIONS, constraints, tokens

TASKS = 4096


def tickets(reader: Reader) -> list[int]:
    return reader.list(TASKS, lambda item: item.u64())


def task(reader: Reader) -> object:
    precision, positions, limit = reader.u8(), reader.varint(POSITIONS), reader.varint(POSITIONS)
    sampling, rules = reader.blob(8192), constraints(Reader(reader.blob(CONSTRAINT_BYTES)))
    stops, prompt = tokens(reader, 128), tokens(reader, POSITIONS)
    check(len(prompt) > 0 and 0 < limit <= positions + 1 - len(prompt), "no room for the tokens")
    return precision, positions, limit, sampling, rules, stops, prompt


def offer(reader: Reader) -> tuple[int, int, bytes, list[int]]:
    return reader.u64(), reader.u8(), reader.blob(256 << 10), tokens(reader, POSITIONS)


def fill(reader: Reader) -> tuple[bytes, object, list[tuple[int, int, bytes, list[int]]]]:
    check(reader.u8() == 0xAD, "another kind")
    _, model, number = reader.take(32), reader.take(32), reader.varint()
    check(number > 0, "fills count from 1")
    return model, (number, reader.u8(), reader.u64(), tickets(reader)), reader.list(TASKS, offer)


def result(reader: Reader, tasks: dict[int, bytes]) -> object:
    ticket, start = reader.u64(), reader.at
    response = tokens(reader, POSITIONS)
    if not response:
        return ticket, None
    # Status and work are 0, the log is empty, and so short an output has a length of one byte.
    signed = bytes(13) + bytes([reader.at - start]) + since(reader, start)
    cached, start = reader.varint(POSITIONS), reader.at
    reference = reader.take(32), reader.varint()
    check(reference == (digest("bored blob", signed), len(signed)), "the receipt of other tokens")
    statement = b"bored task done" + tasks[ticket] + since(reader, start)
    signature(reader, public_key(bytes(range(32))), statement)
    return ticket, response, cached


def status(reader: Reader, tasks: dict[int, bytes]) -> object:
    check(reader.u8() == 0xAE, "another kind")
    _, number, refusal = reader.take(32), reader.varint(), reader.u8()
    counts = reader.varint(TASKS), reader.varint(TASKS)
    inventory = tickets(reader) if reader.u8() & 1 else None
    results = reader.list(TASKS, lambda item: result(item, tasks))
    progress = reader.list(TASKS, lambda item: (item.u64(), item.varint(), tokens(item, POSITIONS)))
    return number, refusal, counts, inventory, results, progress


def main() -> None:
    with checklist("backlogs.json") as vectors:
        settings = b"sampling", ([b"END"], None), [2]
        vectors.decodes("parameters", task, (4, 40, 9, *settings, [1, 300, 70_000]))
        model, _, offers = fill(Reader(vectors["fill"]))
        tasks = {
            ticket: digest("bored task", b"\7" + model + bytes([len(body)]) + body + b"\0")
            for ticket, _, body, _ in offers
        }
        for name, head in {
            "first": (1, 1, 0, []), "fill": (2, 1, 7, []), "wrongChecksum": (3, 1, 0, [2, 4]),
            "last": (4, 3, 0, []),
        }.items():  # fmt: skip
            vectors.decodes(name, lambda reader: fill(reader)[1], head)
        expected: dict[str, object] = {
            "empty": (1, 0, (16, 0), None, [], []),
            "gaveUp": (2, 0, (16, 0), None, [(4, None)], []),
            "finished": (0, 0, (17, 1), None, [(2, [500, 7, 2], 1)], []),
            "inventory": (3, 0, (17, 1), [1], [], [(1, 0, [8, 9])]),
            "busy": (0, 4, (16, 0), None, [], [(1, 2, [10])]),
        }
        for name, fields in expected.items():
            vectors.decodes(name, lambda reader: status(reader, tasks), fields)


if __name__ == "__main__":
    main()
