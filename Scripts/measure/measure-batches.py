#!/usr/bin/env python3
"""Times `bored batch` on one node and on two, in turns.

usage: Scripts/measure/measure-batches.py BORED MODEL [REQUESTS [ROUNDS]]

Each node has its own core, of which it may use 60%. The client, which computes the output head,
stands for a third computer with the rest. Needs root and the CPU controller of cgroup v1.
"""

import json
import random
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import cgroups
from lab.commands import output
from lab.computers import Hardware
from lab.core import Lab, command
from lab.isolation import isolated
from lab.nodes import PORT
from lab.waiting import until

WORDS = ("river", "engine", "winter", "garden", "letter", "market", "signal", "bridge", "teacher")


def seconds(lab: Lab, peer: str, count: int) -> float:
    """The prompts are new each time, so only the system prompt is cached."""
    source, results = lab.directory / "in.jsonl", lab.directory / "out.jsonl"
    source.write_text("".join(json.dumps({
        "custom_id": str(number), "method": "POST", "url": "/v1/chat/completions",
        "body": {"model": "m", "max_tokens": 24, "messages": [{
            "role": "user", "content": f"Tell a story of {' '.join(random.choices(WORDS, k=30))}",
        }]},
    }) + "\n" for number in range(count)))
    results.unlink(missing_ok=True)
    began = time.monotonic()
    output(lab.run(
        "client", "batch", str(source), "--output", str(results), "--peer", peer, "--threads", "1",
        "--data", lab.data("client"), seconds=3600))
    return time.monotonic() - began


def run(lab: Lab, model: str, count: int = 192, round_count: int = 3) -> None:
    lab.add_computer("client")
    for core, name in enumerate(("one", "two")):
        quota = lab.cleanup.enter_context(cgroups.cpu_quota(name, 0.6))
        lab.add_computer(name, Hardware(cores=[core])).limits += cgroups.joining(quota)
    for name in lab.computers:
        command(lab, name, "model", "import", model, "--name", "m")
    peer = f"{lab.computers['one'].address}:{PORT}"
    lab.spawn_node("one", "--model", "m").await_event("ready")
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
    print(f"two nodes are {statistics.median(ratios):.2f} times as fast")


if __name__ == "__main__":
    if not 3 <= len(sys.argv) <= 5:
        sys.exit(__doc__)
    with isolated(), Lab(Path(sys.argv[1])) as site:
        run(site, sys.argv[2], *map(int, sys.argv[3:]))
