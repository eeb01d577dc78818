#!/usr/bin/env python3
"""How much later a first prompt begins between two homes than between two open hosts.

usage: Scripts/measure/measure-homes.py BORED [MILLISECONDS]     one way, 25 by default; needs root

One place holds the model. Another asks it for a token, each time with new keys and from a new port,
and knows only a third place. The laboratory is that of router-lab.py.
"""
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

LAB = f"homes{os.getpid()}"
MEETING_POINT = ["--peer", "203.0.113.2:7777"]


def lab(verb: str, *words: str) -> None:
    script = Path(__file__).resolve().parents[1] / "lab/router-lab.py"
    subprocess.run([script, verb, "--name", LAB, *words], check=True, stdout=subprocess.DEVNULL)


def measure(bored: str, kind: str, delay: str, folder: str) -> list[float]:
    def command(place: str, *words: str) -> list[str]:
        return ["ip", "netns", "exec", f"{LAB}-{place}", bored, *words, "--data", f"{folder}/{place}"]

    lab("up", "meet=open", f"anna={kind}", f"bert={kind}")
    try:
        lab("delay", delay)
        for place, words in [("meet", ["--layers", "0"]), ("anna", MEETING_POINT)]:
            subprocess.Popen(
                command(place, "node", "--run", "always", *words), stderr=subprocess.DEVNULL)
        time.sleep(5)
        times = []
        for _ in range(7):
            start = time.monotonic()
            ask = command("bert", "prompt", "Hello", "--max-tokens", "1", *MEETING_POINT)
            subprocess.run(ask, check=True, capture_output=True)
            times.append(time.monotonic() - start)
        return times
    finally:
        lab("down")


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    for kind in ("open", "cone", "symmetric"):
        with tempfile.TemporaryDirectory() as folder:
            times = measure(os.path.abspath(sys.argv[1]), kind, (sys.argv[2:] or ["25"])[0], folder)
        print(f"{kind:10} median {statistics.median(times):.2f} s, longest {max(times):.2f} s")


if __name__ == "__main__":
    main()
