#!/usr/bin/env python3
"""Times `bored audit` against generating the record's response, in alternating rounds.

usage: Scripts/measure/measure-records.py BORED MODEL [OPTION...]

MODEL is a model to import. The options, such as --threads 1, go to both commands. A time is that of
the whole process, which loads the model too.
"""

import json
import resource
import statistics
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import output_of

TOKENS, ROUNDS = 200, 5


def seconds(*command: str) -> tuple[float, float]:
    """The elapsed time and the CPU time."""
    def spent() -> float:
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

    start, before = time.monotonic(), spent()
    output_of(*command)
    return time.monotonic() - start, spent() - before


def main(bored: str, model: str, *options: str) -> None:
    with tempfile.TemporaryDirectory() as work:
        data, record = ("--data", work + "/data"), work + "/record"
        output_of(bored, "model", "import", model, "--name", "m", *data)
        rounds = []
        for _ in range(ROUNDS):
            generating = seconds(
                bored, "prompt", "Write a long story about a parked car.", "--alone", "--model", "m",
                "--seed", "1", "--max-tokens", str(TOKENS), "--record", record, *data, *options)
            rounds.append((generating, seconds(bored, "audit", record, *data, *options)))
        count = len(json.loads(Path(record).read_text())["tokens"])
    for index, kind in enumerate(("elapsed", "CPU")):
        made, checked = (statistics.median(each[side][index] for each in rounds) for side in (0, 1))
        print(f"{kind}: {count} tokens in {made:.2f} s, checked in {checked:.2f} s: "
              f"{checked / made:.2f}")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
