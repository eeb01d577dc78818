"""llama.cpp's converter, quantizer and tokenizer, for reference_set.py."""

# mypy: disable-error-code="import-not-found"

import base64
import ctypes
import json
import subprocess
import sys
from pathlib import Path
from typing import Any, Self
from unittest import mock

import conversion
import gguf
import numpy

TOOLS = Path(sys.prefix)
VOCABULARIES = TOOLS / "llama.cpp/models"
BLOCK_TYPES = [
    "F16", "BF16", "Q4_0", "Q4_1", "Q5_0", "Q5_1", "Q8_0", "Q2_K", "Q3_K", "Q4_K", "Q5_K", "Q6_K",
    "IQ4_NL", "IQ4_XS",
]


def convert(
    directory: Path, target: Path, kind: str = "F16", pre_tokenizer: str | None = "qwen2",
    merges_tensors: bool = False, **settings: bool,
) -> None:
    """Converts a Hugging Face directory to a GGUF file of type F32, F16 or BF16.

    Without a `pre_tokenizer`, the file has no vocabulary. With `merges_tensors`, Qwen 3.5's
    projections that share an input become one tensor. `settings` are the converter's own.
    """
    fields = conversion.ModelBase.load_hparams(directory, False)
    name = conversion.get_model_architecture(fields, conversion.ModelType.TEXT)
    changes: dict[str, Any] = {}
    # transformers fills in fields for experts, by which the converter would take any Nemotron for a
    # mixture of experts.
    own = json.loads((directory / "config.json").read_text()) if "Nemotron" in name else None
    converter = conversion.get_model_class(name)
    if pre_tokenizer is None:
        changes["set_vocab"] = conversion.TextModel._set_vocab_none
    elif name.startswith(("Glm4Moe", "GlmOcr")):
        # This family's converter expects the special tokens of its published vocabulary.
        changes["set_vocab"] = conversion.TextModel._set_vocab_gpt2
    if name.startswith("Qwen3_5"):
        changes["no_mtp"] = "mtp_num_hidden_layers" not in fields["text_config"]
        if not merges_tensors:
            changes["_SHARED_INPUT_MERGES"] = ()
    if name.startswith("Qwen4"):
        changes["no_mtp"] = "mtp_num_hidden_layers" not in fields
    file_type = gguf.LlamaFileType["ALL_F32" if kind == "F32" else f"MOSTLY_{kind}"]
    # The converter recognizes the pre-tokenizers of published vocabularies only. It also writes an
    # architecture's own tensor names into a table that later conversions would use.
    with (
        mock.patch.object(conversion.TextModel, "get_vocab_base_pre", return_value=pre_tokenizer),
        mock.patch.dict(gguf.TensorNameMap.block_mappings_cfg),
    ):
        changed = type(name, (converter,), changes | settings | {"model_arch": converter.model_arch})
        changed(directory, file_type, target, eager=True, hparams=own).write()


def convert_projector(directory: Path, target: Path, kind: str = "F16") -> None:
    """Converts a model's vision encoder to an mmproj file of type F32, F16, BF16 or Q8_0."""
    fields = conversion.ModelBase.load_hparams(directory, False)
    name = conversion.get_model_architecture(fields, conversion.ModelType.MMPROJ)
    file_type = gguf.LlamaFileType["ALL_F32" if kind == "F32" else f"MOSTLY_{kind}"]
    conversion.get_model_class(name, mmproj=True)(directory, file_type, target, eager=True).write()


def quantize(source: Path, target: Path, kind: str, *options: str) -> None:
    """Runs llama-quantize on one thread."""
    subprocess.run([TOOLS / "bin/llama-quantize", *options, source, target, kind, "1"], check=True)


