#!/usr/bin/env python3
"""Estimates the cycles of the quantized matmul on ARM cores, and prints a Markdown table.

Usage: Scripts/estimate/estimate-arm-cycles.py [KERNEL_DIRECTORY]

QEMU records the instructions that one matmul executes, and llvm-mca schedules them on its model of
each core, which assumes that every load hits L1 and every branch is predicted. All figures are per
row and per 32 inputs by 32 outputs. Spills are the loads and stores that the compiler marks as
such; stack accesses are all those addressed by the stack pointer, including scratch buffers.

Needs the tools of Scripts/checks/check-arm64.sh, and llvm-mca 19 or later (Debian: llvm-19).
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LEVELS = {"neon": 3, "dotprod": 5, "i8mm": 6}
FORMATS = ["Q4_K", "Q6_K", "Q8_0", "IQ4_XS", "Q2_K", "IQ2_XXS"]
# The number of inputs for each number of rows.
INPUTS = {1: 2048, 12: 512}
# The levels that each core supports.
CORES = {
    "cortex-a55": ["neon", "dotprod"],
    "neoverse-n1": ["neon", "dotprod"],
    "neoverse-v2": ["neon", "dotprod", "i8mm"],
}
CLANG = [
    "clang",
    "--target=aarch64-linux-gnu",
    "--sysroot=/usr/aarch64-linux-gnu",
    "-isystem/usr/aarch64-linux-gnu/include",
    "-O3",
]


def run(command: list[str], text: str = "") -> str:
    # QEMU 8.1 renamed the option that logs each instruction by itself.
    environment = os.environ | {"QEMU_SINGLESTEP": "1", "QEMU_ONE_INSN_PER_TB": "1"}
    return subprocess.run(
        command, input=text, stdout=subprocess.PIPE, text=True, check=True, env=environment
    ).stdout


def build(kernels: Path, program: Path) -> dict[int, str]:
    """Links the traced program and returns the ARM kernels' assembly lines by address."""
    instructions: list[str] = []
    objects = []
    for source in [*sorted(kernels.glob("*.c")), ROOT / "Scripts/estimate/trace-matmul.c"]:
        objects.append(f"{program}-{source.stem}.o")
        command = [*CLANG, f"-I{kernels}/include", str(source)]
        if not source.name.startswith("arm_"):
            run([*command, "-O0", "-c", "-o", objects[-1]])
            continue
        lines = []
        for line in run([*command, "-S", "-o", "-"]).splitlines():
            if re.match(r"\t[a-z]", line):
                lines.append(f"line_{len(instructions)}:")
                instructions.append(line)
            lines.append(line)
        assemble = ["clang", CLANG[1], "-march=armv8.6-a", "-c", "-xassembler", "-"]
        run([*assemble, "-o", objects[-1]], "\n".join(lines) + "\n")
    run(["aarch64-linux-gnu-gcc", "-static", "-o", str(program), *objects, "-lm"])
    symbols = re.findall(r"(\w+) t line_(\d+)", run(["aarch64-linux-gnu-nm", str(program)]))
    return {int(address, 16): instructions[int(index)] for address, index in symbols}


def trace(program: Path, lines: dict[int, str], level: str, name: str, rows: int) -> list[str]:
    """Returns the kernel instructions that one matmul executes."""
    log = program.with_suffix(".log")
    arguments = [str(LEVELS[level]), name, str(rows), str(INPUTS[rows])]
    run(["qemu-aarch64", "-d", "exec,nochain", "-D", str(log), str(program), *arguments])
    matmul = log.read_text().split("] bored_multiply\n", 1)[1]
    addresses = [int(address, 16) for address in re.findall(r"\[\w+/(\w+)/", matmul)]
    return [lines[address] for address in addresses if address in lines]


def cycles(mca: str, core: str, instructions: list[str]) -> int:
    # llvm-mca would charge 100 cycles for each call.
    text = "\n".join(line for line in instructions if not re.match(r"\t(bl|blr|ret)\b", line))
    options = ["-mtriple=aarch64", f"-mcpu={core}", "-iterations=1", "-all-views=0"]
    report = run([mca, *options, "-summary-view"], text + "\n")
    return int(re.findall(r"Total Cycles: +(\d+)", report)[0])


def main() -> None:
    kernels = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "Sources/C/CKernels"
    mca = shutil.which("llvm-mca-19") or "llvm-mca"
    levels = [level for level in LEVELS if (kernels / f"arm_{level}.c").exists()]
    with tempfile.TemporaryDirectory() as work:
        program = Path(work) / "trace-matmul"
        lines = build(kernels, program)
        print("| Format | Rows | Target | " + " | ".join(CORES) + " | Spills | Stack accesses |")
        print("| --- | ---: | --- |" + " ---: |" * (len(CORES) + 2))
        cases = [(n, rows, level) for n in FORMATS for rows in INPUTS for level in levels]
        for name, rows, level in cases:
            if level == "i8mm" and rows == 1:
                continue  # It runs the code of dotprod.
            executed = trace(program, lines, level, name, rows)
            units = rows * INPUTS[rows] // 32
            cells = [
                f"{cycles(mca, core, executed) / units:.0f}" if level in supported else ""
                for core, supported in CORES.items()
            ]
            for pattern in [r"Spill|Reload", r"\[(sp|x29)"]:
                count = sum(1 for line in executed if re.search(pattern, line))
                cells.append(f"{count / units:.1f}")
            print(f"| {name} | {rows} | `{level}` | " + " | ".join(cells) + " |", flush=True)


if __name__ == "__main__":
    main()
