#!/usr/bin/env python3
"""Compares the speed of `bored node` and `bored serve` with that of `bored bench`.

usage: Scripts/measure/measure-services.py BORED MODEL [NODE_OPTION...]

Both get a prompt of 512 tokens and generate 32, in alternating rounds. The services are timed as
`bored bench` times itself: by the best of four prompts, and by the median token. MODEL is what
`bored model import` takes. Needs root.
"""

import itertools
import json
import random
import statistics
import sys
import time
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import output_of, running
from lab.errors import expect
from lab.isolation import isolated
from lab.waiting import until

ROUND_COUNT, PROMPT_COUNT, GENERATED_COUNT = 5, 512, 32
CHANCE = random.Random(1)
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def arrivals(prompt_count: int, token_count: int) -> list[float]:
    """The seconds after which each part of the response to a new prompt arrives."""
    body = {
        "model": "model", "prompt": CHANCE.choices(range(300, 20_000), k=prompt_count),
        "max_tokens": token_count, "temperature": 0, "ignore_eos": True, "stream": True}
    request = urllib.request.Request(
        "http://127.0.0.1:7777/v1/completions", json.dumps(body).encode(),
        {"Content-Type": "application/json"})
    began = time.monotonic()
    with OPENER.open(request, timeout=600) as reply:
        times = [time.monotonic() - began for line in reply if b'"choices"' in line]
    expect(bool(times), "the server sent no response")
    return times


def is_ready() -> bool:
    try:
        return bool(arrivals(16, 1))
    except OSError:
        return False


def served() -> tuple[float, float]:
    seconds = min(arrivals(PROMPT_COUNT, 1)[0] for _ in range(4))
    gaps = [end - start for start, end in itertools.pairwise(arrivals(16, GENERATED_COUNT))]
    return PROMPT_COUNT / seconds, 1 / statistics.median(gaps)


def benched(bored: str, data: Path) -> tuple[float, float]:
    lines = map(json.loads, output_of(bored, "bench", "model", "--data", data, "--json").splitlines())
    speeds = {line["test"]: line["tokensPerSecond"] for line in lines}
    # The system takes some seconds to clear the memory of a process that has ended.
    time.sleep(3)
    return speeds[f"prefill {PROMPT_COUNT}"], speeds["decode"]


def run(bored: str, model: str, options: list[str], data: Path) -> None:
    output_of(bored, "model", "import", model, "--name", "model", "--data", data)
    with running(bored, "node", "--run", "always", "--data", data, *options):
        time.sleep(3)
        with running(bored, "serve", "--draft", "none", "--data", data):
            until("the server responds", is_ready, 120)
            rounds = [zip(served(), benched(bored, data), strict=True) for _ in range(ROUND_COUNT)]
    for name, pairs in zip(("prompt", "generation"), zip(*rounds, strict=True), strict=True):
        ratio = statistics.median(own / other for own, other in pairs)
        speeds = ", ".join(f"{own:.1f} against {other:.1f}" for own, other in pairs)
        print(f"{name}: {ratio:.2f} of bored bench ({speeds} tokens/s)")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    with isolated() as work:
        run(sys.argv[1], sys.argv[2], sys.argv[3:], work / "data")
