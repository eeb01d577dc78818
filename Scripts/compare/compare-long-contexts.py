#!/usr/bin/env python3
"""Has `bored serve` and ik_llama.cpp's server take turns at reading one long text.

usage: Scripts/compare/compare-long-contexts.py BORED LLAMA_SERVER GGUF [--depths 8192,16384]
       [--kv-cache f16] [--threads 2] [--peer-options="-fa on -rtr"]

Each turn adds 1,024 tokens of this project's docs to the cached prompt, so that a machine whose
speed drifts treats both alike. At each depth, both generate three times without speculative
decoding, and the median counts. Prints tokens per second, ours first, and their ratio.
"""

import argparse
import json
import socket
import statistics
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON, output_of, running
from lab.errors import expect
from lab.waiting import until

TURN, GENERATED = 1_024, 48


class Server:
    def __init__(self, name: str) -> None:
        self.name = name
        self.fields: JSON = {"model": "model", "temperature": 0}
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.port = listener.getsockname()[1]

    def post(self, path: str, body: JSON) -> JSON:
        request = urllib.request.Request(
            f"http://127.0.0.1:{self.port}{path}", json.dumps(body).encode(),
            {"Content-Type": "application/json"})
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
                value: JSON = json.load(reply)
        except urllib.error.HTTPError as error:
            raise OSError(f"{self.name} failed: {error.read()!r}") from None
        return value

    def seconds(self, ids: list[int], count: int) -> float:
        start = time.monotonic()
        body = self.fields | {"prompt": ids, "max_tokens": count}
        usage = self.post("/v1/completions", body)["usage"]
        expect(usage["completion_tokens"] == count, f"the response ended early: {usage}")
        return time.monotonic() - start

    def is_warm(self) -> bool:
        try:
            return self.seconds(list(range(300, 556)), 1) > 0
        except OSError:
            return False


def compare(servers: list[Server], depths: list[int]) -> None:
    text = "".join(path.read_text() for path in sorted((ROOT / "docs/using").glob("*.md")))
    ids = servers[1].post("/tokenize", {"content": text})["tokens"]
    expect(len(ids) >= max(depths), f"the docs have only {len(ids)} tokens")
    # The peer fails on a response that is not UTF-8, as those of random weights can be.
    words = servers[1].post("/tokenize", {"content": __doc__})["tokens"]
    servers[1].fields["logit_bias"] = {str(word): 100 for word in words}
    spent = [0.0, 0.0]
    for depth in sorted({*range(TURN, max(depths), TURN), *depths}):
        for index, server in enumerate(servers):
            spent[index] += server.seconds(ids[:depth], 1)
        if depth not in depths:
            continue
        rounds = [[server.seconds(ids[:depth], GENERATED) for server in servers] for _ in range(3)]
        decoding = [GENERATED / statistics.median(times) for times in zip(*rounds, strict=True)]
        for name, (own, other) in (("prompt", [depth / t for t in spent]), ("decode", decoding)):
            print(f"{depth:6} {name} {own:7.1f} {other:7.1f} {own / other:5.2f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    for name in ("bored", "peer", "model"):
        parser.add_argument(name)
    parser.add_argument("--depths", default="8192,16384")
    parser.add_argument("--kv-cache", choices=["f16", "q8"], default="f16")
    parser.add_argument("--threads", default="2")
    parser.add_argument("--peer-options", default="-fa on -rtr")
    options = parser.parse_args()
    depths = [int(word) for word in options.depths.split(",")]
    servers = [Server("bored"), Server("the peer")]
    cache = {"f16": "f16", "q8": "q8_0"}[options.kv_cache]
    with tempfile.TemporaryDirectory() as data:
        output_of(options.bored, "model", "import", options.model, "--name", "model", "--data", data)
        with (
            running(options.bored, "serve", "--alone", "--draft", "none", "--data", data,
                    "--listen", f"127.0.0.1:{servers[0].port}", "--threads", options.threads,
                    "--kv-cache", options.kv_cache),
            running(options.peer, "-m", options.model, "-t", options.threads, "-ctk", cache,
                    "-ctv", cache, "-c", str(max(depths) + TURN), "--host", "127.0.0.1",
                    "--port", str(servers[1].port), *options.peer_options.split(), cwd=data),
        ):
            for server in servers:
                until("a server responds", server.is_warm, 120)
            compare(servers, depths)


if __name__ == "__main__":
    main()
