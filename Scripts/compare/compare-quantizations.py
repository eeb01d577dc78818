#!/usr/bin/env python3
"""Quantizes a real Llama-style model to every GGUF type, and compares memory and perplexity with
the file and with llama.cpp. Exits with 1 if a type misses a limit.

usage: .build/reference-tools/bin/python Scripts/compare/compare-quantizations.py
           BORED MODEL FOLDER [TYPE...]

`make reference-models` installs that interpreter, and llama.cpp with it. MODEL is a Hugging Face
directory such as SmolLM2-135M-Instruct. The quantized files stay in FOLDER for later runs.
"""

# mypy: disable-error-code="import-not-found"

import json
import math
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

TOOLS = Path(sys.prefix)
sys.path.append(str(Path(__file__).resolve().parents[1] / "reference"))
sys.path += [str(TOOLS / "llama.cpp"), str(TOOLS / "llama.cpp/gguf-py")]
MOST_MEMORY, MOST_PERPLEXITY_CHANGE = 1.1, 0.015
TYPES = [
    "Q4_K_M", "Q4_1", "Q5_0", "Q5_1", "MXFP4", "IQ4_NL", "IQ4_XS", "Q3_K_M", "Q2_K", "IQ3_S",
    "IQ3_XXS", "IQ2_M", "IQ2_XS", "IQ2_XXS", "IQ1_M", "IQ1_S", "TQ2_0", "TQ1_0", "Q1_0",
]
LICENSES = Path("/usr/share/common-licenses")
CALIBRATION, TEXT, WINDOW = LICENSES / "GFDL-1.3", LICENSES / "GPL-3", 2_048


def run(*words: object) -> str:
    command = list(map(str, words))
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode:
        raise SystemExit(f"{words[0]} failed:\n{done.stderr[-2000:]}")
    return done.stdout or done.stderr


def widen(source: Path, target: Path) -> None:
    """Pads the model with zeros to a width that is a multiple of 256, which the K and IQ types
    need. The padded model computes the same function."""
    import torch
    from safetensors.torch import load_file, save_file

    shutil.copytree(source, target, dirs_exist_ok=True)
    config = json.loads((source / "config.json").read_text())
    narrow, heads = config["hidden_size"], config["num_attention_heads"]
    wide = math.ceil(narrow / 256) * 256
    pairs = config["num_key_value_heads"] * narrow // heads
    sizes = {narrow: wide, pairs: pairs * wide // narrow}
    tensors = {}
    for name, tensor in load_file(source / "model.safetensors").items():
        padding = [n for size in reversed(tensor.shape) for n in (0, sizes.get(size, size) - size)]
        factor = math.sqrt(narrow / wide) if "norm" in name else 1
        tensors[name] = torch.nn.functional.pad(tensor.float() * factor, padding)
    for key in ("hidden_size", "num_attention_heads", "num_key_value_heads"):
        config[key] = config[key] * wide // narrow
    config["rms_norm_eps"] *= narrow / wide
    save_file(tensors, target / "model.safetensors")
    (target / "config.json").write_text(json.dumps(config))


def quantized(model: Path, folder: Path, kind: str) -> Path:
    """Returns the model's GGUF file of this type, creating it if needed."""
    whole, matrix, path = folder / "F16.gguf", folder / "imatrix.gguf", folder / f"{kind}.gguf"
    if not matrix.exists():
        from reference_llama_cpp import convert

        with tempfile.TemporaryDirectory() as wide:
            widen(model, Path(wide))
            convert(Path(wide), whole, pre_tokenizer="smollm")
        run(TOOLS / "bin/llama-imatrix", "-m", whole, "-f", CALIBRATION, "-o", matrix, "-t", 1)
    if not path.exists():
        # No file type of llama.cpp uses MXFP4 outside of experts.
        options, base = (["--tensor-type", "ffn_=mxfp4"], "Q4_0") if kind == "MXFP4" else ([], kind)
        part = folder / "part"
        run(TOOLS / "bin/llama-quantize", "--imatrix", matrix, *options, whole, part, base, 1)
        part.rename(path)
    return path


def peak_memory(*words: object) -> int:
    """Runs a command under GNU time, and returns its peak resident set in bytes."""
    with tempfile.NamedTemporaryFile("r") as report:
        run("time", "--format", "%M", "--output", report.name, *words)
        return 1_024 * int(report.read())


def our_perplexity(bored: str, model: Path, data: str) -> float:
    """Scores the second half of the first window, as llama-perplexity does."""
    from tokenizers import Tokenizer

    text = TEXT.read_text()
    offsets = Tokenizer.from_file(str(model / "tokenizer.json")).encode(text).offsets

    def surprise(count: int) -> float:
        prefix = text[: offsets[count - 1][1]]
        command = [bored, "model", "perplexity", "sample", "--text", prefix, "--data", data]
        result: dict[str, Any] = json.loads(run(*command, "--json", "--threads", 1))
        assert result["tokens"] == count - 1, "the prefix has other tokens"
        return math.log(result["perplexity"]) * (count - 1)

    return math.exp((surprise(WINDOW) - surprise(WINDOW // 2 + 1)) / (WINDOW // 2 - 1))


def their_perplexity(path: Path) -> float:
    saved = path.with_suffix(".perplexity")
    if not saved.exists():
        options = ["-f", TEXT, "-c", WINDOW, "--chunks", 1, "-t", 1, "--no-warmup"]
        output = run(TOOLS / "bin/llama-perplexity", "-m", path, *options)
        saved.write_text(re.findall(r"\[1\]([\d.]+)", output)[0])
    return float(saved.read_text())


def main() -> int:
    if len(sys.argv) < 4:
        raise SystemExit(__doc__)
    bored, model, folder = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
    folder.mkdir(parents=True, exist_ok=True)
    print("type | file, MB | store / file | memory / file | perplexity | llama.cpp | change")
    missed = False
    for kind in sys.argv[4:] or TYPES:
        path = quantized(model, folder, kind)
        theirs, size = their_perplexity(path), path.stat().st_size
        with tempfile.TemporaryDirectory() as data:
            options = ["--name", "sample", "--data", data, "--json"]
            imported = run(bored, "model", "import", path, *options)
            # What loading and running the weights adds to a process that only has the tokenizer.
            memory = peak_memory(
                bored, "model", "generate", "sample", "--tokens", "1,2", "--max-tokens", 8,
                "--data", data,
            ) - peak_memory(bored, "model", "tokenize", "sample", "--text", "a", "--data", data)
            ours = our_perplexity(bored, model, data)
        stored, change = json.loads(imported)["bytes"], ours / theirs - 1
        missed |= max(stored, memory) > MOST_MEMORY * size or abs(change) > MOST_PERPLEXITY_CHANGE
        print(
            f"{kind} | {size / 1e6:.0f} | {stored / size:.2f} | {memory / size:.2f} | {ours:.5g} | "
            f"{theirs:.5g} | {change:+.2%}",
            flush=True,
        )
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
