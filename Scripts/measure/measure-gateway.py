#!/usr/bin/env python3
"""Measures `bored serve` beside `bored prompt`, `bored bench` and llama.cpp's server.

usage: Scripts/measure/measure-gateway.py [--bored PATH] [--folder DIR] [--shape llama-110m]
       [--type Q8_0] [--streams 16] [--tokens 96] [--rounds 3] [--llama PYTHON]

A node with a whole random model and a gateway beside it answer over loopback. Two figures:

- the time to the first text of a prompt that the node has seen before, through the gateway and by
  `bored prompt --as NAME`;
- tokens per second of all streams together, beside `bored bench` with so many requests at once.

With --llama, an interpreter that has the package xllamacpp, llama.cpp's server answers the same
requests with the same file. All take turns, and the best round of each counts.
"""
import argparse
import concurrent.futures
import contextlib
import importlib.util
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from lab.commands import Process, running

PROMPT = " ".join(f"t{number}" for number in range(1, 120))
LLAMA_SERVER = """
import sys, threading, xllamacpp as x
params = x.CommonParams()
params.model.path, params.n_parallel, params.port = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
params.verbosity = -1
params.n_ctx = 1024 * int(sys.argv[2])
server = x.Server(params)
print(server.listening_address, flush=True)
threading.Event().wait()
"""


def model_file(folder: str, shape: str, kind: str) -> str:
    """A random model, written once by the script that compares `bored bench` with llama-bench."""
    path = f"{folder}/{shape}-{kind}.gguf"
    if not os.path.exists(path):
        place = pathlib.Path(__file__).resolve().parents[1] / "compare/compare-llama.py"
        spec = importlib.util.spec_from_file_location("compare_llama", place)
        assert spec and spec.loader
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        module.write_model(path, module.SHAPES[shape], kind)
    return path


def ask(address: str, prompt: str, seed: int, count: int) -> tuple[float, float, int]:
    """Streams an answer: when its first text came, when its last, and how many pieces it had."""
    body = {"model": "measured", "prompt": prompt, "max_tokens": count, "seed": seed, "stream": True,
            "temperature": 1, "top_k": 40, "logit_bias": {"2": -100}}
    request = urllib.request.Request(
        address + "/v1/completions", json.dumps(body).encode(),
        {"Content-Type": "application/json"})
    first, last, pieces = 0.0, 0.0, 0
    with urllib.request.urlopen(request, timeout=300) as answer:
        for line in answer:
            if not line.startswith(b"data: {"):
                continue
            last = time.monotonic()
            first = first or last
            pieces += 1
    return first, last, pieces


def first_text(address: str) -> float:
    begin = time.monotonic()
    return ask(address, PROMPT, 1, 1)[0] - begin


def throughput(address: str, streams: int, count: int) -> float:
    """Tokens per second, from the moment when every stream has begun until the first one ends."""
    with concurrent.futures.ThreadPoolExecutor(streams) as pool:
        begin = time.monotonic()
        answers = list(pool.map(lambda seed: ask(address, "t1", seed, count), range(streams)))
    begin = min(first for first, _, _ in answers)
    return streams * count / (max(last for _, last, _ in answers) - begin)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--bored", default=".build/release/bored")
    parser.add_argument("--folder", default=tempfile.gettempdir())
    parser.add_argument("--shape", default="llama-110m")
    parser.add_argument("--type", default="Q8_0")
    parser.add_argument("--streams", type=int, default=16)
    parser.add_argument("--tokens", type=int, default=96)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--llama")
    options = parser.parse_args()
    file = model_file(options.folder, options.shape, options.type)
    stack = contextlib.ExitStack()

    def start(*words: str) -> Process:
        return stack.enter_context(running(*words, stdout=subprocess.PIPE, stderr=None))

    with tempfile.TemporaryDirectory() as data, stack:
        node = ["--data", data + "/node", "--swarm", data]
        subprocess.run([options.bored, "model", "import", file, "--name", "measured",
                        "--data", data + "/node"], check=True, stdout=subprocess.DEVNULL)
        start(options.bored, "node", "--listen", "127.0.0.1:7797", "--run", "always",
              "--model", "measured", "--cache", "4G", *node)
        peer = ["--peer", "127.0.0.1:7797", "--swarm", data, "--wait", "60"]
        serve = start(options.bored, "serve", "--json", "--listen", "127.0.0.1:0", "--model",
                      "measured", "--data", data + "/gateway", *peer)
        assert serve.stdout
        ours = json.loads(serve.stdout.readline())["listening"]
        servers = {"bored serve": ours}
        if options.llama:
            other = start(options.llama, "-c", LLAMA_SERVER, file, str(options.streams), "7798")
            assert other.stdout
            servers["llama.cpp"] = other.stdout.readline().strip()
        compare(options, data, peer, servers)


def compare(options: Any, data: str, peer: list[str], servers: dict[str, str]) -> None:
    prompt = [options.bored, "prompt", PROMPT, "--raw", "--max-tokens", "1", "--model", "measured",
              "--as", "measurer", "--json", "--data", data + "/prompt", *peer]
    bench = [options.bored, "bench", "measured", "--data", data + "/node", "--json", "--tokens",
             str(options.tokens), "--requests", str(options.streams)]
    first: dict[str, float] = {}
    speed: dict[str, float] = {}
    for server in servers.values():
        ask(server, PROMPT, 1, 1)
    subprocess.run(prompt, check=True, stdout=subprocess.DEVNULL)
    for _ in range(options.rounds):
        for name, server in servers.items():
            first[name] = min(first.get(name, 1e9), first_text(server))
            speed[name] = max(
                speed.get(name, 0), throughput(server, options.streams, options.tokens))
        begin = time.monotonic()
        subprocess.run(prompt, check=True, stdout=subprocess.DEVNULL)
        first["bored prompt"] = min(first.get("bored prompt", 1e9), time.monotonic() - begin)
        lines = subprocess.run(bench, check=True, stdout=subprocess.PIPE, text=True).stdout
        last = json.loads(lines.strip().splitlines()[-1])
        speed["bored bench"] = max(speed.get("bored bench", 0), float(last["tokensPerSecond"]))
    for name, seconds in first.items():
        print(f"first text by {name}: {seconds * 1000:.1f} ms")
    for name, tokens in speed.items():
        print(f"{options.streams} streams by {name}: {tokens:.0f} tokens/s")


if __name__ == "__main__":
    main()
