#!/usr/bin/env python3
"""How much later a first prompt begins between two homes than between two open hosts.

usage: Scripts/measure/measure-homes.py BORED [MILLISECONDS]     one way, 25 by default; needs root

One place holds the model. Another asks it for a token, each time with new keys and from a new port,
and knows only a third place. The laboratory is that of router-lab.py.
"""
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.core import Lab, command
from lab.isolation import isolated

MEETING_POINT = ["--peer", "203.0.113.2:7777"]


def measure(lab: Lab, kind: str, delay: str) -> list[float]:
    lab.build("meet=open", f"anna={kind}", f"bert={kind}")
    lab.change("delay", delay)
    lab.start_node("meet")
    lab.spawn_node("anna", *MEETING_POINT)
    time.sleep(5)
    times = []
    for _ in range(7):
        start = time.monotonic()
        command(lab, "bert", "prompt", "Hello", "--max-tokens", "1", *MEETING_POINT)
        times.append(time.monotonic() - start)
    return times


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    for kind in ("open", "cone", "symmetric"):
        with Lab(Path(sys.argv[1])) as lab:
            times = measure(lab, kind, (sys.argv[2:] or ["25"])[0])
        print(f"{kind:10} median {statistics.median(times):.2f} s, longest {max(times):.2f} s")


if __name__ == "__main__":
    with isolated(skip_code=1):
        main()
