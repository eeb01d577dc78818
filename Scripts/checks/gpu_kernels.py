"""Compiles the OpenCL kernels with clang's back ends for NVIDIA and AMD."""

import os
import subprocess
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
GPU, CPU = "Sources/C/CDevice/kernels/", "Sources/C/CKernels/"
LAYER_FILES = [GPU + "rows.h", GPU + "attention.h"]
PRODUCT_FILES = [CPU + "include/weight_formats.h", GPU + "formats.h", CPU + "panels.h"]
PRODUCT_FILES += [CPU + "codebooks.h", GPU + "codebook_buffer.h", CPU + "decoders.h"]
PRODUCT_FILES += [GPU + "products.h"]
CLANG = os.environ.get("CLANG", "clang-15")
# libclc emulates fma in software, where the vendors' libraries use the instruction.
PRELUDE = "#define fma __builtin_fmaf\n"


class Target(NamedTuple):
    """A GPU architecture, with libclc's library and the macro that enables its dot product."""

    triple: str
    processor: str
    dot_macro: str


TARGETS = [
    Target("nvptx64--nvidiacl", "-march=sm_86", "DOT_NVIDIA"),
    Target("amdgcn--amdhsa", "-mcpu=gfx1030", "DOT_AMD"),
]


def read_source(revision: str | None, files: list[str] | None = None) -> str:
    """Returns the kernels' source. An older revision may lack some of the files."""
    files = [GPU + "arithmetic.h", *(files or LAYER_FILES + PRODUCT_FILES)]
    if revision is None:
        return "".join((ROOT / name).read_text() for name in files)
    git = ["git", "-C", str(ROOT)]
    names = subprocess.check_output([*git, "ls-tree", "-r", "--name-only", revision, GPU, CPU])
    paths = [f"{revision}:{name}" for name in files if name in names.decode().split()]
    return subprocess.check_output([*git, "show", *paths], text=True)


def compile_kernels(source: str, target: Target, macros: list[str]) -> str:
    """Returns the assembly of the kernels."""
    command = [CLANG, "-x", "cl", "-cl-std=CL1.2", "-O3", "-S", "-w"]
    command += ["-target", target.triple, target.processor, "-nogpulib", "-o", "-", "-"]
    command += ["-Xclang", "-mlink-builtin-bitcode", "-Xclang", f"/usr/lib/clc/{target.triple}.bc"]
    # Unroll the loops over a batch's rows, as the vendors' compilers do.
    command += ["-mllvm", "-unroll-threshold=1500", "-mllvm", "-unroll-partial-threshold=150"]
    command += ["-fverbose-asm", *(f"-D{macro}" for macro in macros)]
    return subprocess.check_output(command, input=PRELUDE + source, text=True)
