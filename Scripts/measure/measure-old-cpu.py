#!/usr/bin/env python3
"""Times responses with and without a computer that lacks AVX2 in the fleet.

usage: Scripts/measure/measure-old-cpu.py BORED MODEL

`desk` has one core and MODEL to import. `attic` has the other core and the sse4 kernels, and is
turned on and off in turns. Prompts come from `desk`. Needs root.
"""

import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.computers import Hardware
from lab.core import Lab, command
from lab.household import CABLE
from lab.isolation import isolated
from lab.waiting import until

# The number of concurrent requests, and the words in each prompt.
LOADS = {"a short prompt": (1, 10), "a long prompt": (1, 1200), "four at once": (4, 50)}
ROUND_COUNT = 5


def seconds(lab: Lab, request_count: int, word_count: int) -> float:
    def ask(_: int) -> str:
        # The first word keeps it out of the prefix cache.
        text = f"{time.monotonic_ns() % 10**6:06} " + "one two three four five " * (word_count // 5)
        return command(
            lab, "desk", "prompt", text, "--model", "m", "--raw", "--temperature", "0",
            "--draft", "none", "--max-tokens", "32")

    began = time.monotonic()
    with ThreadPoolExecutor(request_count) as pool:
        list(pool.map(ask, range(request_count)))
    return time.monotonic() - began


def run(lab: Lab, model: str) -> None:
    for core, machine in enumerate(("desk", "attic")):
        lab.add_computer(machine, Hardware(cores=[core], link=CABLE))
    command(lab, "desk", "model", "import", model, "--name", "m")
    lab.spawn_node("desk").await_event("ready")
    code = command(lab, "desk", "invite")
    seconds(lab, 1, 10)
    ratios: dict[str, list[float]] = {name: [] for name in LOADS}
    for _ in range(ROUND_COUNT):
        alone = {name: seconds(lab, *load) for name, load in LOADS.items()}
        attic = lab.spawn_node("attic", "--kernel", "sse4", "--join", code)
        until("attic has joined", lambda: len(lab.reached("desk")) == 2)
        attic.await_event("ready")
        for name, load in LOADS.items():
            ratios[name].append(seconds(lab, *load) / alone[name])
        ticks = Path(f"/proc/{attic.process.pid}/stat").read_text().split()[13:15]
        print(f"attic used {sum(map(int, ticks)) / 100:.1f} CPU seconds")
        attic.stop()
    for name, each in ratios.items():
        rounds = " ".join(f"{ratio:.2f}" for ratio in each)
        print(f"{name}: {statistics.median(each):.2f} times as long with attic ({rounds})")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with isolated("tc"), Lab(Path(sys.argv[1])) as one:
        run(one, sys.argv[2])
