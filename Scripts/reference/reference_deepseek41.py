"""Writes a tiny random DeepSeek V4.1 in its published form, and as llama.cpp converts it.

transformers lacks this architecture, so the expected results are those of llama.cpp, which
Tests/Vectors/deepseek41.py has recorded. reference_set.py calls `write`.
"""

# mypy: disable-error-code="import-not-found"

import json
import math
import shutil
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy
import reference_llama_cpp as llama_cpp
import reference_published as published
import safetensors.torch
import tokenizers
import torch
from conversion import deepseek41

RESULTS = Path(__file__).resolve().parents[2] / "Tests/Vectors/deepseek41.json"
# Engram takes these for tokens of one byte, or for each other.
WORDS = [" A", "\u00c9", "\n\n", "\ufb01", "FI", "\u00e6"]
# In a text of 48 tokens, each selection and the choice of candidates drop most entries.
TEXT: dict[str, Any] = {
    "model_type": "deepseek_v41_text", "vocab_size": 264, "hidden_size": 64, "head_dim": 32,
    "num_hidden_layers": 8, "num_attention_heads": 4, "num_key_value_heads": 1,
    "max_position_embeddings": 256, "qk_rope_head_dim": 8, "q_lora_rank": 32, "o_lora_rank": 32,
    "o_groups": 2, "rms_norm_eps": 1e-20, "hidden_act": "silu", "swiglu_limit": 1.5,
    "moe_intermediate_size": 32, "n_routed_experts": 5, "n_shared_experts": 1,
    "num_experts_per_tok": 2, "scoring_func": "sqrtsoftplus", "routed_scaling_factor": 1.5,
    "norm_topk_prob": True, "sliding_window": 6, "rope_theta": 10000, "compress_rope_theta": 160000,
    "rope_scaling": {"type": "yarn", "factor": 4, "original_max_position_embeddings": 64},
    "compress_ratios": [0, 2, 2, 2, 1, 1, 1, 1], "kv_source_layer_ids": [1, 4],
    "index_source_layer_ids": [1, 3, 4, 6], "index_n_heads": 32, "index_head_dim": 32,
    "index_topk": 4, "candidate_source_layer_id": 4, "candidate_topk_blocks": 3,
    "candidate_block_size": 4, "hc_mult": 4, "hc_sinkhorn_iters": 20, "hc_eps": 1e-6,
    "engram_layer_ids": [1, 5], "engram_max_ngram_size": 4, "engram_vocab_size": 50,
    "engram_n_heads": 2, "engram_head_dim": 32, "engram_pad_token_id": 2,
    "bos_token_id": 262, "eos_token_id": 263,
}


def layer_shapes(layer: int) -> Iterator[tuple[str, tuple[int, ...]]]:
    """Lists the tensors of a layer, except for its n-gram table."""
    for block in ["attn", "ffn"]:
        yield from [(f"{block}_norm.weight", (64,)), (f"hc_{block}_fn", (24, 256))]
        yield from [(f"hc_{block}_base", (24,)), (f"hc_{block}_scale", (3,))]
    own: dict[str, tuple[int, ...]] = {
        "wq_a": (32, 64), "wq_b": (128, 32), "wkv": (32, 64), "wo_a": (64, 64), "wo_b": (64, 64),
        "q_norm": (32,), "kv_norm": (32,),
    }
    if layer in TEXT["index_source_layer_ids"]:
        own |= {"indexer.wq_b": (1024, 32), "indexer.weights_proj": (32, 64)}
    if layer in TEXT["kv_source_layer_ids"]:
        own |= {"compressor.wkv": (32, 64), "compressor.norm": (32,)}
        own |= {"indexer.wk": (32, 32), "indexer.k_norm": (32,)}
        if TEXT["compress_ratios"][layer] > 1:
            own["compressor.wgate"] = (32, 64)
    yield from [(f"attn.{name}.weight", shape) for name, shape in own.items()]
    yield from [("attn.attn_sink", (4,)), ("ffn.gate.weight", (5, 64)), ("ffn.gate.bias", (5,))]
    for expert in ["shared_experts", *(f"experts.{index}" for index in range(5))]:
        for name, shape in [("w1", (32, 64)), ("w2", (64, 32)), ("w3", (32, 64))]:
            yield f"ffn.{expert}.{name}.weight", shape
    if layer in TEXT["engram_layer_ids"]:
        yield "engram.wkv.weight", (320, 192)
        yield from [("engram.q_weight", (4, 64)), ("engram.k_weight", (4, 64))]


