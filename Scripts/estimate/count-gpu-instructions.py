#!/usr/bin/env python3
"""Counts the instructions in the main loops of the GPU kernels. Nothing is run or measured.

usage: count-gpu-instructions.py [REVISION]

Compiles the kernels of a Git revision, or of the working tree, with clang's back ends for NVIDIA
(PTX for sm_86, which the driver would translate further) and AMD (gfx1030). It needs Debian's
clang-15 and libclc-15; the variable CLANG names another compiler of libclc's version.

A loop's instructions are counted once each and divided by the work of one iteration. "Loads" is
the number of global memory loads that a work-item issues per iteration.
"""

import re
import sys
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "checks"))
from gpu_kernels import TARGETS, Target, compile_kernels, read_source

FMA = r"fma\.rn\.f32|v_fma(c|_mix)?_f32"
HALF_LOAD = r"ld\.global\S*\.[bu]16|global_load_(ushort|short_d16)"
LOAD = r"ld\.global|global_load|s_load"


class Loop(NamedTuple):
    """A main loop. `marker` matches an instruction that occurs `marker_count` times per unit."""

    title: str
    kernel: str
    format_code: int
    marker: str
    marker_count: int


LOOPS = [
    Loop("F16, 1 row, per 32 weights", "multiply_0_1", 0, FMA, 32),
    Loop("Q8_0, 1 row, per 32 weights", "multiply_1_1", 1, FMA, 1),
    Loop("Q4_K, 1 row, per 32 weights", "multiply_3_1", 3, FMA, 2),
    Loop("Q6_K, 1 row, per 32 weights", "multiply_5_1", 5, FMA, 2),
    Loop("Q8_0, 8 rows, per 32 weights", "multiply_1_8", 1, FMA, 8),
    Loop("Q4_K, 8 rows, per 32 weights", "multiply_3_8", 3, FMA, 16),
    Loop("Q6_K, 8 rows, per 32 weights", "multiply_5_8", 5, FMA, 16),
    Loop("attention, per 32 values", "attend", 0, HALF_LOAD, 32),
]


def find_loops(assembly: str, kernel: str) -> list[list[str]]:
    """Returns the instructions of each loop of a kernel, including those of its inner loops."""
    body = assembly.split(f"Begin function {kernel}\n")[1].split("End function")[0]
    if kernel == "attend":
        # Only the sum of the values counts, and it follows the first barrier.
        body = re.split(r"bar\.sync|s_barrier", body, maxsplit=1)[1]
    # LLVM annotates each basic block with its loop's header, and each header with the outer ones.
    nests: dict[str, list[str]] = {}
    members: list[tuple[str, list[str]]] = []
    for block in re.split(r"^(?=\S*BB\d+_\d+:|(?://|;) %bb\.\d+:)", body, flags=re.MULTILINE):
        lines = re.findall(r"^\t([a-z@].*)", block, flags=re.MULTILINE)
        if "Loop Header" in block:
            header = re.findall(r"BB\d+_\d+", block)[0]
            nests[header] = [header, *re.findall(r"Parent Loop (BB\d+_\d+)", block)]
            members.append((header, lines))
        elif member := re.search(r"in Loop: Header=(BB\d+_\d+)", block):
            members.append((member[1], lines))
    return [
        [line for own, lines in members if header in nests.get(own, []) for line in lines]
        for header in nests
    ]


def count(pattern: str, lines: list[str]) -> int:
    """Returns how many instructions match a pattern."""
    return sum(1 for line in lines if re.search(pattern, line))


def main_loop(assembly: str, loop: Loop) -> list[str]:
    """Returns the shortest of the loops that read global memory and do the most work."""
    loops = [lines for lines in find_loops(assembly, loop.kernel) if count(LOAD, lines)]
    return max(loops, key=lambda lines: (count(loop.marker, lines), -len(lines)))


def main() -> None:
    """Prints one table row per loop and target."""
    source = read_source(sys.argv[1] if len(sys.argv) > 1 else None)
    print("Instruction counts, not measurements")
    print(f"{'':50}{'portable':>10}{'with dots':>11}{'loads':>7}")
    assemblies: dict[tuple[Target, tuple[str, ...]], str] = {}
    for target in TARGETS:
        for loop in LOOPS:
            counts = []
            for dots in ([], [target.dot_macro]):
                wanted = [f"FORMAT={loop.format_code}", *dots]
                macros = [macro for macro in wanted if macro.split("=")[0] in source]
                key = (target, tuple(macros))
                if key not in assemblies:
                    assemblies[key] = compile_kernels(source, target, macros)
                lines = main_loop(assemblies[key], loop)
                counts.append(round(len(lines) * loop.marker_count / count(loop.marker, lines)))
            title = f"{target.processor.split('=')[1]:10}{loop.title}"
            print(f"{title:50}{counts[0]:10}{counts[1]:11}{count(LOAD, lines):7}")


if __name__ == "__main__":
    main()
