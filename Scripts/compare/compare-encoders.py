#!/usr/bin/env python3
"""Compares embedding and reranking on one core with sentence-transformers and llama.cpp.

usage: PYTHON Scripts/compare/compare-encoders.py BORED MODEL [--llama BUILD GGUF] [--rounds 3]

PYTHON is an interpreter with sentence-transformers. MODEL is the Hugging Face directory of an
embedding model or a cross-encoder. BUILD is a build directory of llama.cpp with llama-bench, and
GGUF is the same model in F16. Prints the tokens per CPU second of each program's best round, and
the largest difference between the results. llama-bench neither tokenizes nor serves HTTP.
"""

# mypy: disable-error-code="import-not-found"

import argparse
import http.client
import json
import os
import random
import re
import resource
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

os.environ.update(OMP_NUM_THREADS="1", MKL_NUM_THREADS="1", TOKENIZERS_PARALLELISM="false")

# Each of these words is one token in the usual vocabularies.
WORDS = ["house", "river", "music", "water", "green", "city", "book", "night", "old", "game"]
QUERY = "old river city"
LENGTHS = [16, 64, 256]
TOKENS_PER_ROUND = 8_192


class Server:
    """A `bored serve` process with one thread and one model, on a loopback port."""

    def __init__(self, bored: str, model: Path, data: str) -> None:
        subprocess.run(
            [bored, "model", "import", model, "--name", "model", "--data", data], check=True,
            capture_output=True)
        options = ["--alone", "--threads", "1", "--listen", "127.0.0.1:0", "--data", data]
        self.process = subprocess.Popen(
            [bored, "serve", *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        for line in self.process.stdout or []:
            if address := re.search(r"127\.0\.0\.1:\d+", line):
                self.address = address[0]
                return
        raise SystemExit("bored serve did not start")

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def post(self, route: str, **fields: Any) -> Any:
        connection = http.client.HTTPConnection(self.address, timeout=600)
        body = json.dumps({"model": "model", **fields})
        connection.request("POST", route, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != 200:
            raise SystemExit(f"{route}: {response.read().decode()}")
        return json.load(response)

    def embed(self, texts: list[str]) -> list[list[float]]:
        return [item["embedding"] for item in self.post("/v1/embeddings", input=texts)["data"]]

    def rerank(self, texts: list[str]) -> list[list[float]]:
        results = self.post("/v1/rerank", query=QUERY, documents=texts)["results"]
        return [[item["relevance_score"]] for item in sorted(results, key=lambda r: r["index"])]


def reference(model: Path, is_reranker: bool) -> Callable[[list[str]], Any]:
    """Loads a model with sentence-transformers, which computes batches of 32 texts."""
    import sentence_transformers
    import torch

    if is_reranker:
        ranker = sentence_transformers.CrossEncoder(
            str(model), device="cpu", activation_fn=torch.nn.Sigmoid())
        return lambda texts: ranker.predict([(QUERY, text) for text in texts])[:, None]
    encoder = sentence_transformers.SentenceTransformer(str(model), device="cpu")
    return partial(encoder.encode, normalize_embeddings=True)


def llama_seconds(build: str, gguf: str, length: int, count: int) -> float:
    """Returns llama-bench's CPU time for `count` inputs, less that of loading the model."""
    def seconds(repetitions: int) -> float:
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        subprocess.run(
            [f"{build}/bin/llama-bench", "-m", gguf, "-t", "1", "-embd", "1", "-n", "0",
             "-p", str(length), "-r", str(repetitions)], check=True, capture_output=True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime

    return seconds(1 + count) - seconds(1)


def compare(options: argparse.Namespace, server: Server) -> None:
    is_reranker = "ForSequenceClassification" in (options.model / "config.json").read_text()
    programs: dict[str, tuple[Callable[[list[str]], Any], Callable[[], float]]] = {
        "bored": (server.rerank if is_reranker else server.embed, server.cpu_seconds),
        "sentence-transformers": (reference(options.model, is_reranker), time.process_time),
    }
    for run, _ in programs.values():
        run(WORDS)
    chance = random.Random(1)
    for length in LENGTHS:
        word_count = length - (3 + len(QUERY.split()) if is_reranker else 2)
        count = TOKENS_PER_ROUND // length
        texts = [" ".join(chance.choices(WORDS, k=word_count)) for _ in range(count)]
        times: dict[str, list[float]] = {}
        results = {}
        for _ in range(options.rounds):
            for name, (run, clock) in programs.items():
                start = clock()
                results[name] = run(texts)
                times.setdefault(name, []).append(clock() - start)
            if options.llama:
                build, gguf = options.llama
                times.setdefault("llama.cpp", []).append(llama_seconds(build, gguf, length, count))
        difference = max(
            abs(a - b) for rows in zip(*results.values()) for a, b in zip(*rows, strict=True))
        rates = [f"{name} {TOKENS_PER_ROUND / min(own):,.0f}" for name, own in times.items()]
        print(f"{length} tokens: {', '.join(rates)}; difference {difference:.5f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bored")
    parser.add_argument("model", type=Path)
    parser.add_argument("--llama", nargs=2, metavar=("BUILD", "GGUF"))
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as data:
        server = Server(options.bored, options.model, data)
        try:
            compare(options, server)
        finally:
            server.process.terminate()
            server.process.wait()


if __name__ == "__main__":
    main()
