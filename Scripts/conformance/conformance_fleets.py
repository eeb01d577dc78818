#!/usr/bin/env python3
"""Decodes and verifies the vectors of fleets, circles, policies, accounting and collection, by
Protocol.md alone. Exits with 1 if one does not fit."""

import hashlib
from collections.abc import Callable
from typing import NamedTuple

from boredwire import Reader, WireError, check, digest
from conformance import checklist, day, node_id, plain, public_key, repeated, signature, since

ADMINISTRATOR, ENROLLMENT = 1, 2
FLEET = public_key(repeated(1))


def kind(reader: Reader, expected: int) -> None:
    check(reader.u8() == expected, "another kind of message")


# "Swarms"


class Delegation(NamedTuple):
    key: bytes
    role: int
    region: str
    until: int


def region(reader: Reader) -> str:
    text = reader.take(8).partition(b"\0")[0]
    check(all(32 <= byte < 127 for byte in text), "a region that is not printable")
    return text.decode()


def delegation(reader: Reader, fleet: bytes) -> Delegation:
    start = reader.at
    result = Delegation(reader.take(32), reader.u8(), region(reader), reader.u64())
    check(result.role in (ADMINISTRATOR, ENROLLMENT), "an unknown role")
    signature(reader, fleet, b"bored delegate" + since(reader, start))
    return result


def fleet_signature(
    reader: Reader, fleet: bytes, message: bytes, role: int = ADMINISTRATOR
) -> Delegation | None:
    """Verifies the rest of a structure. `role` suffices besides an administrator's."""
    if reader.left() == 64:
        signature(reader, fleet, message)
        return None
    start = reader.at
    signer = delegation(reader, fleet)
    check(signer.role in (ADMINISTRATOR, role), "a signature beyond the delegate's role")
    signature(reader, signer.key, message + since(reader, start))
    return signer


def certificate(reader: Reader, fleet: bytes = FLEET) -> tuple[bytes, str, int]:
    member, place, until = reader.take(32), region(reader), reader.u64()
    if signer := fleet_signature(reader, fleet, b"bored member" + since(reader, 0), ENROLLMENT):
        check(until <= signer.until, "a certificate that outlasts its delegation")
        check(signer.role == ADMINISTRATOR or place == signer.region, "another region")
    return member, place, until


def fleet_pass(reader: Reader, bearer: bytes) -> object:
    check(reader.left() in (216, 329), "a pass of another size")
    result = certificate(Reader(reader.take(reader.left() - 104)))
    key, nonce = reader.take(32), reader.take(8)
    check(node_id(key, nonce) == result[0], "another member's certificate")
    signature(reader, key, b"bored bearer" + FLEET + bearer)
    return result


def revocations(reader: Reader) -> object:
    kind(reader, 0x63)
    sequence, members = reader.u64(), reader.list(16_384, lambda item: item.take(32))
    signer = fleet_signature(reader, FLEET, b"bored revoked" + since(reader, 1))
    check(not signer or sequence <= signer.until, "a delegate's sequence number is too high")
    return sequence, members


def check_fleet() -> None:
    member = node_id(public_key(repeated(2)))
    terms = member, "eu", 1_798_761_600
    with checklist("fleet.json") as vectors:
        vectors.verifies("certificate", certificate, terms)
        vectors.verifies("delegatedCertificate", certificate, terms)
        vectors.verifies("pass", lambda reader: fleet_pass(reader, repeated(3)), terms)
        vectors.rejects("pass", lambda reader: fleet_pass(reader, repeated(4)))
        vectors.verifies("revocations", revocations, (7, [member]))


# "Circles"


def circle_member(reader: Reader) -> object:
    member, name, mask = reader.take(32), plain(reader, 64), reader.u16()
    return member, name, [bit for bit in range(12) if mask >> bit & 1], reader.u8() & 1 == 1


def pin(reader: Reader) -> object:
    return reader.take(32), reader.varint(2**62 - 1), reader.u8() == 1


def amounts(reader: Reader, count: int) -> list[int]:
    return [reader.varint(2**48 - 1) for _ in range(count)]


