#!/usr/bin/env python3
"""Measures speculative decoding where it can gain little, relative to `--draft none`.

usage: Scripts/measure/measure-draft-costs.py TARGET.gguf DRAFTER.gguf [--bored PATH] [--rounds 5]
       [--only alone|chain|crowd]

The cases are one computer, a chain of three nodes on loopback, and 16 requests on that chain. A
useless drafter is made by shifting the draft model's embeddings. Each setting has its own
`bored serve`. They take turns with the same prompts, and must give the same texts. Needs numpy and
gguf.
"""
# mypy: disable-error-code="import-not-found"
import argparse
import concurrent.futures
import contextlib
import json
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import gguf
import numpy

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import running

SUBJECTS = ["tides", "bread", "glaciers", "chess", "volcanoes", "inflation", "bees", "railways",
            "vaccines", "jazz", "comets", "concrete", "maps", "sleep", "radio", "rivers"]
QUESTIONS = ["Explain {} to a child.", "Write a story about {}.", "What is the history of {}?",
             "List some facts about {}.", "Write a poem about {}."]


def make_useless(source: str, target: str) -> None:
    shutil.copy(source, target)
    for tensor in gguf.GGUFReader(target, "r+").tensors:
        if tensor.name == "token_embd.weight":
            tensor.data[:] = numpy.roll(tensor.data, 1000, axis=0)


def ask(address: str, prompt: str, count: int) -> tuple[str, list[float]]:
    """A response's text, and when each of its chunks came."""
    body = {"model": "target", "messages": [{"role": "user", "content": prompt}],
            "max_tokens": count, "temperature": 0, "stream": True}
    request = urllib.request.Request(
        address + "/v1/chat/completions", json.dumps(body).encode(),
        {"Content-Type": "application/json"})
    text, times = "", []
    with urllib.request.urlopen(request, timeout=300) as response:
        for line in response:
            if not line.startswith(b"data: {"):
                continue
            if part := json.loads(line[6:])["choices"][0]["delta"].get("content"):
                text += part
                times.append(time.monotonic())
    return text, times


def generate(address: str, prompts: list[str], count: int) -> tuple[list[str], float]:
    """The texts of concurrent responses, and the time from their first token to their last."""
    with concurrent.futures.ThreadPoolExecutor(len(prompts)) as pool:
        answers = list(pool.map(lambda prompt: ask(address, prompt, count), prompts))
    times = [moment for _, moments in answers for moment in moments]
    return [text for text, _ in answers], max(times) - min(times)


def compare(case: str, servers: dict[str, str], stream_count: int, round_count: int) -> None:
    ratios: dict[str, list[float]] = {draft: [] for draft in servers if draft != "none"}
    for address in servers.values():
        ask(address, "Hello!", 2)
    for number in range(round_count):
        question = QUESTIONS[number % len(QUESTIONS)]
        prompts = [question.format(SUBJECTS[(number + index) % len(SUBJECTS)])
                   for index in range(stream_count)]
        results = {draft: generate(servers[draft], prompts, 100 if stream_count == 1 else 40)
                   for draft in sorted(servers, reverse=number % 2 == 1)}
        for draft, own in ratios.items():
            if results[draft][0] != results["none"][0]:
                sys.exit(f"{case}: --draft {draft} changed a text")
            own.append(results["none"][1] / results[draft][1])
    for draft, own in ratios.items():
        print(f"{case}, --draft {draft}: {statistics.median(own):.2f} "
              f"({min(own):.2f} to {max(own):.2f})", flush=True)


def measure(options: argparse.Namespace, data: str, case: str, drafts: list[str]) -> None:
    with contextlib.ExitStack() as stack:
        def start(name: str, *words: str) -> subprocess.Popen[str]:
            own = f"{data}/{case}-{name}"
            subprocess.run(["cp", "-al", data + "/store", own], check=True)
            subprocess.run(["rm", "-f", own + "/key"], check=True)
            return stack.enter_context(running(
                options.bored, *words, "--model", "target", "--data", own, stdout=subprocess.PIPE))

        place = ["--alone"]
        if case != "alone":
            place = ["--peer", "127.0.0.1:7791", "--swarm", data]
            layer_count = gguf.GGUFReader(options.target).fields["llama.block_count"].contents()
            for number in range(1, 4):
                start(str(number), "node", "--listen", f"127.0.0.1:779{number}", "--run", "always",
                      "--layers", str(-(-layer_count // 3)), "--threads", "1", *place)
            place += ["--wait", "120", "--check", "none", "--threads", "1"]
        servers = {}
        for draft in ["none", *drafts]:
            server = start(
                draft, "serve", "--json", "--listen", "127.0.0.1:0", "--draft", draft, *place)
            assert server.stdout
            servers[draft] = json.loads(server.stdout.readline())["listening"]
        compare(case, servers, 16 if case == "crowd" else 1, options.rounds)


def main() -> None:
    cases = {"alone": ["auto", "useless", "drafter"], "chain": ["useless"], "crowd": ["auto"]}
    parser = argparse.ArgumentParser()
    parser.add_argument("target", help="a model of the llama architecture")
    parser.add_argument("drafter")
    parser.add_argument("--bored", default=".build/release/bored")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=cases)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as data:
        make_useless(options.drafter, data + "/useless.gguf")
        for case in [options.only] if options.only else cases:
            files = {"target": options.target, "drafter": options.drafter}
            # Otherwise `auto` could choose it.
            if "useless" in cases[case]:
                files["useless"] = data + "/useless.gguf"
            shutil.rmtree(data + "/store", ignore_errors=True)
            for name, file in files.items():
                subprocess.run(
                    [options.bored, "model", "import", file, "--name", name, "--data",
                     data + "/store"], check=True, capture_output=True)
            measure(options, data, case, cases[case])


if __name__ == "__main__":
    main()
