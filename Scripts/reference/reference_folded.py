"""Folds a Hadamard transform into reference models, as Ternary Bonsai 2 has it.

A folded model computes what its original does, apart from the rounding of its weights to Float16.
"""

# mypy: disable-error-code="import-not-found"

from pathlib import Path
from typing import Any

import gguf
import numpy

BLOCK_SIZE = 32
MATRICES = [
    "attn_q", "attn_k", "attn_v", "attn_qkv", "attn_gate", "attn_output", "ffn_gate", "ffn_up",
    "ffn_down", "ssm_out", "output",
]
EMBEDDING = "token_embd.weight"


def transformed(rows: Any, signs: Any) -> Any:
    matrix = numpy.ones((1, 1))
    while len(matrix) < BLOCK_SIZE:
        matrix = numpy.kron([[1, 1], [1, -1]], matrix) / 2**0.5
    blocks = (rows.astype(numpy.float64) * signs).reshape(-1, BLOCK_SIZE)
    return (blocks @ matrix).reshape(rows.shape).astype(numpy.float16)


def fold(source: Path, target: Path) -> None:
    reader = gguf.GGUFReader(source)
    fields = {name: field.contents() for name, field in reader.fields.items()}
    architecture = fields["general.architecture"]
    writer = gguf.GGUFWriter(target, architecture)
    for name, field in reader.fields.items():
        if name != "general.architecture" and not name.startswith("GGUF."):
            writer.add_key_value(name, fields[name], *field.types)
    numbers, names = numpy.random.default_rng(1), []
    signs: dict[int, Any] = {}
    for tensor in reader.tensors:
        rows, kind = tensor.data, tensor.name.removesuffix(".weight").split(".")[-1]
        if kind == "ssm_out":
            # GGUF's value heads take the key heads in turn. The transform groups them by key head.
            sizes = [fields[f"{architecture}.ssm.{key}"] for key in ("group_count", "state_size")]
            rows = rows.reshape(len(rows), -1, *sizes).swapaxes(1, 2).reshape(rows.shape)
        if kind in MATRICES or tensor.name == EMBEDDING:
            width = rows.shape[1]
            rows = transformed(rows, signs.setdefault(width, numbers.choice([-1, 1], width)))
            names += [tensor.name] * (kind in MATRICES)
        writer.add_tensor(tensor.name, rows)
    is_tied, key = "output.weight" not in names, "prism.hadamard."
    writer.add_uint32(key + "version", 1 + is_tied)
    writer.add_bool(key + "tied_output", is_tied)
    writer.add_uint32(key + "block_size", BLOCK_SIZE)
    writer.add_string(key + "transform", "normalized-sylvester-walsh-hadamard")
    writer.add_string(key + "axis", "input-last-dimension")
    writer.add_string(key + "sign_mode", "explicit")
    writer.add_array(key + "sign_widths", list(signs))
    writer.add_array(key + "sign_values", numpy.concatenate(list(signs.values())).tolist())
    writer.add_array(key + "weight_names", names)
    writer.add_array(key + "inverse_weight_names", [EMBEDDING])
    writer.add_bool(key + "gdn_v_grouped", architecture == "qwen35")
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def write(root: Path) -> None:
    (root / "folded").mkdir(exist_ok=True)
    for name in ("qwen3", "qwen35"):
        fold(root / f"random/rand-{name}/rand-{name}-F16.gguf", root / f"folded/{name}.gguf")
