#!/usr/bin/env python3
"""Decodes the vectors of "Verdicts" by Protocol.md alone, and verifies the signatures of the stored
records of responses by docs/specs/records.md. Exits with 1 if one does not fit."""

import hashlib
import json
import struct
import sys
from base64 import b64decode
from typing import Any

from boredwire import Reader, WireError, blob, check, digest, is_signed, varint
from conformance import VECTORS, checklist, node_id, public_key, repeated, signature, since

FLEET = public_key(repeated(1))
PROOF_BYTES = 512 << 20
NUMBERS = (
    "temperature", "top_p", "min_p", "repetition_penalty", "frequency_penalty", "presence_penalty",
)  # fmt: skip


def report(reader: Reader) -> object:
    return reader.take(32), reader.take(32), reader.take(32), reader.varint()


def message(reader: Reader) -> object:
    kind = reader.u8()
    if kind == 0x8A:
        age = reader.varint()
        if has_permit := reader.left() > 0:
            signature(reader, FLEET, b"bored collect" + repeated(3))
        return age, has_permit
    if kind == 0x8B:
        reports = reader.list(4096, report)
        return reports, reader.list(4096, lambda r: (r.take(32), r.varint(1000), r.varint()))
    if kind == 0x8C:
        return reader.take(32), reader.take(32), reader.varint(PROOF_BYTES)
    if kind == 0x8D:
        head = reader.take(32), reader.varint(PROOF_BYTES), reader.varint(PROOF_BYTES)
        return *head, reader.blob(256 << 10)
    check(kind == 0xAF, "another kind")
    return reader.take(32)


def export(reader: Reader) -> object:
    check(reader.take(46) == b"bored export\3" + FLEET + b"\5", "no conviction")
    record = Reader(reader.blob(4096))
    gateway, _, found = record.take(32), record.u64(), report(record)
    signature(record, gateway, b"bored conviction" + FLEET + since(record, 0))
    check(reader.take(2) == bytes(2), "no end")
    return gateway, found


def batch_prices(reader: Reader) -> object:
    """Those of a policy that has no rates, gateways, rules, thefts, names or corrections."""
    check(reader.u8() == 0x92, "another kind")
    reader.u64(), reader.u8(), reader.string(8), reader.take(3)
    rules = Reader(reader.blob(1 << 16))
    signature(reader, FLEET, b"bored policy" + since(reader, 1))
    rules.u8(), rules.blob(1 << 16), rules.blob(1 << 16), rules.take(2)

    def model(price: Reader) -> str:
        return (price.string(255), price.varint(), price.varint(), price.varint())[0]

    lists = rules.list(512, lambda day: (day.u32(), day.list(64, model))[1])
    rules.take(1)
    return [{name: rules.list(3, lambda r: r.varint()) for name in names} for names in lists]


def canonical(value: object) -> bytes:
    if value is None or isinstance(value, bool):
        return bytes([[None, False, True].index(value)])
    if isinstance(value, int | float):
        return b"\3" + struct.pack("<d", value + 0.0)
    if isinstance(value, str):
        return b"\4" + blob(value.encode())
    if isinstance(value, list):
        return b"\5" + varint(len(value)) + b"".join(map(canonical, value))
    assert isinstance(value, dict)
    members = sorted((name.encode(), canonical(inner)) for name, inner in value.items())
    return b"\6" + varint(len(members)) + b"".join(blob(name) + data for name, data in members)


def key_of(signer: dict[str, Any]) -> bytes:
    key = bytes.fromhex(signer["public_key"])
    check(node_id(key, struct.pack("<Q", int(signer["nonce"]))).hex() == signer["id"], "another ID")
    return key


def tokens(ids: list[int]) -> bytes:
    return varint(len(ids)) + b"".join(map(varint, ids))


def task(record: dict[str, Any], node: dict[str, Any]) -> bytes:
    """The hash of the generation task that a worker was given."""
    precision = ["f32", "bf16", "q8"].index(record["activations"])
    precision += 4 * ["f16", "q8"].index(record["kv_cache"])
    sampling = struct.pack("<Q", int(record["seed"])) + varint(record["top_k"])
    sampling += struct.pack("<6f", *(record[name] for name in NUMBERS))
    sampling += varint(len(record["logit_bias"]))
    sampling += b"".join(varint(id) + struct.pack("<f", bias) for id, bias in record["logit_bias"])
    if record["format"] == "bored-record-2":
        sampling += varint(record["penalty_window"]) + varint(record["min_tokens"])
        sampling += struct.pack("<2f", record["xtc_probability"], record["xtc_threshold"])
    stops = record["stop_strings"] if node["has_stop_strings"] else []
    rules = varint(len(stops)) + b"".join(blob(stop.encode()) for stop in stops)
    rules = rules + b64decode(record["grammar"]) if stops or record["grammar"] else b""
    body = bytes([precision]) + varint(node["position_limit"]) + varint(node["max_tokens"])
    body += blob(sampling) + blob(rules) + tokens(record["stop_tokens"])
    body += tokens(record["prompt_tokens"])
    return digest("bored task", b"\7" + bytes.fromhex(record["model_digest"]) + blob(body) + b"\0")


def verify(record: dict[str, Any]) -> int:
    """Returns the number of signatures."""
    fields = {name: value for name, value in record.items() if name != "signature"}
    statement = b"bored record" + hashlib.sha256(canonical(fields)).digest()
    signature(Reader(b64decode(record["signature"])), key_of(record["issuer"]), statement)
    signers = [node for node in record["nodes"] if "public_key" in node]
    for node in signers:
        receipt = b64decode(node.get("stage_receipt") or node["task_receipt"])
        signed = receipt[:-64]
        if "stage_receipt" in node:
            check(signed[41:73].hex() == record["model_digest"], "the receipt of another model")
        else:
            output = tokens((record["tokens"] + node["further_tokens"])[: node["max_tokens"]])
            result = bytes(13) + blob(output)
            check(signed == digest("bored blob", result) + varint(len(result)), "other tokens")
            signed = b"bored task done" + task(record, node) + signed
        check(is_signed(key_of(node), signed, receipt[-64:]), "an invalid receipt")
    return 1 + len(signers)


def main() -> None:
    proof = digest("bored blob", b"evidence")
    found = repeated(5), repeated(4), proof, 1_798_761_600
    with checklist("verdicts.json") as vectors:
        expected: dict[str, object] = {
            "askVerdicts": (300, False),
            "askVerdictsWithPermit": (20, True),
            "verdicts": ([found], [(repeated(6), 200, 9)]),
            "askProof": (repeated(5), proof, 0),
            "proofPart": (proof, 8, 0, b"evidence"),
            "dispute": repeated(7),
        }
        for name, fields in expected.items():
            vectors.decodes(name, message, fields)
        vectors.verifies("policy", batch_prices, [{"tiny": [3, 2, 4], "*": []}])
        vectors.verifies("export", export, (public_key(repeated(2)), found))
    lines = (VECTORS / "response-records.jsonl").read_bytes().splitlines()
    try:
        count = sum(verify(json.loads(line)) for line in lines)
    except WireError as error:
        sys.exit(f"response-records.jsonl: {error}")
    print(f"response-records.jsonl: {count} signatures of {len(lines)} records")


if __name__ == "__main__":
    main()
