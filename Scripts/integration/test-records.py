#!/usr/bin/env python3
"""Makes records of responses in every way, and has `bored audit` check them and altered copies.

usage: Scripts/integration/test-records.py BORED [--keep FILE] [--auditor COMMAND...]

--keep saves the built-in model's records. Each --auditor is a further command that must accept
all, such as "qemu-aarch64 bored-arm64". Needs root, and `make reference-models`.
"""

import argparse
import base64
import contextlib
import copy
import json
import re
import shlex
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import JSON, attempt, last_json, output_of, running
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import QUIET, Node
from lab.waiting import until

ROOT = Path(__file__).resolve().parents[2]
VISION = ROOT / ".build/reference-models/vision"
PEER = "127.0.0.1:7801"
CHAT = [{"role": "user", "content": "What is a mesh?"}]
SCHEMA = {"type": "object", "properties": {"city": {"type": "string", "maxLength": 6}},
          "required": ["city"], "additionalProperties": False}
OPTIONS = {
    "greedy": "--temperature 0",
    "sampling": "--raw --temperature 2 --top-k 40 --top-p 0.99 --min-p 0.001",
    "penalties": "--repetition-penalty 1.3 --frequency-penalty 0.5 --presence-penalty 0.4 "
                 "--logit-bias 101=2.5",
    "stop string": "--temperature 1.3 --stop e",
    "drafts": "--draft boredling",
    "q8": "--activations q8 --kv-cache q8",
}
BODIES: dict[str, JSON] = {
    "grammar": {"response_format": {
        "type": "json_schema", "json_schema": {"name": "s", "schema": SCHEMA}}},
    "tools": {"tool_choice": "required", "max_tokens": 80, "tools": [
        {"type": "function", "function": {"name": "weather", "parameters": SCHEMA}}]},
    "extras": {"temperature": 1.1, "repeat_penalty": 2, "repeat_last_n": 8, "min_tokens": 30,
               "xtc_probability": 0.5, "xtc_threshold": 0.01, "stop": " ", "stop_token_ids": [50]},
    "pattern": {"guided_regex": "[A-Z][a-z ]{5,20}[.!]", "ignore_eos": True},
    "choices": {"n": 2, "temperature": 1.2, "frequency_penalty": 0.3, "stop": "e "},
}
OTHER_REQUESTS: list[JSON] = [
    {"logit_bias": {"5": 1}}, {"stop": None}, {"top_k": 7}, {"kv_cache": "q8"}, {"n": 3},
    {"seed": 8}, {"max_tokens": 1}, {"model": "smolvlm"}, {"model": "0" * 64}, BODIES["grammar"],
    {"messages": [{"role": "user", "content": "What is a mesh"}]},
]


class Site:
    """A client, an auditor that has only the models, and nodes."""

    def __init__(self, bored: Path, work: Path, cleanup: contextlib.ExitStack) -> None:
        self.bored, self.work, self.cleanup = bored, work, cleanup
        self.records: dict[str, JSON] = {}
        for name in ("client", "auditor"):
            output_of(bored, "model", "import", VISION / "smolvlm/hf", "--name", "smolvlm",
                      "--data", work / name)

    def command(self, *words: str | Path) -> list[str | Path]:
        return [self.bored, *words, "--data", self.work / "client"]

    def start_node(self, number: int, *words: str) -> Node:
        log = self.work / f"{number}.log"
        with log.open("w") as file:
            node = Node(self.cleanup.enter_context(running(
                self.bored, "node", "--listen", f"127.0.0.1:{7800 + number}", "--run", "always",
                "--threads", "1", *QUIET, *words,
                *(("--peer", PEER) if number > 1 else ()),
                "--data", self.work / str(number), stdout=file, stderr=file)), log)
        node.await_event("ready", 120)
        return node

    def prompt(self, *words: str | Path) -> list[str | Path]:
        return self.command("prompt", "What is a mesh?", "--max-tokens", "40", "--record",
                            self.work / "record", "--seed", "7", *words)

    def keep(self, name: str) -> JSON:
        self.records[name] = json.loads((self.work / "record").read_text())
        return self.records[name]

    def audit(self, lines: list[JSON], *words: str | Path, auditor: str = "") -> tuple[int, JSON]:
        path = self.work / "audited"
        path.write_text("".join(json.dumps(line) + "\n" for line in lines))
        done = attempt(*shlex.split(auditor) or [str(self.bored)], "audit", path, *words, "--sample",
                       "all", "--json", "--data", self.work / "auditor")
        expect(done.returncode in (0, 2), f"the audit has failed: {done.stderr}")
        return done.returncode, last_json(done.stdout)

    def expect_right(self, lines: list[JSON], *words: str | Path, auditor: str = "") -> None:
        code, report = self.audit(lines, *words, auditor=auditor)
        expect(code == 0 and len(report["checked"]) >= len(lines), f"{report}\n{lines}")


