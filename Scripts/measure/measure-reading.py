#!/usr/bin/env python3
"""Times a prompt on one computer, and on two that read it together.

usage: Scripts/measure/measure-reading.py BORED MODEL [TOKENS]

`desk` has one core and MODEL to import. `attic` has the other core, and is paused in turns. The
prompts come from `desk`, and have about TOKENS tokens, 850 by default. Needs root.
"""

import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.computers import Hardware
from lab.core import Lab, command
from lab.household import CABLE
from lab.isolation import isolated
from lab.waiting import until

# A virtual core's speed can change by half from one prompt to the next.
ROUND_COUNT = 15


def seconds(lab: Lab, token_count: int) -> float:
    # Lets the nodes hear of a pause or its end.
    time.sleep(3)
    # The first word keeps it out of the prefix cache.
    text = f"{time.monotonic_ns() % 10**5:05}" + " one two three four five" * (token_count // 5 - 1)
    began = time.monotonic()
    command(lab, "desk", "prompt", text, "--model", "m", "--raw", "--max-tokens", "1")
    return time.monotonic() - began


def run(lab: Lab, model: str, token_count: int) -> None:
    for core, machine in enumerate(("desk", "attic")):
        lab.add_computer(machine, Hardware(cores=[core], link=CABLE))
    command(lab, "desk", "model", "import", model, "--name", "m")
    lab.spawn_node("desk").await_event("ready")
    seconds(lab, 10)
    attic = lab.spawn_node("attic", "--join", command(lab, "desk", "invite"))
    until("attic has joined", lambda: len(lab.reached("desk")) == 2)
    attic.await_event("ready")
    print(f"while attic copies its layers: {seconds(lab, token_count):.1f} s")
    # Once the prompt has ended, attic copies the other layers too, to help with their matmuls.
    time.sleep(20)
    ratios = []
    for _ in range(ROUND_COUNT):
        together = seconds(lab, token_count)
        command(lab, "attic", "pause")
        alone = seconds(lab, token_count)
        command(lab, "attic", "resume")
        print(f"one computer: {alone:.1f} s; two: {together:.1f} s")
        ratios.append(alone / together)
    low, median, high = statistics.quantiles(ratios)
    print(f"two are {median:.2f} times as fast (quartiles {low:.2f} and {high:.2f})")


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    with isolated("tc"), Lab(Path(sys.argv[1])) as one:
        run(one, sys.argv[2], int(sys.argv[3]) if len(sys.argv) == 4 else 850)
