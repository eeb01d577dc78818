"""Writes GGUF files with random weights in the published shapes of model families.

Mixtures of experts have fewer layers than the real model, and proportionally fewer tokens in their
vocabulary, so that every part keeps its share of the time.
"""
import os
import random
import struct
from collections.abc import Iterator
from typing import NamedTuple


class Format(NamedTuple):
    """A type of GGML: its number in GGUF, and numbers and bytes of a block."""

    code: int
    inputs: int
    size: int


F32, F16, I32 = Format(0, 1, 4), Format(1, 1, 2), Format(26, 1, 4)
Q8_0, Q4_K, Q6_K, MXFP4 = (
    Format(8, 32, 34), Format(12, 256, 144), Format(14, 256, 210), Format(39, 32, 17))
# What llama.cpp's quantizer uses in place of Q4_K for rows that aren't a multiple of 256 long.
Q5_0 = Format(6, 32, 22)
# Models in these formats have a Hadamard transform. llama.cpp reads only the first.
TERNARY = {"Q2_0": Format(42, 64, 18), "PQ2_0": Format(142, 128, 34), "PTQ1_0": Format(143, 128, 28)}


class Tensor(NamedTuple):
    """Dimensions are in GGUF's order: numbers of a row first."""

    name: str
    format: Format
    dimensions: tuple[int, ...]

    @property
    def byte_count(self) -> int:
        count = 1
        for dimension in self.dimensions:
            count *= dimension
        return count // self.format.inputs * self.format.size


Value = bool | int | float | str | list[int] | list[bool] | tuple[int, ...]


class Family(NamedTuple):
    """A model's shape as it is published, and how many of its layers are written."""

    architecture: str
    layers: int
    written: int
    hidden: int
    vocabulary: int
    format: Format
    fields: dict[str, Value]
    is_tied: bool = False


QWEN35: dict[str, Value] = {
    "attention.key_length": 256, "attention.value_length": 256, "attention.head_count_kv": 2,
    "attention.layer_norm_rms_epsilon": 1e-6, "rope.freq_base": 1e7, "rope.dimension_count": 64,
    "rope.dimension_sections": [11, 11, 10, 0], "full_attention_interval": 4, "ssm.conv_kernel": 4,
    "ssm.state_size": 128, "ssm.group_count": 16}
# The published n-gram table has 20 million rows for each head. A token reads one of each.
NGRAM_ROWS, NGRAM_HEADS = 20_000, 16
BALANCED: dict[str, Value] = {
    "hyper_connection.count": 4, "hyper_connection.sinkhorn_iterations": 20,
    "hyper_connection.epsilon": 1e-6, "swiglu_clamp_exp": 10.0, "swiglu_clamp_shexp": 10.0,
    "attention.head_count": 64, "attention.indexer.key_length": 128, "expert_shared_count": 1,
    "attention.layer_norm_rms_epsilon": 1e-6, "expert_feed_forward_length": 2048,
    "expert_weights_norm": True}
MAMBA: dict[str, Value] = {
    "ssm.conv_kernel": 4, "ssm.state_size": 128, "attention.key_length": 128,
    "attention.value_length": 128, "attention.layer_norm_rms_epsilon": 1e-5,
    "attention.layer_norm_epsilon": 1e-5, "rope.scaling.finetuned": False, "expert_used_count": 6}