def record_alone(site: Site) -> None:
    for name, options in OPTIONS.items():
        output_of(*site.prompt("--alone", "--model", "boredling", *options.split()))
        site.keep(name)
    picture = VISION / "pictures/wide.png"
    output_of(*site.prompt("--alone", "--model", "smolvlm", "--image", picture))
    expect(base64.b64decode(site.keep("image")["images"][0]["file"]) == picture.read_bytes(),
           "the record lacks its image")


def record_failover(site: Site) -> None:
    """Leaves the nodes stopped."""
    nodes = [site.start_node(number, "--layers", "50%") for number in range(1, 5)]
    words = site.prompt("--peer", PEER, "--model", "boredling", "--chain", "--pace", "100",
                        "--raw", "--temperature", "1.5", "--logit-bias", "0=-100")
    with running(*words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
        assert client.stdout and client.stderr
        chain = next(line for line in client.stderr if "chain:" in line)
        client.stdout.read(5)
        victim = next(node for node in nodes if node.id in chain)
        victim.kill()
        client.stdout.read()
        expect(client.wait() == 0, "the prompt has failed")
    signed = {node["id"][:8]: "stage_receipt" in node for node in site.keep("failover")["nodes"]}
    expect(signed.pop(victim.id, None) is False and list(signed.values()).count(True) >= 2,
           f"not the killed node without a receipt, and two stages with one: {signed}")
    for node in nodes:
        node.stop()


def post(path: str, body: JSON) -> str:
    request = urllib.request.Request(
        "http://127.0.0.1:7777" + path, json.dumps({"model": "boredling", **body}).encode(),
        {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=120) as response:
        return str(response.read().decode())


def check_apis(site: Site) -> None:
    """Each response is audited as a client would have saved it, streamed or not."""
    log = site.work / "server.log"
    with log.open("w") as file, running(*site.command("serve", "--alone"), stdout=file, stderr=file):
        until("the server", lambda: "listening" in log.read_text())
        asked = site.work / "request"
        for path, body in requests_of_each_api():
            expect("records" not in post(path, body), f"{path} has records that nobody asked for")
            for is_streamed in (False, True):
                fields = {"model": "boredling", **body, "record": True, "stream": is_streamed}
                asked.write_text(json.dumps(fields, indent=1))
                response = post(path, fields)
                forged = re.sub(r'("(?:content|text|response|delta|arguments)":")(?=[^"])',
                                r"\1Buy now", response, count=1)
                for text, code in ((response, 0), (forged, 2)):
                    for request in ([asked], [])[: 1 if code and "tools" in body else 2]:
                        done = attempt(site.bored, "audit", "-", *request, "--data",
                                       site.work / "auditor", text=text)
                        expect(done.returncode == code,
                               f"{path}, {request}: {done.stdout}{done.stderr}{text}")


def requests_of_each_api() -> list[tuple[str, JSON]]:
    short = {"options": {"num_predict": 20}}
    picture = base64.b64encode((VISION / "pictures/tall.png").read_bytes()).decode()
    return [
        ("/v1/chat/completions", {"messages": CHAT, **BODIES["tools"]}),
        ("/v1/chat/completions", {"messages": CHAT, "max_tokens": 9, "n": 2, "seed": 3}),
        ("/v1/completions", {"prompt": ["A mesh is", "A car"], "max_tokens": 20, "n": 2,
                             "echo": True, "logprobs": 1, "stop": "."}),
        ("/v1/completions", {"prompt": [40, 50, 60], "max_tokens": 5, "echo": True}),
        ("/completion", {"prompt": "A car, a car, a", "n_predict": 30, "dry_multiplier": 2}),
        ("/completion", {"prompt": "A mesh is", "n_predict": 9, "n_cmpl": 2}),
        ("/v1/responses", {"input": "What is a mesh?", "max_output_tokens": 20}),
        ("/v1/messages", {"messages": CHAT, "max_tokens": 20}),
        ("/api/chat", {"messages": CHAT, **short}),
        ("/api/generate", {"prompt": "What is a mesh?", **short}),
        ("/api/generate", {"model": "smolvlm", "prompt": "What?", "images": [picture], **short}),
    ]


def check_batch(site: Site) -> None:
    requests, output = site.work / "in", site.work / "out"
    requests.write_text("".join(json.dumps({
        "custom_id": name, "method": "POST", "url": "/v1/chat/completions",
        "body": {"model": "boredling", "messages": CHAT, "max_tokens": 40, "seed": 7, **body},
    }) + "\n" for name, body in BODIES.items()))
    output_of(*site.command("batch", requests, "--output", output, "--peer", PEER, "--record"))
    results = {line["custom_id"]: line for line in map(json.loads, output.read_text().splitlines())}
    for name, line in results.items():
        site.records[name] = line["response"]["body"]["records"][-1]
        expect("task_receipt" in site.records[name]["nodes"][0], f"no worker has signed: {line}")
    site.expect_right(list(results.values()), requests)
    text, billed, swapped, bare = (copy.deepcopy(results["grammar"]) for _ in range(4))
    text["response"]["body"]["choices"][0]["message"]["content"] += "Buy now."
    billed["response"]["body"]["usage"]["completion_tokens"] += 1
    swapped["custom_id"] = "choices"
    del bare["response"]["body"]["records"]
    emptied, called = copy.deepcopy(results["grammar"]), copy.deepcopy(results["tools"])
    emptied["response"]["body"]["choices"][0]["message"]["content"] = "{"
    message = called["response"]["body"]["choices"][0]["message"]
    message["tool_calls"][0]["function"]["arguments"] = "{}"
    for line in (text, billed, bare, emptied):
        expect(site.audit([results["tools"], line])[0] == 2, f"it accepts {line}")
    for line in (text, billed, bare, emptied, swapped, called):
        expect(site.audit([results["tools"], line], requests)[0] == 2, f"it accepts {line}")
    asked = json.loads(requests.read_text().splitlines()[-1])
    for change in OTHER_REQUESTS:
        requests.write_text(json.dumps([asked | {"body": asked["body"] | change}]))
        expect(site.audit([results["choices"]], requests)[0] == 2, f"it answers {change} too")


def altered(value: Any) -> Iterator[Any]:
    """Copies of some JSON that each differ in one place, for every place."""
    if isinstance(value, dict):
        yield value | {"extra": 1}
        for name, inner in value.items():
            yield {other: kept for other, kept in value.items() if other != name}
            yield from (value | {name: new} for new in altered(inner))
    elif isinstance(value, list):
        yield value[:-1] if value else [1]
        for index, inner in enumerate(value):
            yield from ([*value[:index], new, *value[index + 1 :]] for new in altered(inner))
    elif isinstance(value, bool):
        yield not value
    elif isinstance(value, str):
        half = len(value) // 2
        yield value[:half] + "12"[value[half : half + 1] == "1"] + value[half + 1 :]
    else:
        yield value + 1


def check_alterations(site: Site) -> None:
    names = ("penalties", "failover", "choices")
    copies = [new for name in names for new in altered(site.records[name])]
    # With another format it is no record, or one that this release can't judge.
    copies = [new for new in copies if (new.get("format"), new.get("arithmetic")) == (
        "bored-record-1", "exact-1")]
    checked = site.audit(copies)[1]["checked"]
    passed = [copies[each["line"] - 1] for each in checked if not each["faults"]]
    expect(len(checked) == len(copies) and not passed, f"altered records pass: {passed[:3]}")
    # The model itself gives a false token away, whatever its issuer has signed.
    record = site.records["sampling"]
    copies = [record | {"tokens": new} for new in altered(record["tokens"])][1:]
    places = [each.get("firstWrongToken") for each in site.audit(copies)[1]["checked"]]
    expect(places == list(range(len(copies))), f"the first wrong tokens: {places}")
    for change in ({"seed": "8"}, {"temperature": 0.1}, {"top_k": 1}, {"presence_penalty": 2}):
        found = site.audit([record | change])[1]["checked"][0]
        expect("firstWrongToken" in found, f"{change} changes no token: {found}")
    # So do the nodes' receipts, for what they cover.
    for name, field, value in (("choices", "seed", "1"), ("choices", "tokens", [1]),
                               ("failover", "kv_cache", "q8")):
        found = site.audit([site.records[name] | {field: value}])[1]["checked"][0]
        expect("signature of node" in str(found["faults"]), f"no receipt covers {field}: {found}")
    print(f"{len(checked) + len(copies)} altered records: all refused")


def check_lying_worker(site: Site) -> None:
    """An audit convicts a worker that has signed wrong tokens, but not for its issuer's lies."""
    honest = site.records["grammar"]
    node, ids = honest["nodes"][0], honest["tokens"]
    longer = {"tokens": ids + node["further_tokens"], "nodes": [node | {"further_tokens": []}]}
    site.audit([honest | change for change in ({"max_tokens": 1}, {"forced": [0]}, longer)])
    known = output_of(site.bored, "audit", "--list", "--json", "--data", site.work / "auditor")
    expect(not last_json(known)["convictions"], f"an honest worker is convicted: {known}")
    requests, output = site.work / "in", site.work / "spoiled"
    requests.write_text("".join(json.dumps({
        "custom_id": str(number), "method": "POST", "url": "/v1/completions",
        "body": {"model": "boredling", "prompt": f"{number} cars", "max_tokens": 20},
    }) + "\n" for number in range(20)))
    batch = site.command("batch", requests, "--output", output, "--record", "--peer", PEER)
    for piece in (site.work / "1/models/pieces").iterdir():
        if piece.stat().st_size > 300_000:
            with piece.open("r+b") as file:
                file.seek(200_000)
                file.write(b"\x00\x38" * 2_000)
    output_of(*batch)
    done = attempt(*site.command("audit", output, requests))
    expect(done.returncode == 2 and "is banned" in done.stderr, done.stdout + done.stderr)
    site.start_node(5)
    output_of(*batch)
    output_of(*site.command("audit", output, requests))
    print("a worker's wrong records: it is convicted, and the batch replaces them")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("bored", type=lambda path: Path(path).resolve())
    parser.add_argument("--keep", type=Path)
    parser.add_argument("--auditor", action="append", default=[])
    arguments = parser.parse_args()
    with isolated() as work, contextlib.ExitStack() as cleanup:
        site = Site(arguments.bored, work, cleanup)
        record_alone(site)
        record_failover(site)
        check_apis(site)
        site.start_node(1)
        check_batch(site)
        records = list(site.records.values())
        if arguments.keep:
            arguments.keep.write_text("".join(
                json.dumps(each, separators=(",", ":")) + "\n" for each in records
                if each["model"] == "boredling"))
        stored = (ROOT / "Tests/Vectors/response-records.jsonl").read_text()
        records += map(json.loads, re.findall(".+", stored))
        site.expect_right(records, "--kernel", "scalar", "--threads", "1")
        for auditor in ["", *arguments.auditor]:
            site.expect_right(records, auditor=auditor)
        print(f"right: {', '.join(site.records)}, every API, and the stored records")
        check_alterations(site)
        check_lying_worker(site)


if __name__ == "__main__":
    main()
