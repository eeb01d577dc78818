#!/usr/bin/env python3
"""Runs `bored bench` and llama.cpp in turn on random models in the shapes of today's families.

usage: Scripts/compare/compare-families.py LLAMA_BENCH [--bored PATH] [--folder DIR] [--threads 2]
       [--rounds 1] [--ik IK_BENCH] [--models "Qwen3.5 0.8B,gpt-oss-20b"]

LLAMA_BENCH is the llama-bench of a llama.cpp that was compiled for this computer. The models of
family_models.py are written to the folder once, 50 GB in all. Each program takes the best of a few
runs, and the best of all rounds. Prints a row of docs/internals/benchmarks.md for each model: our
tokens per second divided by llama.cpp's, then both, and the share of the memory bandwidth that our
decoding uses. With the llama-bench of ik_llama.cpp, the faster peer counts in each test.
"""
import argparse
import json
import re
import subprocess
import sys
import time

from family_models import FAMILIES, model_file

PROMPTS = (32, 128, 512)


def run(command: list[str]) -> list[str]:
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode:
        raise RuntimeError(f"{command[0]} failed: {done.stderr.strip()[-2000:]}")
    # The system takes some seconds to clear the memory of a process that has ended.
    time.sleep(3)
    return done.stdout.splitlines()


def ours(options: argparse.Namespace, path: str) -> dict[str, float]:
    lines = run([options.bored, "bench", path, "--threads", str(options.threads), "--tokens",
                 str(options.tokens), "--json"])
    tests = {line["test"]: line for line in map(json.loads, lines)}
    return {"share": tests["decode"]["shareOfLimit"]} | {
        test: line["tokensPerSecond"] for test, line in tests.items()}


def theirs(options: argparse.Namespace, path: str, *program: str) -> dict[str, float]:
    lines = run([*program, "--model", path, "--threads", str(options.threads), "-r", "2",
                 "-p", ",".join(map(str, PROMPTS)), "-n", str(options.tokens), "-o", "json"])
    return {"decode" if line["n_gen"] else f"prefill {line['n_prompt']}": max(line["samples_ts"])
            for line in json.loads("".join(lines[lines.index("["):]))}


def compare(options: argparse.Namespace, name: str) -> None:
    best: list[dict[str, float]] = [{}, {}]
    # llama.cpp runs ternary models from their Q2_0 files.
    paths = [model_file(options.folder, own) for own in (name, re.sub(r" PT?Q._0", " Q2_0", name))]
    for _ in range(options.rounds):
        results = [ours(options, paths[0]), theirs(options, paths[1], options.llama_bench)]
        if options.ik:
            results.append(theirs(options, paths[0], options.ik, "-rtr", "1", "-thp", "1"))
        print(name, *results, sep="\n  ", file=sys.stderr)
        for speeds, result in zip((best[0], best[1], best[1]), results):
            for test, speed in result.items():
                speeds[test] = max(speeds.get(test, 0), speed)
    own, other = best
    tests = [f"prefill {count}" for count in PROMPTS]
    prompts = ", ".join(f"{own[test] / other[test]:.2f}" for test in tests)
    speeds_of = [", ".join(f"{one[test]:.0f}" for test in tests) + f"; {one['decode']:.1f}"
                 for one in best]
    family = FAMILIES[name]
    print(f"| {name}, {family.written} of {family.layers} layers | {prompts} | "
          f"{own['decode'] / other['decode']:.2f} | {speeds_of[0]} | {speeds_of[1]} | "
          f"{own['share']:.2f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("llama_bench")
    parser.add_argument("--ik")
    parser.add_argument("--bored", default=".build/release/bored")
    parser.add_argument("--folder", default="/tmp/bored-compare")
    parser.add_argument("--threads", type=int, default=2)
    parser.add_argument("--tokens", type=int, default=32)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--models", default=",".join(FAMILIES))
    options = parser.parse_args()
    print("| model | prompts of 32, 128, 512 | one token | `bored bench`, tokens/s | peer | "
          "bandwidth |")
    print("| --- | --- | ---: | --- | --- | ---: |")
    for name in options.models.split(","):
        try:
            compare(options, name)
        except RuntimeError as error:
            print(f"{name}: {error}", file=sys.stderr)


if __name__ == "__main__":
    main()