FAMILIES = {
    "Qwen3.5 0.8B": Family("qwen35", 24, 24, 1024, 248320, Q4_K, QWEN35 | {
        "feed_forward_length": 3584, "attention.head_count": 8, "ssm.time_step_rank": 16,
        "ssm.inner_size": 2048}, is_tied=True),
    "Qwen3.5 35B-A3B": Family("qwen35moe", 40, 6, 2048, 248320, Q4_K, QWEN35 | {
        "attention.head_count": 16, "ssm.time_step_rank": 32, "ssm.inner_size": 4096,
        "expert_count": 256, "expert_used_count": 8, "expert_feed_forward_length": 512,
        "expert_shared_feed_forward_length": 512}),
    "GLM-4.7-Flash": Family("deepseek2", 47, 8, 2048, 154880, Q4_K, {
        "feed_forward_length": 10240, "attention.head_count": 20, "attention.head_count_kv": 1,
        "attention.layer_norm_rms_epsilon": 1e-5, "rope.freq_base": 1e6, "rope.dimension_count": 64,
        "attention.q_lora_rank": 768, "attention.kv_lora_rank": 512, "attention.key_length": 576,
        "attention.value_length": 512, "attention.key_length_mla": 256,
        "attention.value_length_mla": 256, "leading_dense_block_count": 1, "expert_count": 64,
        "expert_used_count": 4, "expert_shared_count": 1, "expert_feed_forward_length": 1536,
        "expert_group_count": 1, "expert_group_used_count": 1, "expert_gating_func": 2,
        "expert_weights_scale": 1.8, "expert_weights_norm": True}),
    "gpt-oss-20b": Family("gpt-oss", 24, 6, 2880, 201088, Q8_0, {
        "feed_forward_length": 2880, "attention.head_count": 64, "attention.head_count_kv": 8,
        "attention.key_length": 64, "attention.value_length": 64, "rope.freq_base": 150000.0,
        "attention.layer_norm_rms_epsilon": 1e-5, "attention.sliding_window": 128,
        "rope.scaling.type": "yarn", "rope.scaling.factor": 32.0,
        "rope.scaling.original_context_length": 4096, "expert_count": 32, "expert_used_count": 4,
        "expert_feed_forward_length": 2880}),
    "Qwen3 30B-A3B": Family("qwen3moe", 48, 8, 2048, 151936, Q4_K, {
        "feed_forward_length": 6144, "attention.head_count": 32, "attention.head_count_kv": 4,
        "attention.key_length": 128, "attention.value_length": 128, "rope.freq_base": 1e6,
        "attention.layer_norm_rms_epsilon": 1e-6, "expert_count": 128, "expert_used_count": 8,
        "expert_feed_forward_length": 768}),
    "Qwen3.8-Flash-Next": Family("qwen4exp", 48, 4, 2560, 248320, Q4_K, QWEN35 | {
        "attention.head_count": 24, "ssm.time_step_rank": 48, "ssm.inner_size": 6144,
        "expert_count": 512, "expert_used_count": 10, "expert_feed_forward_length": 640,
        "expert_shared_feed_forward_length": 640, "hyper_connection.count": 4,
        "hyper_connection.low_rank": 320, "attention.indexer.head_count": 4,
        "attention.indexer.key_length": 128, "attention.indexer.top_k": 2048,
        "attention.compress_ratios": [0, 0, 0, 4], "ple.layers": [1], "ple.ngram_size": 3,
        "ple.heads_per_ngram": 8, "ple.conv_kernel": 4, "ple.eos_token_id": 2,
        "embedding_length_per_layer_input": 160, "ple.layer_multipliers": (1009, 10007, 100003),
        "ple.head_vocab_sizes": (NGRAM_ROWS,) * NGRAM_HEADS,
        "ple.head_offsets": tuple(range(0, NGRAM_ROWS * NGRAM_HEADS, NGRAM_ROWS))}),
    "GLM-5": Family("glm-dsa", 78, 2, 6144, 154880, Q4_K, {
        "feed_forward_length": 12288, "attention.head_count": 64, "attention.head_count_kv": 1,
        "attention.layer_norm_rms_epsilon": 1e-5, "rope.freq_base": 1e6, "rope.dimension_count": 64,
        "attention.q_lora_rank": 2048, "attention.kv_lora_rank": 512, "attention.key_length": 576,
        "attention.value_length": 512, "attention.key_length_mla": 256,
        "attention.value_length_mla": 256, "leading_dense_block_count": 1, "expert_count": 256,
        "expert_used_count": 8, "expert_shared_count": 1, "expert_feed_forward_length": 2048,
        "expert_group_count": 1, "expert_group_used_count": 1, "expert_gating_func": 2,
        "expert_weights_scale": 2.5, "expert_weights_norm": True,
        "attention.indexer.head_count": 32, "attention.indexer.key_length": 128,
        "attention.indexer.top_k": 2048}),
    "DeepSeek V4 Flash": Family("deepseek4", 43, 2, 4096, 129280, Q8_0, BALANCED | {
        "attention.head_count_kv": 1, "attention.key_length": 512, "attention.value_length": 512,
        "rope.dimension_count": 64, "rope.freq_base": 1e4, "attention.q_lora_rank": 1024,
        "attention.compress_rope_freq_base": 1.6e5, "attention.sliding_window": 128,
        "attention.output_group_count": 8, "attention.output_lora_rank": 1024,
        "attention.compress_ratios": [4, 128], "attention.indexer.head_count": 64,
        "attention.indexer.top_k": 512, "expert_count": 256, "expert_used_count": 6,
        "expert_gating_func": 4, "expert_weights_scale": 1.5, "hash_layer_count": 1,
        "embedding_length_out": 16384}),
    "GLM-5.3-Flash": Family("glm5-next", 45, 4, 4096, 154880, Q4_K, BALANCED | {
        "feed_forward_length": 12288, "attention.head_count_kv": [0, 0, 0, 1],
        "attention.layer_norm_epsilon": 1e-6, "ssm.conv_kernel": 4, "kda.head_dim": 128,
        "kda.gate_lower_bound": -5.0, "attention.q_lora_rank": 1536, "attention.kv_lora_rank": 512,
        "rope.dimension_count": 0, "attention.key_length": 512, "attention.value_length": 512,
        "attention.key_length_mla": 256, "attention.value_length_mla": 256,
        "attention.indexer.head_count": 32, "attention.indexer.top_k": 2048,
        "attention.indexer.kpool": 16, "leading_dense_block_count": 3, "expert_count": 288,
        "expert_used_count": 8, "expert_gating_func": 2, "expert_weights_scale": 2.5}),
    "Nemotron 3 Nano": Family("nemotron_h_moe", 52, 7, 2688, 131072, Q4_K, MAMBA | {
        "feed_forward_length": [0, 1856, 0, 1856, 0, 0, 1856], "attention.head_count": 32,
        "attention.head_count_kv": [0, 0, 0, 0, 0, 2, 0], "ssm.group_count": 8,
        "ssm.time_step_rank": 64, "ssm.inner_size": 4096, "expert_count": 128,
        "expert_feed_forward_length": 1856, "expert_shared_feed_forward_length": 3712,
        "expert_shared_count": 1, "expert_weights_scale": 2.5, "expert_weights_norm": True}),
    "Granite 4 H Tiny": Family("granitehybrid", 40, 10, 1536, 100352, Q4_K, MAMBA | {
        "feed_forward_length": 512, "attention.head_count": 12, "ssm.group_count": 1,
        "attention.head_count_kv": [0] * 5 + [4] + [0] * 4, "ssm.time_step_rank": 48,
        "ssm.inner_size": 3072, "expert_count": 64, "expert_shared_feed_forward_length": 1024,
        "residual_scale": 0.22, "logit_scale": 6.0}, is_tied=True),
} | {
    f"Ternary Bonsai 2 27B {name}": Family("qwen35", 64, 16, 5120, 248320, kind, QWEN35 | {
        "feed_forward_length": 17408, "attention.head_count": 24, "attention.head_count_kv": 4,
        "ssm.time_step_rank": 48, "ssm.inner_size": 6144})
    for name, kind in TERNARY.items()
}


