#!/usr/bin/env python3
"""Compares the layout that three unequal computers get with layouts that are set by hand.

usage: Scripts/measure/measure-layouts.py BORED

A dense model of 11 GB with random weights is imported on `desk`, which has 10 GiB and a third of the
speed. `laptop` has 4 GiB and Wi-Fi, and `attic` 6 GiB. Needs root, 22 GB of memory and 25 GB of disk.
"""

import contextlib
import dataclasses
import os
import random
import signal
import sys
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.computers import Hardware
from lab.core import Lab
from lab.household import CABLE, MACHINES, PROMPT, Household, check, layout, response
from lab.isolation import isolated
from lab.links import Link

LAYER_COUNT = 31
LONG_PROMPT = (*PROMPT[:-3], "--max-tokens", "24", "--draft", "none", "--json")
WIFI = Link(300, 300, delay=0.002, loss=0.001)
HARDWARE = [
    Hardware(10 << 30, cores=[0], link=CABLE),
    Hardware(4 << 30, cores=[0, 1], link=CABLE),
    Hardware(6 << 30, cores=[0, 1], link=CABLE),
]
BY_HAND = {
    "the fast ones filled to 80%": (8, 9, 14),
    "the fast ones filled to 85%": (6, 10, 15),
    "in proportion to memory": (16, 6, 9),
    "without Wi-Fi": (19, 0, 12),
}
# These computers share their cores, so a helper would only take its leader's.
NO_HELPERS = ("--tensor-parallel", "off")


def throttle(lab: Lab) -> None:
    """Stops `desk`'s node, which has one of two cores, for a third of the time."""
    while True:
        for how, seconds in ((signal.SIGSTOP, 0.005), (signal.SIGCONT, 0.01)):
            with contextlib.suppress(KeyError):
                lab.nodes["desk"].process.send_signal(how)
            time.sleep(seconds)


def speed(home: Household, label: str, expected: str) -> float:
    runs = [response(home.run("desk", *LONG_PROMPT)) for _ in range(3)]
    best: float = max(run["stats"]["tokensPerSecond"] for run in runs)
    stages = layout(runs[-1]["chain"])
    counts = [len(range(*stages.get(home.lab.nodes[each].id, [0]))) for each in MACHINES]
    check(f"{label}: {counts} layers, {best:.2f} tokens/s", runs[-1]["text"] == expected)
    return best


def run(home: Household) -> None:
    home.import_model(LAYER_COUNT, 14_336)
    lab, expected = home.lab, response(home.run("bench", *LONG_PROMPT, "--alone"))["text"]
    threading.Thread(target=throttle, args=[lab], daemon=True).start()
    home.join()
    home.run("desk", *PROMPT)
    stored = [home.pieces(machine) for machine in MACHINES]
    # The emulator of delay and loss is too slow for the copy, so Wi-Fi begins with the restarts.
    lab.computers["laptop"].hardware = dataclasses.replace(HARDWARE[1], link=WIFI)
    for machine in ["laptop", *random.Random(1).choices(MACHINES, k=9)]:
        lab.computers[machine].stop()
        home.boot(machine, *NO_HELPERS)
        home.await_all()
        home.run("desk", "model", "load", "big", "--no-pin")
    own = speed(home, "by default", expected)
    check("ten restarts have copied nothing", stored == [home.pieces(each) for each in MACHINES])
    for machine in MACHINES[1:]:
        for piece in stored[0]:
            with contextlib.suppress(FileExistsError):
                os.link(piece, Path(lab.data(machine), "models/pieces", piece.name))
    for label, counts in BY_HAND.items():
        for machine in MACHINES:
            lab.computers[machine].stop()
        for machine, count in zip(MACHINES, counts, strict=True):
            home.boot(machine, "--memory", f"{count * 339 + 50}M", *NO_HELPERS)
        home.await_all()
        print(f"        the default reaches {own / speed(home, label, expected):.2f} of that")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with isolated("tc"), Lab(Path(sys.argv[1]), ROOT / ".build/layouts-logs") as lab:
        run(Household(lab, HARDWARE))


if __name__ == "__main__":
    main()
