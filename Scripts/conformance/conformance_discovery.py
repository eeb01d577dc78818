#!/usr/bin/env python3
"""Decodes the vectors by which nodes learn about each other, by Protocol.md alone: the extensions
of node records, invite codes and mDNS. Exits with 1 if one does not fit."""

import base64
import re
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple

from boredwire import Reader, Record, WireError, check, digest
from conformance import checklist, is_plain, node_id, public_key, repeated, since
from conformance_fleets import ADMINISTRATOR, ENROLLMENT, FLEET, certificate, delegation

# "Record"


class Extension(NamedTuple):
    relay_count: int | None = None
    uplink_rate: int | None = None
    release: tuple[int, ...] | None = None
    capabilities: frozenset[int] = frozenset()
    cache_kibibytes: int | None = None


def extension(reader: Reader) -> Extension:
    """The fields of a record's extension, up to the first that is missing or malformed."""
    record = Record(reader.take(reader.left()))
    check(record.is_authentic(0), "a forged record")
    fields, found = Reader(record.extension), Extension()
    tagged: dict[int, bytes] = {}
    with suppress(WireError):
        fields.u8()
        found = Extension(len(fields.list(3, lambda item: (item.take(8), item.address()))))
        rate, _ = fields.take(2)
        found = found._replace(uplink_rate=None if rate == 255 else (8 + rate % 8) << rate // 8)
        software = fields.take(7)
        found = found._replace(release=tuple(software[:3]) if any(software) else None)
        while fields.left():
            tagged.setdefault(fields.u8(), fields.blob(320))
    bits = int.from_bytes(tagged.get(1, b""), "little")
    numbers = frozenset(n for n in range(bits.bit_length()) if bits >> n & 1)
    found = found._replace(capabilities=numbers)
    with suppress(WireError):
        found = found._replace(cache_kibibytes=Reader(tagged.get(2, b"")).varint(1 << 34))
    return found


def check_records() -> None:
    rate, release, some, widest = 9 << 17, (0, 1, 12), frozenset({0, 9}), frozenset({0, 63})
    expected = {
        "reach": Extension(0),
        "uplink": Extension(0, rate),
        "software": Extension(0, None, release),
        "uplinkAndSoftware": Extension(0, rate, release),
        "unknownCommit": Extension(0, None, release),
        "laterFields": Extension(0, rate, release),
        "capabilities": Extension(0, rate, release, some),
        "cacheMemory": Extension(0, rate, release, some, 3 << 20),
        "onlyCapabilities": Extension(0, None, None, some),
        "unknownTags": Extension(0, rate, release, some | {70}),
        "repeatedTag": Extension(0, rate, release, some),
        "truncatedAfterCapabilities": Extension(0, rate, release, some),
        "truncatedCapabilities": Extension(0, rate, release),
        "truncatedSoftware": Extension(0, rate),
        "longestCapabilities": Extension(3, rate, release, widest),
        "fullWithoutCapabilities": Extension(3, rate, release),
        "fullWithUnknownTag": Extension(3, rate, release, widest),
    }
    with checklist("records.json") as vectors:
        for name, fields in expected.items():
            vectors.decodes(name, extension, fields)
        vectors.verifies("fullWithUnknownTag", extension, expected["fullWithUnknownTag"])


# "Invite codes"


class Invitation(NamedTuple):
    swarm: str = "public"
    addresses: tuple[tuple[str, int], ...] = ()
    circle_secret: bytes | None = None
    name: str | None = None
    seed: bytes | None = None
    member: bytes | None = None
    role: int | None = None
    is_home: bool = False


def text_of(value: bytes) -> str | None:
    try:
        return value.decode()
    except UnicodeDecodeError:
        return None


def invitation_fields(reader: Reader) -> Invitation:
    found, credentials = Invitation(), {}
    while reader.left():
        tag, value = reader.u8(), reader.blob(1_024)
        sizes = {2: (6, 18), 3: (32,), 4: (112, 225), 5: (32,), 6: (16,), 8: (113,)}
        check(len(value) in sizes.get(tag, [len(value)]), "a field of another size")
        match tag, text_of(value):
            case 1, text:
                check(text, "an invalid name of a swarm")
                found = found._replace(swarm=str(text))
            case 2, _:
                address = str(ip_address(value[:-2])), int.from_bytes(value[-2:], "big")
                found = found._replace(addresses=(*found.addresses, address))
            case 3, _:
                found = found._replace(swarm="fleet:" + value.hex())
            case 4 | 8, _:
                credentials[tag] = Reader(value)
            case 5, _:
                found = found._replace(seed=value)
            case 6, _:
                found = found._replace(circle_secret=value)
            case 9, _:
                found = found._replace(is_home=True)
            case 7, text:
                found = found._replace(name=text if text and is_plain(text) else None)
    fleet = (
        bytes.fromhex(found.swarm[6:]) if re.fullmatch("fleet:[0-9a-f]{64}", found.swarm) else b""
    )
    if 4 in credentials:
        found = found._replace(member=certificate(credentials[4], fleet)[0])
    if 8 in credentials:
        granted = delegation(credentials[8], fleet)
        check(found.seed and public_key(found.seed) == granted.key, "another key's delegation")
        found = found._replace(role=granted.role)
    return found


def invitation(text: Reader) -> Invitation:
    """Finds a code in a text, and verifies the fleet's signatures in it."""
    letters = re.sub(rb"[^a-z0-9]", b"", text.take(text.left())[:4_096].lower())
    letters = letters.translate(bytes.maketrans(b"018", b"olb"))
    for encoded in re.findall(rb"(?=bored([a-z2-7]*))", letters):
        padded = encoded + b"a" * (-len(encoded) % 8)
        reader = Reader(base64.b32decode(padded, casefold=True)[: len(encoded) * 5 // 8])
        with suppress(WireError):
            check(reader.u8() == 1, "an unknown version")
            fields = reader.blob(1_024)
            checksum = digest("bored token", since(reader, 0))[:4]
            check(reader.take(4) == checksum, "a wrong checksum")
            return invitation_fields(Reader(fields))
    raise WireError("no valid code")


def check_invitations() -> None:
    guest = Invitation(addresses=(("192.168.1.20", 7777),))
    fleet = guest._replace(swarm="fleet:" + FLEET.hex())
    admission = fleet._replace(name="Zoë", member=node_id(public_key(repeated(2))))
    both = *guest.addresses, ("2001:db8::42", 443)
    expected = {
        "guest": guest,
        "circle": Invitation("home", both, circle_secret=bytes(range(16))),
        "fleetInvite": admission._replace(seed=repeated(2)),
        "admission": admission,
        "enrollment": fleet._replace(seed=repeated(4), role=ENROLLMENT),
        "home": fleet._replace(seed=repeated(4), role=ENROLLMENT, is_home=True),
        "administrator": Invitation(fleet.swarm, name="vans", seed=repeated(4), role=ADMINISTRATOR),
        "unknownTag": guest,
        "repeatedTag": guest,
        "ignoredName": guest,
    }
    with checklist("invitations.json", str.encode) as vectors:
        for name, fields in expected.items():
            vectors.decodes(name, invitation, fields)
            code = vectors[name].upper().replace(b"O", b"0")
            quoted = b"> I was bored, so join me: '" + code[:20] + b"\n> " + code[20:] + b"'. Bye!"
            vectors.require(name, invitation(Reader(quoted)) == fields, "differs when quoted")
        for name in vectors.vectors:
            if name.startswith("invalid"):
                vectors.rejects(name, invitation)


# "mDNS"

A, PTR, TXT, AAAA, SRV = 1, 12, 16, 28, 33
SERVICE = "_bored._udp.local"


class Resource(NamedTuple):
    name: str
    type: int
    ttl: int
    cache_flush: bool
    data: tuple[object, ...]


class Message(NamedTuple):
    is_response: bool
    questions: list[tuple[str, int]]
    records: list[Resource]


def number(reader: Reader, size: int) -> int:
    return int.from_bytes(reader.take(size), "big")


def dns_name(reader: Reader) -> str:
    """A name with the compression of RFC 1035, section 4.1.4."""
    start, labels = reader.at, list[str]()
    while length := reader.u8():
        if length >= 0xC0:
            earlier = Reader(reader.data[:start])
            earlier.take((length & 0x3F) << 8 | reader.u8())
            return ".".join([*labels, dns_name(earlier)])
        check(length < 64, "a label over its limit")
        labels.append(reader.take(length).decode(errors="replace").lower())
    return ".".join(labels)


def resource(reader: Reader) -> Resource:
    name, kind, category, ttl = dns_name(reader), *(number(reader, size) for size in (2, 2, 4))
    end = number(reader, 2) + reader.at
    check(category & 0x7FFF == 1, "another class than IN")
    data: list[object] = []
    if kind == PTR:
        data = [dns_name(reader)]
    elif kind == SRV:
        data = [number(reader, 2), number(reader, 2), number(reader, 2), dns_name(reader)]
    elif kind in (A, AAAA):
        data = [str(ip_address(reader.take(4 if kind == A else 16)))]
    else:
        while reader.at < end:
            data.append(reader.take(reader.u8() if kind == TXT else end - reader.at))
    check(reader.at == end, "a record of another length")
    return Resource(name, kind, ttl, category >= 0x8000, tuple(data))


def dns_message(reader: Reader) -> Message:
    _, flags, question_count, *record_counts = (number(reader, 2) for _ in range(6))
    questions = [(dns_name(reader), number(reader, 4) >> 16) for _ in range(question_count)]
    return Message(
        flags >= 0x8000, questions, [resource(reader) for _ in range(sum(record_counts))]
    )


def advertised(reader: Reader, swarm_prefix: str) -> object:
    """The port and addresses of each node of a swarm in a response."""
    records = dns_message(reader).records

    def data(name: object, *types: int) -> list[tuple[object, ...]]:
        return [r.data for r in records if r.name == name and r.type in types and r.ttl > 0]

    return [
        (port, [address for (address,) in data(host, A, AAAA)])
        for (instance,) in data(SERVICE, PTR)
        if any(f"swarm={swarm_prefix}".encode() in strings for strings in data(instance, TXT))
        for _, _, port, host in data(instance, SRV)
    ]


def check_mdns() -> None:
    label, public = "bored-0123456789abcdef", digest("bored swarm", b"public").hex()[:8]
    instance, host = f"{label}.{SERVICE}", f"{label}.local"
    records = [
        Resource(SERVICE, PTR, 4_500, False, (instance,)),
        Resource(instance, SRV, 120, True, (0, 0, 7777, host)),
        Resource(instance, TXT, 4_500, True, (f"swarm={public}".encode(),)),
        Resource(host, A, 120, True, ("192.168.1.20",)),
        Resource(host, AAAA, 120, True, ("fd00::14",)),
        Resource("_services._dns-sd._udp.local", PTR, 4_500, False, (SERVICE,)),
    ]
    garage = ["fe80::dc95:38ff:feda:6727", "192.168.77.1"]
    with checklist("dns-sd.json") as vectors:
        query = Message(False, [(SERVICE, PTR)], records[:1])
        vectors.decodes("dnspython.question", dns_message, query)
        vectors.decodes("dnspython.announcement", dns_message, Message(True, [], records))
        for name, addresses in {"answer": [], "announcement": garage, "plain": garage}.items():
            found = [(7777, addresses)]
            vectors.decodes("avahi." + name, lambda r: advertised(r, "0f1e2d3c"), found)
            vectors.decodes("avahi." + name, lambda r: advertised(r, public), [])


if __name__ == "__main__":
    check_records()
    check_invitations()
    check_mdns()