# tensors


def number(family: Family, name: str) -> int:
    value = family.fields[name]
    assert isinstance(value, int)
    return value


def numbers(family: Family, name: str) -> list[int]:
    """Reads a field that has a value for each layer, or one for all."""
    value = family.fields[name]
    return list(value) if isinstance(value, list) else [number(family, name)] * family.written


def norms(hidden: int, *names: str) -> Iterator[Tensor]:
    return (Tensor(f"{name}.weight", F32, (hidden,)) for name in names)


def attention(family: Family, gates: int = 1) -> Iterator[Tensor]:
    """Keys and values by head; `gates` is 2 where each query has a gate beside it."""
    hidden, size = family.hidden, number(family, "attention.key_length")
    queries = size * number(family, "attention.head_count")
    cached = size * max(numbers(family, "attention.head_count_kv"))
    has_bias = family.architecture == "gpt-oss"
    for name, inputs, outputs in (("attn_q", hidden, gates * queries), ("attn_k", hidden, cached),
                                  ("attn_v", hidden, cached), ("attn_output", queries, hidden)):
        yield Tensor(f"{name}.weight", family.format, (inputs, outputs))
        if has_bias:
            yield Tensor(f"{name}.bias", F32, (outputs,))
    if has_bias:
        yield Tensor("attn_sinks.weight", F32, (number(family, "attention.head_count"),))
    elif "rope.scaling.finetuned" not in family.fields:
        yield from norms(size, "attn_q_norm", "attn_k_norm")