def llama_weights(path: Path, config: Any) -> dict[str, Any]:
    """Dequantizes a Llama GGUF file into the tensor names and row order of transformers."""
    tensors = {tensor.name: tensor for tensor in gguf.GGUFReader(path).tensors}
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config.num_hidden_layers)
    weights = {}
    for name, (_, gguf_name) in names.mapping.items():
        if (tensor := tensors.get(f"{gguf_name}.weight")) is None:
            continue
        values = numpy.array(gguf.dequantize(tensor.data, tensor.tensor_type), numpy.float32)
        if gguf_name.endswith(("attn_q", "attn_k")):
            # RoPE rotates adjacent rows in GGUF, and the two halves of a head in transformers.
            pairs = values.reshape(-1, config.head_dim // 2, 2, values.shape[1])
            values = pairs.swapaxes(1, 2).reshape(values.shape)
        weights[f"{name}.weight"] = values
    return weights


def quantized_blocks() -> dict[str, Any]:
    """Quantizes one row to each type with ggml, and dequantizes it with gguf-py."""
    quantize_chunk = ctypes.CDLL(str(TOOLS / "lib/libggml-base.so")).ggml_quantize_chunk
    pointer, count = ctypes.c_void_p, ctypes.c_int64
    quantize_chunk.argtypes = [ctypes.c_int, pointer, pointer, count, count, count, pointer]
    source = numpy.random.default_rng(1).normal(0, 1.5, 512).astype(numpy.float32)
    # Edge cases: a zero, an outlier, a block of zeros and a block of tiny values.
    source[5], source[100], source[288:320] = 0, 20, 0
    source[384:416] *= 0.001
    vectors = []
    for name in BLOCK_TYPES:
        kind = gguf.GGMLQuantizationType[name]
        block_size, block_byte_count = gguf.GGML_QUANT_SIZES[kind]
        raw = numpy.zeros(source.size // block_size * block_byte_count, numpy.uint8)
        quantize_chunk(kind, source.ctypes.data, raw.ctypes.data, 0, 1, source.size, None)
        values = gguf.dequantize(raw, kind).astype("<f4")
        if numpy.linalg.norm(values - source) > numpy.linalg.norm(source) / 2:
            raise ValueError(f"the {name} blocks do not approximate their source")
        vectors.append({
            "type": name, "ggml_type_id": int(kind), "n_values": source.size,
            "raw_base64": base64.b64encode(raw.tobytes()).decode(),
            "dequantized_f32le_base64": base64.b64encode(values.tobytes()).decode(),
        })
    return {"vectors": vectors}


class ModelParameters(ctypes.Structure):
    """`llama_model_params` in the llama.h of the version that reference-models.sh installs."""

    _fields_ = (
        ("devices", ctypes.c_void_p), ("tensor_buft_overrides", ctypes.c_void_p),
        ("n_gpu_layers", ctypes.c_int32), ("split_mode", ctypes.c_int32),
        ("main_gpu", ctypes.c_int32), ("tensor_split", ctypes.c_void_p),
        ("progress_callback", ctypes.c_void_p), ("progress_callback_user_data", ctypes.c_void_p),
        ("kv_overrides", ctypes.c_void_p), ("vocab_only", ctypes.c_bool),
        ("other_flags", ctypes.c_bool * 7),
    )


class Tokenizer:
    """llama.cpp's tokenizer for the vocabulary of a GGUF file."""

    def __init__(self, path: Path) -> None:
        self.library = library = ctypes.CDLL(str(TOOLS / "lib/libllama.so"))
        library.llama_model_default_params.restype = ModelParameters
        library.llama_model_load_from_file.restype = ctypes.c_void_p
        library.llama_model_get_vocab.restype = ctypes.c_void_p
        parameters = library.llama_model_default_params()
        parameters.vocab_only = True
        self.model = ctypes.c_void_p(library.llama_model_load_from_file(bytes(path), parameters))
        if not self.model:
            raise ValueError(f"llama.cpp cannot load {path}")
        self.vocabulary = ctypes.c_void_p(library.llama_model_get_vocab(self.model))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.library.llama_model_free(self.model)

    def encode(
        self, text: str, add_special: bool = False, parse_special: bool = False
    ) -> list[int]:
        data = text.encode()
        ids = (ctypes.c_int32 * (3 * len(data) + 8))()
        count = self.library.llama_tokenize(
            self.vocabulary, data, len(data), ids, len(ids), add_special, parse_special)
        if count < 0:
            raise ValueError(f"llama.cpp cannot tokenize {text!r}")
        return list(ids[:count])