def draw(name: str, shape: tuple[int, ...]) -> Any:
    """Draws weights from NumPy's legacy generator, whose numbers never change."""
    generator = numpy.random.RandomState(zlib.crc32(name.encode()))
    noise = torch.from_numpy(generator.standard_normal(shape)).float()
    if "norm" in name or name.endswith("_weight"):
        values = 1 + 0.25 * noise
    elif len(shape) == 1:
        values = 0.25 * noise
    else:
        values = noise if "embed" in name else 1.5 * noise / math.sqrt(shape[-1])
    return values.bfloat16().half().bfloat16()


def tensors(table_sizes: list[int]) -> dict[str, Any]:
    shapes = {"embed.weight": (264, 64), "head.weight": (264, 64), "norm.weight": (64,)} | {
        f"layers.{layer}.{name}": shape
        for layer in range(TEXT["num_hidden_layers"]) for name, shape in layer_shapes(layer)}
    stored: dict[str, Any] = {}
    for name, shape in shapes.items():
        stem, weight = name.removesuffix(".weight"), draw(name, shape)
        if ".experts." in name:
            stored |= published.deepseek_mxfp4(stem, weight.float())[0]
        elif stem.endswith(("wq_a", "wq_b", "wo_b")):
            stored |= published.deepseek_fp8(stem, weight.float(), block_size=32)[0]
        else:
            stored[name] = weight
    for layer, size in zip(TEXT["engram_layer_ids"], table_sizes):
        stem = f"layers.{layer}.engram.embed"
        weight, scales, _ = published.mxfp8(draw(stem, (size, 32)).float())
        stored |= {f"{stem}.weight": weight, f"{stem}.scale": scales}
    return {name: tensor.contiguous() for name, tensor in stored.items()}


def write_tokenizer(directory: Path) -> None:
    byte_level = tokenizers.pre_tokenizers.ByteLevel(add_prefix_space=False, use_regex=False)
    words = [byte_level.pre_tokenize_str(word)[0][0] for word in WORDS]
    vocabulary = {text: index for index, text in enumerate(sorted(byte_level.alphabet()) + words)}
    tokenizer = tokenizers.Tokenizer(tokenizers.models.BPE(vocabulary, []))
    tokenizer.pre_tokenizer, tokenizer.decoder = byte_level, tokenizers.decoders.ByteLevel()
    tokenizer.add_special_tokens(["<s>", "</s>"])
    tokenizer.save(str(directory / "tokenizer.json"))
    (directory / "tokenizer_config.json").write_text('{"tokenizer_class": "PreTrainedTokenizerFast"}')


def write_model(directory: Path) -> None:
    directory.mkdir(parents=True)
    write_tokenizer(directory)
    primes = deepseek41.engram_primes(2, 4, 2, TEXT["engram_vocab_size"])
    sizes = [sum(map(sum, layer)) for layer in primes]
    text = TEXT | {
        "engram_num_embeddings": sizes,
        "engram_compressed_vocab_size": deepseek41.engram_compressed_token_map(directory)[1],
    }
    (directory / "config.json").write_text(json.dumps({
        "architectures": ["DeepseekV41ForCausalLM"], "model_type": "deepseek_v41",
        "text_config": text, "tie_word_embeddings": False,
        "quantization_config": {"quant_method": "fp8", "weight_block_size": [32, 32]},
    }))
    safetensors.torch.save_file(tensors(sizes), directory / "model.safetensors")
    llama_cpp.convert(directory, directory / "model.gguf", "F32", pre_tokenizer=None)


def write(directory: Path) -> None:
    write_model(directory)
    shutil.copy(RESULTS, directory / "reference.json")
