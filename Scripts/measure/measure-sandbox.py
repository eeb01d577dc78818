#!/usr/bin/env python3
"""Measures how much more CPU time the example jobs take in the sandbox than as native programs.

Set BORED to the program to measure. It needs the sandbox (make jobs), clang and wasi-libc.
"""

import argparse
import resource
import subprocess
import sys
import tempfile
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[2] / "Examples"
sys.path.insert(0, str(EXAMPLES))
import example_job

# Each program's source, the arguments of a long task and of a nearly empty one, and their index.
PROGRAMS = {
    "Path tracer": ("PathTracer/render.c", "240 135 48 240", "1 1 1 1", "0"),
    "Ising model": ("Ising/ising.c", "72 40000 49", "2 1 49", "20"),
}


def timed(command: list[str]) -> tuple[float, bytes]:
    """Runs a command. Returns its CPU time, with that of its child processes, and its output."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = subprocess.run(command, capture_output=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if result.returncode != 0:
        sys.exit(result.stderr.decode(errors="replace"))
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, result.stdout


def sandboxed(module: Path, arguments: str, index: str) -> tuple[float, bytes]:
    """Runs one task with bored job run. Returns the CPU time and the task's output."""
    with tempfile.TemporaryDirectory() as results:
        command = [example_job.find_bored(), "job", "run", str(module), "--each", index, "--alone"]
        command += ["--output", results, "--data", str(module.with_name("data"))]
        seconds, _ = timed([*command, "--", *arguments.split()])
        return seconds, Path(results, index).read_bytes()


def measure(name: str, folder: Path, rounds: int) -> None:
    path, long, empty, index = PROGRAMS[name]
    source, module, native = EXAMPLES / path, folder / "program.wasm", str(folder / "program")
    example_job.build(source, module)
    timed(["clang", *example_job.OPTIMIZATION, str(source), "-lm", "-o", native])
    outside, inside, start = [], [], []
    for _ in range(rounds):
        outside.append(timed([native, *long.split(), index]))
        inside.append(sandboxed(module, long, index))
        start.append(sandboxed(module, empty, index))
    fast, slow, fixed = (min(runs)[0] for runs in (outside, inside, start))
    same = "yes" if outside[0][1] == inside[0][1] else "no"
    print(
        f"| {name} | {fast:.2f} s | {slow:.2f} s | {fixed:.2f} s | {(slow - fixed) / fast:.1f}× "
        f"| {same} |"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=example_job.positive, default=3, help="the best counts")
    rounds = parser.parse_args().rounds
    print("| Program | Native | Sandbox | Of that, startup | Slowdown | Same output |")
    print("| --- | ---: | ---: | ---: | ---: | --- |")
    with tempfile.TemporaryDirectory() as folder:
        for name in PROGRAMS:
            measure(name, Path(folder), rounds)


if __name__ == "__main__":
    main()
