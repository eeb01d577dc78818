"""Writes customers.json: offers that name a customer, built from Protocol.md's text and the plain
offer in pipelines.json. `Tests/EndToEndTests/CacheSeparationTests.swift` passes them to a stage."""

import json
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from fields import blake, u64

FOLDER = Path(__file__).parent
ENTRY = Ed25519PrivateKey.from_private_bytes(bytes([1]) * 32)
PLAIN = json.loads((FOLDER / "pipelines.json").read_text())


def offer(customer: int) -> str:
    """The plain offer with bit 4 of its options set, and the customer before the signature."""
    body = bytes.fromhex(PLAIN["openStage"])[:-64]
    body = body[:-1] + bytes([body[-1] | 16]) + u64(customer)
    return (body + ENTRY.sign(blake(body, "bored signature"))).hex()


def with_terms(terms: int) -> str:
    """The plain offer with bit 7 of its options set, and terms of one byte."""
    body = bytes.fromhex(PLAIN["openStage"])[:-64]
    body = body[:-1] + bytes([body[-1] | 128, terms])
    return (body + ENTRY.sign(blake(body, "bored signature"))).hex()


VECTORS = {"openCustomerStage": offer(0x0102030405060708), "invalidCustomerZero": offer(0)}
VECTORS |= {"openBackgroundStage": with_terms(2 * 8 + 1), "invalidTermsZero": with_terms(0)}
(FOLDER / "customers.json").write_text(json.dumps(VECTORS, indent=1) + "\n")
