#!/usr/bin/env python3
"""Decodes and verifies the vectors of "Whole requests", by Protocol.md alone. Exits with 1 if one
does not fit."""

import struct

from boredwire import Reader, WireError, check, digest
from conformance import checklist, public_key, repeated, signature, since

POSITIONS = 1 << 20
CONSTRAINT_BYTES = 128 << 10


def number(reader: Reader) -> float:
    return float(struct.unpack("<f", reader.take(4))[0])


def tokens(reader: Reader, limit: int) -> list[int]:
    return reader.list(limit, lambda item: item.varint(POSITIONS - 1))


def sampling(reader: Reader) -> object:
    seed, top_k = reader.u64(), reader.varint(1 << 20)
    numbers = [number(reader) for _ in range(6)]
    biases = reader.list(1024, lambda item: (item.varint(), number(item)))
    if not reader.left():
        return seed, top_k, numbers, biases
    counts = [reader.varint(POSITIONS) for _ in range(2)]
    return seed, top_k, numbers, biases, counts, [number(reader) for _ in range(2)]


def part(reader: Reader, depth: int = 1) -> object:
    check(depth <= 32, "a grammar is nested too deeply")
    match kind := reader.u8():
        case 0:
            return "literal", reader.blob(CONSTRAINT_BYTES)
        case 1 | 2:
            return "value" if kind == 1 else "object"
        case 3:
            return "schema", reader.blob(CONSTRAINT_BYTES)
        case 4:
            schema, tags = reader.blob(CONSTRAINT_BYTES), [reader.blob(128) for _ in range(6)]
            ends = reader.list(8, lambda item: item.blob(128))
            return "tagged", schema, tags, ends, reader.u8()
        case 5 | 6:
            return "up to" if kind == 5 else "without", reader.blob(128)
        case 7 | 8:
            parts = reader.list(CONSTRAINT_BYTES, lambda item: part(item, depth + 1))
            return "sequence" if kind == 7 else "choice", parts
        case 9:
            least, end = reader.varint(POSITIONS), reader.varint(POSITIONS)
            return "repetition", least, end - 1 if end else None, part(reader, depth + 1)
        case 10:
            return "pattern", reader.blob(CONSTRAINT_BYTES)
    raise WireError(f"a grammar's part of kind {kind}")


def constraints(reader: Reader) -> object:
    stops = reader.list(16, lambda item: item.blob(256))
    check(all(stops), "an empty stop string")
    if reader.at == len(reader.data):
        return stops, None
    check(reader.u8() == 1, "another revision")
    return stops, part(reader)


def message(reader: Reader) -> object:
    kind, _, seat = reader.u8(), reader.take(40), reader.varint(1 << 20)
    match kind:
        case 0xE0:
            order, index, position, prompt, limit = (reader.varint(1 << 32) for _ in range(5))
            count, flags, settings = reader.varint(1024), reader.u8(), reader.blob(8192)
            rules = settings, reader.blob(CONSTRAINT_BYTES), tokens(reader, 128)
            ids = tokens(reader, POSITIONS)
            check(min(order, prompt, limit, count) > 0, "a field is 0")
            check(position < len(ids) and prompt <= len(ids), "too few tokens")
            return seat, order, index, position, prompt, limit, count, flags, *rules, ids
        case 0xE1:
            order, position, flags = reader.varint(1 << 32), reader.varint(POSITIONS), reader.u8()
            figures = [reader.varint() for _ in range(5)]
            check(reader.take(4).hex() == ("0df0feca" if position else "00000000"), "the logit sum")
            return seat, order, position, flags, figures, reader.varint(), tokens(reader, POSITIONS)
        case 0xE2:
            return seat
    raise WireError(f"kind {kind}")


def receipt(reader: Reader) -> object:
    start = reader.at
    reader.take(1 + 40 + 32)
    fields = [reader.varint() for _ in range(6)], reader.take(32)
    signature(reader, public_key(repeated(2)), since(reader, start))
    return fields


def main() -> None:
    with checklist("orders.json") as vectors:
        settings = 7, 200, [0.5, 0.75, 0.125, 1.25, 0.25, -1], [(300, -100)]
        vectors.verifies("sampling", sampling, settings)
        vectors.verifies("samplingWithExtras", sampling, (*settings, [64, 300], [0.5, 0.125]))
        vectors.verifies("pattern", constraints, ([], ("pattern", rb"[a-z]+\d")))
        schema = b'{"type":"object","properties":{"n":{"maximum":1.5}}}'
        parts = [
            ("up to", b"<call>"),
            ("choice", ["value", "object"]),
            ("repetition", 1, 3, ("literal", "é".encode())),
            ("repetition", 0, None, ("schema", schema)),
            ("tagged", schema, [b"<p=", b">", b"\n", b"", b"</p>", b"\n</p>"], [b"</f>"], 1),
            ("without", b""),
        ]
        vectors.verifies("constraints", constraints, ([b"\n\n", b"END"], ("sequence", parts)))
        head, tail = (2, 1, vectors["sampling"]), ([2, 1000], list(range(120, 154)))
        expected = {
            "generateTooMuch": (1, 1, 0, 0, 33, 8, *head, vectors["constraints"], *tail),
            "declined": (1, 1, 0, 1, [0, 0, 0, 0, 0], 0, []),
            "generate": (1, 2, 0, 0, 33, 7, *head, b"", *tail),
            "generated": (1, 2, 35, 0, [32, 600, 3, 1, 250], 0, [7, 300]),
            "halt": 1,
            "halted": (1, 2, 36, 1, [32, 900, 3, 1, 250], 2, [9]),
            "repeated": (1, 2, 36, 1, [32, 900, 3, 1, 250], 0, [7, 300, 9]),
        }
        for name, fields in expected.items():
            vectors.decodes(name, message, fields)
        chain = bytes(32)
        for token in (7, 300, 9):
            chain = digest("bored token", chain + token.to_bytes(8, "little"))
        vectors.verifies("receipt", receipt, ([1, 3, 1, 4, 36, 900], chain))


if __name__ == "__main__":
    main()
