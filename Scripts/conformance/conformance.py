"""What the conformance scripts share: the rest of Protocol.md's "Conventions", and a checklist that
compares each vector of a file with what it should decode to."""

import json
import sys
import unicodedata
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import date, timedelta
from pathlib import Path

from boredwire import Reader, WireError, check, digest, is_signed
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

VECTORS = Path(__file__).resolve().parents[2] / "Tests" / "Vectors"
BIDI_CONTROLS = {0x61C, 0x200E, 0x200F, *range(0x202A, 0x202F), *range(0x2066, 0x206A)}

Decoder = Callable[[Reader], object]


def repeated(byte: int) -> bytes:
    """The vectors' IDs, digests and seeds are one byte, 32 times."""
    return bytes([byte]) * 32


def public_key(seed: bytes) -> bytes:
    return Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw()


def node_id(key: bytes, nonce: bytes = bytes(8)) -> bytes:
    return digest("bored node id", digest("bored work", key + nonce))


def plain(reader: Reader, limit: int) -> str:
    text = reader.string(limit)
    check(is_plain(text), "a control character")
    return text


def is_plain(text: str) -> bool:
    return all(unicodedata.category(c) != "Cc" and ord(c) not in BIDI_CONTROLS for c in text)


def day(reader: Reader) -> str:
    count = reader.u32()
    check(count <= 2_932_896, "a day after the year 9999")
    return (date(1970, 1, 1) + timedelta(count)).isoformat()


def since(reader: Reader, start: int) -> bytes:
    """The bytes that have been read from an offset on."""
    return reader.data[start : reader.at]


def signature(reader: Reader, key: bytes, message: bytes) -> None:
    check(is_signed(key, message, reader.take(64)), "an invalid signature")


class Checklist:
    """The vectors of one file. A check that fails ends the program."""

    def __init__(self, file: str, vectors: dict[str, bytes]) -> None:
        self.file, self.vectors, self.unused = file, vectors, set(vectors)

    def __getitem__(self, name: str) -> bytes:
        self.unused.discard(name)
        return self.vectors[name]

    def require(self, name: str, condition: bool, problem: str) -> None:
        if not condition:
            sys.exit(f"{self.file}, {name}: {problem}")

    def decodes(self, name: str, decode: Decoder, expected: object) -> None:
        result = attempt(decode, self[name])
        self.require(name, result == expected, f"expected {expected!r}, but got {result!r}")

    def verifies(self, name: str, decode: Decoder, expected: object) -> None:
        """Like `decodes`, for signed vectors: no changed byte may go unnoticed."""
        self.decodes(name, decode, expected)
        for index, byte in enumerate(self[name]):
            changed = self[name][:index] + bytes([byte ^ 1]) + self[name][index + 1 :]
            self.require(name, attempt(decode, changed) != expected, f"byte {index} is ignored")

    def rejects(self, name: str, decode: Decoder) -> None:
        self.require(name, isinstance(attempt(decode, self[name]), WireError), "it was accepted")


def attempt(decode: Decoder, data: bytes) -> object:
    """What all of the bytes decode to, or the error."""
    reader = Reader(data)
    try:
        result = decode(reader)
        reader.end()
    except WireError as error:
        return error
    return result


@contextmanager
def checklist(file: str, parse: Callable[[str], bytes] = bytes.fromhex) -> Iterator[Checklist]:
    """Fails if any vector of the file goes unchecked. Those in groups are named GROUP.NAME."""
    vectors: dict[str, bytes] = {}
    for name, value in json.loads((VECTORS / file).read_text()).items():
        if isinstance(value, dict):
            vectors.update({f"{name}.{inner}": parse(text) for inner, text in value.items()})
        else:
            vectors[name] = parse(value)
    result = Checklist(file, vectors)
    yield result
    result.require(", ".join(sorted(result.unused)), not result.unused, "not checked")
    print(f"{file}: {len(vectors)} fit")