def latent_attention(family: Family) -> Iterator[Tensor]:
    hidden, heads = family.hidden, number(family, "attention.head_count")
    rank, query_rank = (number(family, f"attention.{name}_lora_rank") for name in ("kv", "q"))
    key, value = (number(family, f"attention.{name}_length_mla") for name in ("key", "value"))
    rotated = number(family, "rope.dimension_count")
    yield from norms(query_rank, "attn_q_a_norm")
    yield from norms(rank, "attn_kv_a_norm")
    yield Tensor("attn_q_a.weight", family.format, (hidden, query_rank))
    yield Tensor("attn_q_b.weight", family.format, (query_rank, heads * key))
    yield Tensor("attn_kv_a_mqa.weight", family.format, (hidden, rank + rotated))
    yield Tensor("attn_k_b.weight", Q8_0, (key - rotated, rank, heads))
    yield Tensor("attn_v_b.weight", Q8_0, (rank, value, heads))
    yield Tensor("attn_output.weight", family.format, (heads * value, hidden))


def delta_net(family: Family) -> Iterator[Tensor]:
    hidden, size, heads, values = family.hidden, *(number(family, f"ssm.{name}") for name in (
        "state_size", "time_step_rank", "inner_size"))
    mixed = 2 * size * number(family, "ssm.group_count") + values
    yield Tensor("attn_qkv.weight", family.format, (hidden, mixed))
    yield Tensor("attn_gate.weight", family.format, (hidden, values))
    yield Tensor("ssm_out.weight", family.format, (values, hidden))
    yield Tensor("ssm_conv1d.weight", F32, (number(family, "ssm.conv_kernel"), mixed))
    yield Tensor("ssm_a", F32, (heads,))
    yield Tensor("ssm_dt.bias", F32, (heads,))
    yield Tensor("ssm_alpha.weight", F16, (hidden, heads))
    yield Tensor("ssm_beta.weight", F16, (hidden, heads))
    yield from norms(size, "ssm_norm")


