#!/usr/bin/env python3
"""Times `bored batch` on one node and on two, in turns, and measures what a request costs a client.

usage: Scripts/measure/measure-batches.py BORED MODEL [REQUESTS [ROUNDS]]

Each node has its own core, and the client shares them. Needs root.
"""

import json
import random
import resource
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import output
from lab.computers import Hardware
from lab.core import Lab, command
from lab.isolation import isolated
from lab.nodes import PORT
from lab.waiting import until

WORDS = ("river", "engine", "winter", "garden", "letter", "market", "signal", "bridge", "teacher")


def run_batch(lab: Lab, peer: str, url: str, bodies: list[dict[str, object]]) -> None:
    source, results = lab.directory / "in.jsonl", lab.directory / "out.jsonl"
    source.write_text("".join(json.dumps({
        "custom_id": str(number), "method": "POST", "url": url, "body": {"model": "m", **body},
    }) + "\n" for number, body in enumerate(bodies)))
    results.unlink(missing_ok=True)
    output(lab.run(
        "client", "batch", str(source), "--output", str(results), "--peer", peer, "--threads", "1",
        "--data", lab.data("client"), seconds=3600))


def seconds(lab: Lab, peer: str, count: int) -> float:
    """The prompts are new each time, so only the system prompt is cached."""
    texts = [f"Tell a story of {' '.join(random.choices(WORDS, k=30))}" for _ in range(count)]
    began = time.monotonic()
    run_batch(lab, peer, "/v1/chat/completions", [
        {"max_tokens": 24, "messages": [{"role": "user", "content": text}]} for text in texts])
    return time.monotonic() - began


def costs(lab: Lab, peer: str, count: int) -> tuple[int, float]:
    """The client's bytes and CPU seconds for a batch of prompts of 500 tokens and responses of 100."""
    def totals() -> tuple[int, float]:
        rows = [line.split() for line in lab.shell("client", "cat /proc/net/dev").splitlines()[2:]]
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return sum(int(row[1]) + int(row[9]) for row in rows), usage.ru_utime + usage.ru_stime

    before = totals()
    # The bias keeps a response from ending early.
    run_batch(lab, peer, "/v1/completions", [
        {"prompt": " ".join(random.choices(WORDS, k=500)), "max_tokens": 100,
         "logit_bias": {"20000": 100}} for _ in range(count)])
    after = totals()
    return after[0] - before[0], after[1] - before[1]


def run(lab: Lab, model: str, count: int = 192, round_count: int = 3) -> None:
    lab.add_computer("client")
    for core, name in enumerate(("one", "two")):
        lab.add_computer(name, Hardware(cores=[core]))
    for name in lab.computers:
        command(lab, name, "model", "import", model, "--name", "m")
    peer = f"{lab.computers['one'].address}:{PORT}"
    lab.spawn_node("one", "--model", "m").await_event("ready")
    # The difference leaves out what starting the client costs.
    few, many = costs(lab, peer, 16), costs(lab, peer, 48)
    print(f"a request of 500 + 100 tokens moves {(many[0] - few[0]) / 32_000:.1f} kB, and takes "
          f"{(many[1] - few[1]) / 0.032:.1f} ms of the client's CPU", flush=True)
    ratios = []
    for _ in range(round_count):
        one = seconds(lab, peer, count)
        second = lab.spawn_node("two", "--model", "m", "--peer", peer)
        second.await_event("ready")
        until("two nodes", lambda: len(lab.reached("client", "--peer", peer)) == 2)
        two = seconds(lab, peer, count)
        second.stop()
        ratios.append(one / two)
        print(f"one node {one:.1f} s, two nodes {two:.1f} s: {ratios[-1]:.2f}")
    if ratios:
        print(f"two nodes are {statistics.median(ratios):.2f} times as fast")


if __name__ == "__main__":
    if not 3 <= len(sys.argv) <= 5:
        sys.exit(__doc__)
    with isolated(), Lab(Path(sys.argv[1])) as site:
        run(site, sys.argv[2], *map(int, sys.argv[3:]))
