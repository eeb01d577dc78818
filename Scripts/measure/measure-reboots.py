#!/usr/bin/env python3
"""Times a long conversation's next turn after all three of its computers have lost power.

usage: Scripts/measure/measure-reboots.py BORED GGUF [TOKENS]

Each computer has three quarters of the model's size in memory. The history has TOKENS random tokens
(default 16,000), and the next turn 100 more. Needs root, 5 GB more memory than the model's size,
and disk space for two more copies plus 20 GB.
"""

import random
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON
from lab.computers import Hardware
from lab.core import Lab
from lab.errors import expect
from lab.household import CABLE, MACHINES, Household, check, forget_pages
from lab.isolation import isolated


def first_token(home: Household, what: str, ids: list[int]) -> JSON:
    start = time.monotonic()
    body = {"model": "big", "prompt": ids, "temperature": 0, "max_tokens": 1, "logprobs": 5}
    reply = home.call("desk", "/v1/completions", body)
    expect("usage" in reply, f"{what} failed: {reply}")
    cached = reply["usage"]["prompt_tokens_details"]["cached_tokens"]
    print(f"{what}: {time.monotonic() - start:.1f} s, {cached} of {len(ids)} cached", flush=True)
    choice: JSON = reply["choices"][0]
    return choice


def measure(lab: Lab, model: Path, count: int) -> None:
    home = Household(lab, [Hardware(model.stat().st_size // 4 * 3, link=CABLE)] * 3)
    home.run("bench", "model", "import", str(model), "--name", "big")
    print("imported", flush=True)
    home.join()
    home.serve("desk")
    ids = random.Random(1).choices(range(300, 10_000), k=count + 100)
    first_token(home, "copying and loading", [299])
    first_token(home, "the first turn", ids[:count])
    expected = first_token(home, "the next turn", ids)
    for machine in MACHINES:
        lab.computers[machine].stop()
        for path in Path(lab.data(machine), "kv-cache").iterdir():
            forget_pages(path)
    for machine in MACHINES:
        home.boot(machine)
    home.await_all()
    home.serve("desk")
    first_token(home, "loading after the power cut", [299])
    check("with the same logprobs", first_token(home, "the next turn again", ids) == expected)


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    with isolated("tc", "curl"), Lab(Path(sys.argv[1]), ROOT / ".build/reboot-logs") as lab:
        measure(lab, Path(sys.argv[2]).resolve(), int(sys.argv[3]) if sys.argv[3:] else 16_000)


if __name__ == "__main__":
    main()
