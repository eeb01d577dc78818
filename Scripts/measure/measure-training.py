#!/usr/bin/env python3
"""Measures how `bored train` scales from one single-threaded worker on loopback to two.

Set BORED to the program to measure. It needs two idle cores, which the client shares with the
workers. The time is that of the whole command, and both runs must write the same adapter.
"""

import argparse
import importlib
import json
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

jobs = importlib.import_module("measure-jobs")
BORED = jobs.example_job.find_bored()


def train(folder: Path, peer: str, options: list[str]) -> tuple[float, str]:
    """Returns the seconds that a run takes, and the hash of its adapter."""
    command = [BORED, "train", "model", "--examples", str(folder / "text.txt"), "--json"]
    command += ["--output", tempfile.mkdtemp(dir=folder), "--data", str(folder / "client")]
    command += ["--peer", peer, "--swarm", "jobs", "--peers-only", "--no-local-discovery"]
    command += ["--max-length", "256", "--held-out", "0", *options]
    start = time.monotonic()
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    if run.returncode != 0:
        sys.exit(run.stderr)
    return time.monotonic() - start, json.loads(run.stdout.splitlines()[-1])["sha256"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model", help="a GGUF file or a safetensors directory")
    parser.add_argument("--steps", default="5")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        words = random.Random(1).choices(["red", "green", "blue", "and", "or", "the"], k=20_000)
        (folder / "text.txt").write_text(" ".join(words))
        for data in ("client", "first", "second"):
            command = [BORED, "model", "import", arguments.model, "--name", "model"]
            subprocess.run([*command, "--data", folder / data], capture_output=True, check=True)
        with jobs.worker(folder / "first") as first:
            one, expected = train(folder, first.address, ["--steps", arguments.steps])
            with jobs.worker(folder / "second", first.address):
                two, actual = train(folder, first.address, ["--steps", arguments.steps])
    if actual != expected:
        sys.exit("The two runs wrote different adapters.")
    print(f"one worker {one:.1f} s, two {two:.1f} s: {one / two:.2f} times as fast")


if __name__ == "__main__":
    main()