def mamba(family: Family) -> Iterator[Tensor]:
    size, heads, inner, groups = (number(family, f"ssm.{name}") for name in (
        "state_size", "time_step_rank", "inner_size", "group_count"))
    mixed = inner + 2 * groups * size
    yield Tensor("ssm_in.weight", family.format, (family.hidden, inner + mixed + heads))
    yield Tensor("ssm_out.weight", family.format, (inner, family.hidden))
    for name, *dimensions in (
        ("conv1d.weight", number(family, "ssm.conv_kernel"), mixed), ("conv1d.bias", mixed),
        ("a", 1, heads), ("d", 1, heads), ("dt.bias", heads),
        ("norm.weight", inner // groups, groups),
    ):
        yield Tensor(f"ssm_{name}", F32, tuple(dimensions))


def kimi_delta(family: Family) -> Iterator[Tensor]:
    hidden, heads = family.hidden, number(family, "attention.head_count")
    size, taps = number(family, "kda.head_dim"), number(family, "ssm.conv_kernel")
    for name in "qkv":
        yield Tensor(f"attn_{name}.weight", family.format, (hidden, heads * size))
        yield Tensor(f"ssm_conv1d_{name}.weight", F32, (taps, 1, heads * size, 1))
    for name in "fg":
        yield Tensor(f"ssm_{name}_a.weight", Q8_0, (hidden, size))
        yield Tensor(f"ssm_{name}_b.weight", Q8_0, (size, heads * size))
    yield Tensor("ssm_beta.weight", F16, (hidden, heads))
    yield Tensor("attn_output.weight", family.format, (heads * size, hidden))
    yield Tensor("ssm_a", F32, (heads,))
    yield Tensor("ssm_dt.bias", F32, (heads * size,))
    yield from norms(size, "ssm_norm")


def compressor(family: Family, name: str, size: int, ratio: int) -> Iterator[Tensor]:
    width = 2 * size if ratio == 4 else size
    yield from norms(size, f"{name}_compressor_norm")
    yield Tensor(f"{name}_compressor_ape.weight", F32, (width, ratio))
    for part in ("kv", "gate"):
        yield Tensor(f"{name}_compressor_{part}.weight", family.format, (family.hidden, width))


def compressed_attention(family: Family, ratio: int) -> Iterator[Tensor]:
    hidden, heads, size, rank, groups, output_rank, scorers, scored = family.hidden, *(
        number(family, f"attention.{name}") for name in (
            "head_count", "key_length", "q_lora_rank", "output_group_count", "output_lora_rank",
            "indexer.head_count", "indexer.key_length"))
    yield from norms(rank, "attn_q_a_norm")
    yield from norms(size, "attn_kv_a_norm")
    yield Tensor("attn_sinks.weight", F32, (heads,))
    for name, inputs, outputs in (
        ("q_a", hidden, rank), ("q_b", rank, heads * size), ("kv", hidden, size),
        ("output_a", heads * size // groups, groups * output_rank),
        ("output_b", groups * output_rank, hidden),
    ):
        yield Tensor(f"attn_{name}.weight", family.format, (inputs, outputs))
    yield from compressor(family, "attn", size, ratio)
    if ratio == 4:
        yield from compressor(family, "indexer", scored, ratio)
        yield Tensor("indexer.proj.weight", F16, (hidden, scorers))
        yield Tensor("indexer.attn_q_b.weight", family.format, (rank, scorers * scored))


def indexer(family: Family) -> Iterator[Tensor]:
    hidden, heads, size = family.hidden, *(number(family, f"attention.indexer.{name}") for name in (
        "head_count", "key_length"))
    yield from norms(size, "indexer.k_norm")
    if family.architecture == "qwen4exp":
        yield from norms(size, "indexer.q_norm")
        yield Tensor("indexer.q_proj.weight", family.format, (hidden, heads * size))
        yield Tensor("indexer.k_proj.weight", family.format, (hidden, size))
        return
    rank = number(family, "attention.q_lora_rank")
    yield Tensor("indexer.k_norm.bias", F32, (size,))
    yield Tensor("indexer.proj.weight", F32, (hidden, heads))
    yield Tensor("indexer.attn_k.weight", family.format, (hidden, size))
    yield Tensor("indexer.attn_q_b.weight", family.format, (rank, heads * size))
    if "attention.indexer.kpool" in family.fields:
        ratio = number(family, "attention.indexer.kpool")
        yield Tensor("indexer_compressor_ape.weight", F32, (size, ratio))
        yield Tensor("indexer_compressor_gate.weight", F32, (hidden, size))


def balanced_connection(family: Family, name: str) -> Iterator[Tensor]:
    count, is_head = number(family, "hyper_connection.count"), name == "output_hc"
    yield from norms(family.hidden, "output_norm" if is_head else f"{name[3:]}_norm")
    if is_head and family.architecture != "deepseek4":
        return
    outputs = count if is_head else (2 + count) * count
    yield Tensor(f"{name}_fn.weight", F32, (count * family.hidden, outputs))
    yield Tensor(f"{name}_base.weight", F32, (outputs,))
    yield Tensor(f"{name}_scale.weight", F32, (1 if is_head else 3,))


def hyper_connection(family: Family, name: str) -> Iterator[Tensor]:
    if "hyper_connection.low_rank" not in family.fields:
        yield from balanced_connection(family, name)
        return
    count, rank = (number(family, f"hyper_connection.{key}") for key in ("count", "low_rank"))
    width = count * family.hidden
    yield from norms(width, f"{name}_norm")
    yield Tensor(f"{name}_down.weight", family.format, (width, rank))
    yield Tensor(f"{name}_up.weight", family.format, (rank, width))
    if name != "output_hc":
        yield Tensor(f"{name}_inject.weight", F16, (width, count))


def ngram_layer(family: Family) -> Iterator[Tensor]:
    width = number(family, "hyper_connection.count") * family.hidden
    inputs = NGRAM_HEADS * number(family, "embedding_length_per_layer_input")
    yield from norms(width, "ple_norm_key", "ple_norm_query", "ple_norm_conv")
    yield Tensor("ple_key.weight", family.format, (inputs, width))
    yield Tensor("ple_value.weight", family.format, (inputs, family.hidden))
    yield Tensor("ple_conv1d.weight", F32, (number(family, "ple.conv_kernel"), width))


def network(family: Family, suffix: str, width: int, kind: Format, *count: int) -> Iterator[Tensor]:
    """One feed-forward network, or as many experts as `count` says."""
    for name, inputs, outputs in (("gate", family.hidden, width), ("up", family.hidden, width),
                                  ("down", width, family.hidden)):
        if name == "gate" and family.architecture == "nemotron_h_moe":
            continue
        yield Tensor(f"ffn_{name}{suffix}.weight", kind, (inputs, outputs, *count))
        if family.architecture == "gpt-oss":
            yield Tensor(f"ffn_{name}{suffix}.bias", F32, (outputs, *count))


def feed_forward(family: Family, layer: int) -> Iterator[Tensor]:
    fields, hidden = family.fields, family.hidden
    dense_count = fields.get("leading_dense_block_count", 0)
    assert isinstance(dense_count, int)
    if "expert_count" not in fields or layer < dense_count:
        yield from network(family, "", number(family, "feed_forward_length"), family.format)
        return
    own = "expert_feed_forward_length"
    count = number(family, "expert_count")
    width = number(family, own if own in fields else "feed_forward_length")
    is_oss, is_v4 = family.architecture == "gpt-oss", family.architecture == "deepseek4"
    yield Tensor("ffn_gate_inp.weight", F32, (hidden, count))
    yield from network(family, "_exps", width, MXFP4 if is_oss or is_v4 else family.format, count)
    if is_oss:
        yield Tensor("ffn_gate_inp.bias", F32, (count,))
    if is_v4 and layer < number(family, "hash_layer_count"):
        used = number(family, "expert_used_count")
        yield Tensor("ffn_gate_tid2eid.weight", I32, (used, vocabulary_size(family)))
    elif "expert_shared_count" in fields:
        yield Tensor("exp_probs_b.bias", F32, (count,))
    shared = "expert_shared_feed_forward_length"
    if shared in fields or "expert_shared_count" in fields:
        yield from network(
            family, "_shexp", number(family, shared) if shared in fields else width, family.format)
    if "full_attention_interval" in fields:
        yield Tensor("ffn_gate_inp_shexp.weight", F32, (hidden,))


def mixer(family: Family, layer: int) -> Iterator[Tensor]:
    fields, is_qwen35 = family.fields, "full_attention_interval" in family.fields
    if is_qwen35 and layer % 4 != 3:
        yield from delta_net(family)
    elif numbers(family, "attention.head_count_kv")[layer] == 0:
        yield from kimi_delta(family) if "kda.head_dim" in fields else mamba(family)
    elif family.architecture == "deepseek4":
        yield from compressed_attention(family, numbers(family, "attention.compress_ratios")[layer])
    else:
        is_latent = "attention.kv_lora_rank" in fields
        yield from latent_attention(family) if is_latent else attention(family, 1 + is_qwen35)
        if "attention.indexer.top_k" in fields:
            yield from indexer(family)


def layer_tensors(family: Family, layer: int) -> Iterator[Tensor]:
    if family.architecture == "nemotron_h_moe":
        yield from norms(family.hidden, "attn_norm")
        is_mixer = numbers(family, "feed_forward_length")[layer] == 0
        yield from mixer(family, layer) if is_mixer else feed_forward(family, layer)
        return
    has_post = family.architecture in ("gpt-oss", "qwen35", "qwen35moe")
    if "hyper_connection.count" in family.fields:
        yield from hyper_connection(family, "hc_attn")
        yield from hyper_connection(family, "hc_ffn")
    else:
        second = "post_attention_norm" if has_post else "ffn_norm"
        yield from norms(family.hidden, "attn_norm", second)
    if family.fields.get("ple.layers") == [layer]:
        yield from ngram_layer(family)
    yield from mixer(family, layer)
    yield from feed_forward(family, layer)


def vocabulary_size(family: Family) -> int:
    return max(8448, family.vocabulary * family.written // family.layers // 256 * 256)


def all_tensors(family: Family, vocabulary: int) -> Iterator[Tensor]:
    head = Q8_0 if family.format == Q8_0 or family.hidden % 256 else Q6_K
    head = family.format if family.format in TERNARY.values() else head
    yield Tensor("token_embd.weight", head if family.is_tied else family.format,
                 (family.hidden, vocabulary))
    if "hyper_connection.count" in family.fields:
        yield from hyper_connection(family, "output_hc")
    else:
        yield from norms(family.hidden, "output_norm")
    if "ple.layers" in family.fields:
        size = number(family, "embedding_length_per_layer_input")
        yield Tensor("per_layer_token_embd.weight", Q8_0, (size, NGRAM_HEADS * NGRAM_ROWS))
    if not family.is_tied:
        yield Tensor("output.weight", head, (family.hidden, vocabulary))
    for layer in range(family.written):
        for tensor in layer_tensors(family, layer):
            yield tensor._replace(name=f"blk.{layer}.{tensor.name}")


# files


def stretch(tensor: Tensor, rng: random.Random) -> bytes:
    """Some random blocks, whose weights are about as large as those of a real matrix."""
    kind, inputs = tensor.format, tensor.dimensions[0]
    if "norm" in tensor.name:
        return struct.pack("<f", 1.0) * inputs
    if kind == I32:
        return b"".join(struct.pack(f"<{inputs}i", *rng.sample(range(256), inputs))
                        for _ in range(2003))
    if kind in (F32, F16):
        low, high = (-2.0, -0.1) if tensor.name.endswith("ssm_a") else (-0.05, 0.05)
        code = "<f" if kind == F32 else "<e"
        return b"".join(struct.pack(code, rng.uniform(low, high)) for _ in range(20011))
    count = 20011
    data = bytearray(rng.randbytes(count * kind.size))
    spread = inputs ** -0.5
    for start in range(0, len(data), kind.size):
        if kind == MXFP4:
            # An exponent: 2^-7 times numbers of up to 6.
            data[start] = 120
        elif kind == Q8_0:
            struct.pack_into("<e", data, start, spread / 74)
        elif kind == Q5_0:
            struct.pack_into("<e", data, start, spread / 9)
        elif kind in TERNARY.values():
            struct.pack_into("<e", data, start + 26 * (kind == TERNARY["PTQ1_0"]), spread)
        elif kind == Q6_K:
            struct.pack_into("<e", data, start + 208, spread / 1370)
        else:
            # Minima that take away the mean.
            struct.pack_into("<ee", data, start, spread / 257, 7.5 * spread / 257)
    return bytes(data)


def text(value: str) -> bytes:
    raw = value.encode()
    return struct.pack("<Q", len(raw)) + raw


def field(value: Value) -> bytes:
    """A value with its type in GGUF before it."""
    match value:
        case bool():
            return struct.pack("<I?", 7, value)
        case int():
            return struct.pack("<II", 4, value)
        case float():
            return struct.pack("<If", 6, value)
        case str():
            return struct.pack("<I", 8) + text(value)
        case tuple():
            return struct.pack(f"<IIQ{len(value)}Q", 9, 10, len(value), *value)
        case list():
            return struct.pack("<IIQ", 9, 5, len(value)) + struct.pack(f"<{len(value)}i", *value)


def vocabulary_fields(count: int) -> dict[str, bytes]:
    tokens = ["<unk>", "<s>", "</s>"] + [f"<0x{byte:02X}>" for byte in range(256)]
    tokens += [f"t{index}" for index in range(count - len(tokens))]
    kinds = [2, 3, 3] + [6] * 256 + [1] * (count - 259)
    return {
        "tokenizer.ggml.model": field("llama"),
        "tokenizer.ggml.tokens": struct.pack("<IIQ", 9, 8, count) + b"".join(map(text, tokens)),
        "tokenizer.ggml.scores": struct.pack("<IIQ", 9, 6, count)
        + struct.pack(f"<{count}f", *(-float(index) for index in range(count))),
        "tokenizer.ggml.token_type": field(kinds),
        "tokenizer.ggml.bos_token_id": field(1), "tokenizer.ggml.eos_token_id": field(2)}


def hadamard_fields(tensors: list[Tensor]) -> dict[str, bytes]:
    folded = [tensor for tensor in tensors if tensor.format in TERNARY.values()]
    names = [tensor.name for tensor in folded]
    widths = sorted({tensor.dimensions[0] for tensor in folded})
    fields: dict[str, Value] = {
        "version": 1, "block_size": 1024, "transform": "normalized-sylvester-walsh-hadamard",
        "axis": "input-last-dimension", "sign_mode": "explicit", "gdn_v_grouped": True,
        "sign_widths": widths, "sign_values": random.Random(2).choices([-1, 1], k=sum(widths))}
    lists = {"inverse_weight_names": names[:1], "weight_names": names[1:]}
    encoded = {key: field(value) for key, value in fields.items()} | {
        key: struct.pack("<IIQ", 9, 8, len(own)) + b"".join(map(text, own))
        for key, own in lists.items()}
    return {f"prism.hadamard.{key}": value for key, value in encoded.items() if folded}


def write_model(path: str, name: str, family: Family) -> None:
    vocabulary = vocabulary_size(family)
    tensors = [tensor._replace(format=Q5_0) if tensor.dimensions[0] % tensor.format.inputs
               else tensor for tensor in all_tensors(family, vocabulary)]
    fields = {"general.architecture": field(family.architecture), "general.name": field(name)}
    own: dict[str, Value] = {"block_count": family.written, "context_length": 65536,
                             "embedding_length": family.hidden, "vocab_size": vocabulary}
    fields |= {f"{family.architecture}.{key}": field(value)
               for key, value in (own | family.fields).items()}
    fields |= vocabulary_fields(vocabulary) | hadamard_fields(tensors)
    header = b"GGUF" + struct.pack("<IQQ", 3, len(tensors), len(fields))
    header += b"".join(text(key) + value for key, value in fields.items())
    offset = 0
    for tensor in tensors:
        header += text(tensor.name) + struct.pack("<I", len(tensor.dimensions))
        header += struct.pack(f"<{len(tensor.dimensions)}Q", *tensor.dimensions)
        header += struct.pack("<IQ", tensor.format.code, offset)
        offset += (tensor.byte_count + 31) // 32 * 32
    rng = random.Random(1)
    with open(path + ".part", "wb") as file:
        file.write(header + bytes(-len(header) % 32))
        for tensor in tensors:
            data, left = stretch(tensor, rng), tensor.byte_count
            while left > 0:
                left -= file.write(data[:left])
            file.write(bytes(-tensor.byte_count % 32))
    os.replace(path + ".part", path)


def model_file(folder: str, name: str) -> str:
    """Returns the path of a family's model, which is written on first use."""
    path = f"{folder}/{name.replace(' ', '-')}.gguf"
    if not os.path.exists(path):
        os.makedirs(folder, exist_ok=True)
        write_model(path, name, FAMILIES[name])
    return path