def model_copy(reader: Reader) -> object:
    model, names = reader.take(32), (plain(reader, 64), plain(reader, 160))
    layers = reader.varint(1024)
    bits, kind = int.from_bytes(reader.take(layers // 8 + 1), "little"), reader.u8()
    check(layers > 0 and kind <= 3, "no layers, or an unknown kind")
    pieces = [piece for piece in range(layers + 1) if bits >> piece & 1]
    return model, names, layers, pieces, kind, reader.u8() & 15, amounts(reader, 8)


def inventory(reader: Reader) -> object:
    head, flags = (reader.take(32), plain(reader, 64), amounts(reader, 3)), reader.u8()
    copies = reader.list(256, model_copy)
    wake = [(reader.take(6).hex(), list(reader.take(4)), amounts(reader, 1))] if flags & 8 else []
    return *head, flags & 3, copies, *wake


def stage_activity(reader: Reader) -> object:
    number, model, lower, upper = reader.varint(), reader.take(32), reader.varint(), reader.varint(1024)
    tokens, origin, flags = reader.varint(2**20), reader.u8(), reader.u8()
    check(lower < upper and origin <= 2, "no layers, or an unknown origin")
    following = reader.take(32) if flags & 2 else None
    return number, model, range(lower, upper), tokens, origin, bool(flags & 1), following


def circle_message(reader: Reader, secret: bytes, sender: bytes, recipient: bytes) -> object:
    number = reader.u8()
    proof = hashlib.blake2b(b"bored circle" + sender + recipient, digest_size=16, key=secret)
    check(reader.take(16) == proof.digest(), "a wrong proof")
    match number:
        case 0x70:
            return ("circleHello",)
        case 0x71:
            return "circleMembers", reader.list(257, circle_member)
        case 0x72:
            return "serveModel", reader.take(32)
        case 0x73:
            return "modelPins", reader.u8() == 1, reader.list(32, pin)
        case 0x74:
            root, size = reader.take(32), reader.varint(2**40 - 1)
            check(size > 0, "an empty piece")
            return "keepPiece", root, size
        case 0x75:
            return "pieceKept", reader.take(32), reader.u8() == 1
        case 0x76:
            return ("askInventory",)
        case 0x77:
            return "inventories", reader.list(33, inventory)
        case 0x78:
            return "deleteModel", reader.list(33, lambda r: (r.take(32), r.take(32), amounts(r, 1)))
        case 0x79:
            return "setPause", reader.u8() == 1
        case 0x7F:
            return "modelRecords", reader.list(256, model_record), reader.list(256, model_record)
    return layer_message(number, reader)


def model_record(reader: Reader) -> object:
    head = reader.take(32), plain(reader, 64), amounts(reader, 1)
    digests = [reader.take(32) for _ in range(3)]
    return *head, digests, [plain(reader, 512) for _ in range(3)], reader.u8() & 1


def layer_range(reader: Reader) -> range:
    lower, upper = reader.varint(1024), reader.varint(1024)
    check(lower <= upper, "layers out of order")
    return range(lower, upper)


def owner_holding(reader: Reader) -> object:
    return reader.take(32), layer_range(reader), reader.varint(1024), reader.u8(), reader.u8()


def loaded_range(reader: Reader) -> object:
    return reader.take(32), layer_range(reader), reader.u8()


def layer_message(number: int, reader: Reader) -> object:
    match number:
        case 0x7A:
            return "askCapacity", reader.take(32)
        case 0x7B:
            head = reader.take(32), amounts(reader, 6), reader.varint(1024), layer_range(reader)
            count = reader.varint(1024)
            bits = int.from_bytes(reader.take((count + 7) // 8), "little")
            return "capacity", *head, [layer for layer in range(count) if bits >> layer & 1]
        case 0x7C:
            model, layers, purpose = reader.take(32), layer_range(reader), reader.u8()
            check(purpose <= 3, "an unknown purpose")
            return "holdLayers", model, layers, purpose
        case 0x7D:
            return "ownerLayers", reader.list(9, owner_holding)
        case 0x7E:
            return "keepModel", reader.take(32), reader.varint(2**30)
        case 0xD0:
            return "loadedRanges", reader.list(16, loaded_range)
    raise WireError("an unknown kind")


def check_circle() -> None:
    secret, one, other, model = bytes(range(16)), repeated(1), repeated(2), repeated(3)
    numbers = [1_800_000_000_123, 512, 900, 800, 200, 300, 100, 40]
    copy = model, ("tiny", "a/b"), 8, [0, 8], 2, 0b1010, numbers
    head: object = one, ("head", ""), 4, [], 3, 0, [1, 0, 0, 0, 0, 0, 0, 0]
    expected: dict[str, tuple[object, ...]] = {
        "circleHello": (),
        "circleMembers": ([(one, "Zoë's laptop", [1, 4], True)],),
        "serveModel": (model,),
        "modelPins": (True, [(model, 300, True)]),
        "keepPiece": (model, 1_000_000),
        "pieceKept": (model, True),
        "askInventory": (),
        "inventories": ([(one, "desk", [1_800_000_000, 1_800_000_060, 1 << 40], 1, [copy, head])],),
        "deleteModel": ([(other, model, [1_800_000_000_123])],),
        "setPause": (True,),
        "askCapacity": (model,),
        "capacity": (model, [10**10, 8, 7, 3, 9, 300], 1024, range(2, 9), [2, 8]),
        "holdLayers": (model, range(2, 200), 2),
        "ownerLayers": ([(model, range(2, 9), 9, 0, 1)],),
        "keepModel": (model, 300),
        "loadedRanges": ([(model, range(2, 9), 5)],),
        "modelRecords": ([(
            model, "tiny", [1_800_000_000_123], [one, other, bytes(32)],
            ["a/B:Q8_0", "c0ffee", '{"top_k":5}'], 1)], []),
    }
    with checklist("circle.json") as vectors:
        for name, fields in expected.items():
            vectors.verifies(name, lambda r: circle_message(r, secret, one, other), (name, *fields))
            vectors.rejects(name, lambda r: circle_message(r, secret, other, one))
        target = "00005e005301", [192, 0, 2, 7], [4096]
        desk = one, "desk", [1_800_000_000, 1_800_000_060, 1 << 40], 1, [copy, head], target
        vectors.verifies(
            "wakeableInventories", lambda r: circle_message(r, secret, one, other),
            ("inventories", [desk]))
    stages = [(300, model, range(2), 200, 0, True, other), (301, model, range(2, 130), 0, 1, False, None)]
    with checklist("activity.json") as vectors:
        vectors.verifies("activity", lambda r: (r.u8(), r.list(128, stage_activity)), (0x5F, stages))


# "Policies"


def payment_terms(reader: Reader) -> object:
    currency, only_gateways = plain(reader, 8), reader.u8() != 0
    rates = reader.list(512, lambda item: (day(item), item.varint(10**15), item.varint()))
    days = [first for first, _, _ in rates]
    check(days == sorted(set(days)), "rates out of order")
    check(all(payout <= price for _, price, payout in rates), "a payout above its price")
    gateways = reader.list(256, lambda item: (item.take(32), day(item), day(item)))
    check(all(first <= last for _, first, last in gateways), "a gateway's days out of order")
    return currency, only_gateways, rates, gateways


def rules(reader: Reader) -> object:
    models = reader.list(8, lambda item: (item.take(32), item.u8()))
    check(len(dict(models)) == len(models), "a repeated model")
    check(all(count <= 32 for _, count in models), "too many replicas")
    hours = reader.list(24, lambda item: (item.u16(), item.u16()))
    check(all(max(period) < 1_440 for period in hours), "a minute after midnight")
    return models, hours, [reader.varint(2**62 - 1) for _ in range(3)]


def rollout(reader: Reader) -> object:
    if not reader.left():
        return None
    percentage = reader.u8()
    check(percentage <= 100, "more than all nodes")
    return percentage, rules(Reader(reader.blob(65_536))), rules(Reader(reader.blob(65_536)))


def signed_policy(reader: Reader) -> object:
    check(reader.left() <= 65_536, "a policy over its limit")
    start, sequence = reader.at, reader.u64()
    terms = payment_terms(reader) if reader.u8() else None
    encoded_rollout = reader.blob(65_536)
    signer = fleet_signature(reader, FLEET, b"bored policy" + since(reader, start))
    check(not signer or sequence <= signer.until, "a delegate's sequence number is too high")
    return sequence, terms, rollout(Reader(encoded_rollout))


def status(reader: Reader) -> object:
    name, presence = plain(reader, 255), reader.u8()
    check(presence <= 11, "an unknown presence")
    following = reader.varint(), reader.u8() != 0, reader.u8()
    work = [reader.varint() for _ in range(4)]
    models = reader.list(16, lambda item: (item.take(32), plain(item, 255), item.u16(), item.u16()))
    check(all(first <= end <= 1_024 for _, _, first, end in models), "layers out of range")
    reader.take(reader.left())
    return name, presence, following, work, models


def policy_message(reader: Reader) -> object:
    match reader.u8():
        case 0x90:
            return reader.u64(), reader.take(32)
        case 0x91:
            return "askPolicy"
        case 0x92:
            return signed_policy(reader)
        case 0x93:
            return "askStatus"
        case 0x94:
            return status(reader)
    raise WireError("an unknown kind")


def check_policies() -> None:
    gateway, model = repeated(2), repeated(3)
    terms = "EUR", True, [("2027-01-01", 20_000, 14_000)], [(gateway, "2027-01-01", "9999-12-31")]
    current = [(model, 3)], [(22 * 60, 7 * 60)], [8 << 30, 4, 0]
    report = "Zoë's van", 2, (7, True, 6), [1_500, 300, 12, 1], [(model, "tiny", 2, 5)]
    with checklist("policies.json") as vectors:
        vectors.verifies("policy", policy_message, (7, terms, (25, current, ([], [], [0, 0, 0]))))
        version = 7, digest("bored policy", vectors["policy"][1:])
        vectors.decodes("policyVersion", policy_message, version)
        vectors.decodes("askPolicy", policy_message, "askPolicy")
        vectors.decodes("askStatus", policy_message, "askStatus")
        vectors.decodes("status", policy_message, report)


# "Accounting"


class Voucher(NamedTuple):
    payer: bytes
    serial: int
    payee: bytes
    stage: bytes
    day: str
    customer: int
    total: int


def voucher(reader: Reader, swarm: str) -> Voucher:
    start, key = reader.at, reader.take(32)
    payer, serial = node_id(key, reader.take(8)), reader.u64()
    payee, stage = reader.take(32), reader.take(32)
    result = Voucher(payer, serial, payee, stage, day(reader), reader.u64(), reader.u64())
    check(result.total <= 2**50, "a total over its limit")
    context = b"bored voucher" + digest("bored swarm", swarm.encode())
    signature(reader, key, context + since(reader, start))
    return result


def claim(reader: Reader, stage_key: bytes, entry: bytes) -> object:
    kind(reader, 0x80)
    number, seat, next_step = reader.u64(), reader.varint(2**32 - 1), reader.varint(2**32 + 1)
    amount, is_final = reader.varint(), reader.u8() != 0
    signature(reader, stage_key, b"bored claim" + entry + since(reader, 0))
    return number, seat, next_step, amount, is_final


def voucher_message(reader: Reader, swarm: str) -> object:
    kind(reader, 0x81)
    return voucher(reader, swarm), reader.u64(), reader.varint(2**32 - 1), reader.varint()


def step_work(positions: range, weight_reads: int) -> int:
    """The multiply-adds of a step in the three layers of the vector."""
    layers = [(100_925_440, 8_192, 2**20), (100_925_440, 8_192, 1_024), (57_000_001, 0, 2**20)]
    return sum(
        weight_reads * weights + sum(weights + attention * min(p + 1, window) for p in positions)
        for weights, attention, window in layers
    )


def check_accounting() -> None:
    key = public_key(bytes(range(32)))
    paid = Voucher(node_id(key), 7, repeated(2), repeated(3), "2027-01-01", 0xC0FFEE, 123_456_789)
    replayed, cached = step_work(range(900), 0), step_work(range(900, 1_000), 4) // 10
    computed = step_work(range(1_000, 1_200), 4) + step_work(range(1_200, 1_201), 4)
    with checklist("accounting.json") as vectors:
        claimed = 1_000, 3, 300, 70_000, True
        vectors.verifies("claim", lambda r: claim(r, key, repeated(1)), claimed)
        vectors.rejects("claim", lambda r: claim(r, key, repeated(2)))
        payment = paid, 1_000, 3, 70_000
        vectors.verifies("voucher", lambda r: voucher_message(r, "vectors"), payment)
        vectors.rejects("voucher", lambda r: voucher_message(r, "public"))
        tab = digest("bored tab", vectors["voucher"][1:125])
        vectors.decodes("tabID", lambda r: r.take(32), tab)
        vectors.decodes("milliunits", Reader.u64, (replayed + cached + computed) // 10**6)


# "Collection"


def fleet_voucher(fleet: bytes) -> Callable[[Reader], Voucher]:
    return lambda reader: voucher(reader, "fleet:" + fleet.hex())


def ask_vouchers(reader: Reader, sender: bytes) -> object:
    kind(reader, 0x88)
    position = day(reader), reader.take(32)
    fleet_signature(reader, FLEET, b"bored collect" + sender)
    return position


def voucher_page(reader: Reader) -> object:
    kind(reader, 0x89)
    position, page_status = (day(reader), reader.take(32)), reader.u8()
    check(page_status <= 2, "an unknown status")
    return position, page_status, reader.list(256, fleet_voucher(FLEET))


def customer_name(reader: Reader, fleet: bytes) -> object:
    key = reader.take(32)
    result = node_id(key, reader.take(8)), reader.u64(), reader.u64(), reader.string(1_024)
    signature(reader, key, b"bored customer" + fleet + since(reader, 0))
    return result


def export_file(reader: Reader) -> object:
    check(reader.take(13) == b"bored export\1", "not an export file of version 1")
    fleet, records = reader.take(32), list[object]()
    while (number := reader.u8()) != 0:
        check(number <= 2, "an unknown kind of record")
        record = Reader(reader.blob(4_096))
        is_voucher = number == 1
        records.append(fleet_voucher(fleet)(record) if is_voucher else customer_name(record, fleet))
        record.end()
    reader.blob(0)
    return records


def statement_file(reader: Reader) -> object:
    check(reader.take(16) == b"bored statement\1", "not a statement of version 1")
    fleet, member, month = reader.take(32), reader.take(32), day(reader)
    is_final, currency = reader.u8() == 1, reader.string(8)
    lines = reader.list(reader.left(), lambda r: (fleet_voucher(fleet)(r), r.varint(), r.varint()))
    fleet_signature(reader, fleet, since(reader, 0))
    check(all(paid.payee == member for paid, _, _ in lines), "another member's voucher")
    amount = sum((paid.total - earlier) * payout for paid, earlier, payout in lines) // 10**9
    return month, is_final, currency, lines, amount


def check_collection() -> None:
    gateway, customer = node_id(public_key(repeated(2))), 0x8000_0000_0000_0007
    paid = Voucher(gateway, 9, repeated(4), repeated(5), "2026-12-31", customer, 5_000)
    position = "2026-12-31", bytes(32)
    with checklist("collection.json") as vectors:
        vectors.verifies("askVouchers", lambda r: ask_vouchers(r, repeated(3)), position)
        vectors.rejects("askVouchers", lambda r: ask_vouchers(r, repeated(4)))
        vectors.verifies("vouchers", voucher_page, (position, 1, [paid]))
        vectors.verifies("export", export_file, [(gateway, 1_798_761_600, customer, "Zoë"), paid])
        statement = "2027-01-01", True, "EUR", [(paid, 2_000, 175_000)], 0
        vectors.verifies("statement", statement_file, statement)


if __name__ == "__main__":
    check_fleet()
    check_circle()
    check_policies()
    check_accounting()
    check_collection()
