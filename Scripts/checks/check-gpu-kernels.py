#!/usr/bin/env python3
"""Compiles the GPU kernels offline for NVIDIA, AMD and Intel, and checks the code. Nothing is run.

usage: check-gpu-kernels.py [--all] [REVISION]

Fails on register spills, on instructions that flush subnormals or that a driver may contract, and
on NVIDIA's constant loads. Without --all, AMD and Intel get only a sample of the weight formats.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from gpu_kernels import (
    CLANG,
    LAYER_FILES,
    PRODUCT_FILES,
    ROOT,
    TARGETS,
    compile_kernels,
    read_source,
)

NVIDIA, AMD = TARGETS
PTXAS = ROOT / ".build/ptxas/ptxas"
# One format for each kind of decoder: floats, shifts, a table of levels and a codebook.
SAMPLE = ["F16", "Q4_K", "MXFP4", "IQ2_XS"]
# Every vendor's check must reject this kernel, or its patterns no longer match the compiler's text.
FAULTY = """
__constant float table[4] = {1, 3, 4, 9};
__kernel void faulty(__global float *x, __global int *n) {
    float kept[4096];
    for (int i = 0; i < n[0]; i++) kept[n[i]] = table[n[i]];
    x[get_global_id(0)] = kept[n[get_global_id(0)]];
}
"""
Check = Callable[[str, list[str], Path], list[str]]


def run(*command: str | Path, folder: Path) -> str:
    """Returns a compiler's messages, or exits with them if it fails."""
    result = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if result.returncode:
        sys.exit(f"FAILED: {command[0]}\n{result.stdout}{result.stderr}")
    return result.stdout + result.stderr


def find_faults(text: str, patterns: dict[str, str]) -> list[str]:
    """Names and counts the patterns that occur in a compiler's output."""
    counts = {name: len(re.findall(pattern, text)) for name, pattern in patterns.items()}
    return [f"{count} {name}" for name, count in counts.items() if count]


def check_nvidia(source: str, macros: list[str], folder: Path) -> list[str]:
    """Compiles to PTX, and assembles that for Ampere."""
    ptx = compile_kernels(source, NVIDIA, [*macros, NVIDIA.dot_macro])
    (folder / "kernels.ptx").write_text(ptx)
    log = run(PTXAS, "--verbose", "--gpu-name=sm_86", "kernels.ptx", folder=folder)
    patterns = {
        "spills": r"\b[1-9]\d* bytes (stack frame|spill stores)",
        "flushing instructions": r"\.ftz\.",
        # ptxas may fuse arithmetic that names no rounding mode.
        "contractible instructions": r"\b(add|sub|mul|mad)\.f32",
        "constant loads": r"\bld\.const",
    }
    return find_faults(ptx + log, patterns)


def check_amd(source: str, macros: list[str], _folder: Path) -> list[str]:
    """Compiles for RDNA 2."""
    patterns = {
        "spills": r"ScratchSize: [1-9]|vgpr_spill_count: +[1-9]",
        "flushing modes": r"float_denorm_mode_\w+ [0-2]",
        "flushing instructions": r"\bv_ma[cd]\w*_f32",
    }
    return find_faults(compile_kernels(source, AMD, [*macros, AMD.dot_macro]), patterns)


def check_intel(source: str, macros: list[str], folder: Path) -> list[str]:
    """Compiles for Arc, with the portable dot product: Debian 12's driver has no other."""
    (folder / "kernels.cl").write_text(source)
    options = " ".join(["-cl-std=CL1.2", *(f"-D{macro}" for macro in macros)])
    command = ["ocloc", "compile", "-file", "kernels.cl", "-device", "acm-g10", "-options", options]
    log = run(*command, "--format", "zebin", "-output", "out", "-output_no_suffix", folder=folder)
    # The binary describes each kernel's memory in YAML.
    binary = (folder / "out").read_text(encoding="latin-1")
    return find_faults(log + binary, {"spills": r"usage: +(spill_fill|private|single)_space"})


def main() -> int:
    """Prints every fault, and returns the exit code."""
    has_tools = all(shutil.which(tool) for tool in (CLANG, "ocloc", str(PTXAS)))
    if not has_tools or not Path("/usr/lib/clc").is_dir():
        print("SKIPPED: needs the GPU compilers: Scripts/setup/gpu-compilers.sh")
        return 0
    revision = next((word for word in sys.argv[1:] if word != "--all"), None)
    products = read_source(revision, PRODUCT_FILES)
    formats = ["F16", *re.findall(r"^ +[XF]\((\w+),", products, flags=re.MULTILINE)]
    programs = {name: (products, [f"FORMAT={code}"]) for code, name in enumerate(formats)}
    programs["layers"] = (read_source(revision, LAYER_FILES), [])
    sample = formats if "--all" in sys.argv else SAMPLE
    vendors: list[tuple[str, Check, list[str]]] = [
        ("NVIDIA", check_nvidia, formats),
        ("AMD", check_amd, sample),
        ("Intel", check_intel, sample),
    ]
    status = 0
    with tempfile.TemporaryDirectory() as folder:
        for vendor, check, names in vendors:
            if not check(FAULTY, [], Path(folder)):
                print(f"FAILED: {vendor}: the check accepts a faulty kernel")
                status = 1
            for name in ["layers", *names]:
                if faults := check(*programs[name], Path(folder)):
                    print(f"FAILED: {vendor}, {name}: {', '.join(faults)}")
                    status = 1
            print(f"{vendor}: compiled the layer kernels and {len(names)} formats")
    return status


if __name__ == "__main__":
    sys.exit(main())
