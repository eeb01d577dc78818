#!/usr/bin/env python3
"""Compares a node that reads experts from disk with llama.cpp, whose mapped file the kernel pages.

usage: sudo Scripts/compare/compare-disk.py LLAMA_BENCH [--bored PATH] [--folder DIR] [--threads 2]
       [--model "Qwen3 30B-A3B"] [--tokens 128] [--rounds 2]

Each program runs in turn, from a cold page cache, in a control group that has half as much memory
as the model's file (family_models.py). The node's client runs outside the group, and holds the
embedding and the output head. The node's part of the memory is reduced by the head's size for that.
"""
import argparse
import json
import os
import sys
import tempfile
import time
from pathlib import Path

from family_models import FAMILIES, all_tensors, model_file, vocabulary_size

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import cgroups
from lab.commands import output_of, running

ADDRESS = "127.0.0.1:7791"
# What a node needs beside its weights: the program, its buffers and the KV cache.
OVERHEAD = 100 << 20


def confined(group: Path, byte_count: int, command: list[str]) -> list[str]:
    """Limits a control group, empties the page cache, and wraps a command to run in the group."""
    cgroups.limit_memory(group, byte_count)
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("1")
    return [*cgroups.joining(group), *command]


def theirs(options: argparse.Namespace, group: Path, path: str) -> float:
    # Repacking would copy the weights out of the mapping.
    command = [options.llama_bench, "--model", path, "--threads", str(options.threads), "-p", "0",
               "-n", str(options.tokens), "-r", "2", "--repack", "0", "-o", "jsonl"]
    line = json.loads(output_of(*confined(group, os.path.getsize(path) // 2, command)))
    return float(line["samples_ts"][-1])


def ours(options: argparse.Namespace, group: Path, path: str, data: str) -> float:
    family = FAMILIES[options.model]
    tensors = list(all_tensors(family, vocabulary_size(family)))
    layers = sum(tensor.byte_count for tensor in tensors if tensor.name.startswith("blk."))
    head = sum(tensor.byte_count for tensor in tensors if tensor.name == "output.weight")
    limit = os.path.getsize(path) // 2 - head
    common = ["--data", data, "--model", "shape", "--threads", str(options.threads),
              "--no-local-discovery"]
    node = [options.bored, "node", *common, "--listen", ADDRESS, "--no-port-mapping", "--run",
            "always", "--memory", str(limit - OVERHEAD), "--expert-memory",
            str(100 * (limit - OVERHEAD) // layers)]
    with running(*confined(group, limit, node), stderr=None):
        time.sleep(3)
        for seed in ("1", "2"):
            lines = output_of(
                options.bored, "prompt", *common, "--peer", ADDRESS, "--raw", "--json", "--wait",
                "60", "--draft", "none", "--temperature", "100", "--seed", seed, "--max-tokens",
                str(options.tokens), "A")
    return float(json.loads(lines.splitlines()[-1])["stats"]["tokensPerSecond"])


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("llama_bench")
    parser.add_argument("--bored", default=".build/release/bored")
    parser.add_argument("--folder", default="/tmp/bored-compare")
    parser.add_argument("--model", default="Qwen3 30B-A3B")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--tokens", type=int, default=128)
    parser.add_argument("--rounds", type=int, default=2)
    options = parser.parse_args()
    path = model_file(options.folder, options.model)
    with cgroups.parents(f"bored-{os.getpid()}") as parents:
        if "memory" not in parents:
            sys.exit("This needs a memory cgroup. See Scripts/README.md.")
        group = parents["memory"] / "programs"
        group.mkdir()
        with tempfile.TemporaryDirectory(dir=options.folder) as data:
            output_of(options.bored, "model", "import", path, "--name", "shape", "--data", data)
            for _ in range(options.rounds):
                own, other = ours(options, group, path, data), theirs(options, group, path)
                print(f"{own:.1f} tokens/s, llama.cpp {other:.1f}: {own / other:.2f} times",
                      flush=True)


if __name__ == "__main__":
    main()
