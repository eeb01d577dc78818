"""Rewrites a model that transformers has saved in the form in which its makers publish it: with
their configuration fields, and with FP8 and FP4 weights."""

# mypy: disable-error-code="import-not-found"

import json
import re
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import safetensors.torch
import torch
import transformers

Tensors = dict[str, Any]
# Takes a matrix's name without ".weight" and its values. Returns the tensors that store it, and the
# values that they stand for.
Quantizer = Callable[[str, Any], tuple[Tensors, Any]]

E2M1 = torch.tensor([0, 0.5, 1, 1.5, 2, 3, 4, 6, -0.0, -0.5, -1, -1.5, -2, -3, -4, -6])


def four_bits(weight: Any, scales: Any) -> tuple[Any, Any]:
    """Rounds a matrix to E2M1 times the scale of each group of columns, two weights to a byte."""
    scales = scales.repeat_interleave(weight.shape[1] // scales.shape[1], dim=1)
    codes = ((weight / scales)[..., None] - E2M1).abs().argmin(-1)
    return (codes[:, ::2] | codes[:, 1::2] << 4).to(torch.uint8), E2M1[codes] * scales


def largest(weight: Any, group_size: int) -> Any:
    return weight.abs().unflatten(1, (-1, group_size)).amax(-1)


def model_optimizer_nvfp4(name: str, weight: Any) -> tuple[Tensors, Any]:
    whole = weight.abs().max() / (6 * 448)
    scales = (largest(weight, 16) / 6 / whole).to(torch.float8_e4m3fn)
    packed, values = four_bits(weight, scales.float() * whole)
    return {
        f"{name}.weight": packed, f"{name}.weight_scale": scales, f"{name}.weight_scale_2": whole,
        f"{name}.input_scale": torch.tensor(0.01),
    }, values


def compressed_tensors_nvfp4(name: str, weight: Any) -> tuple[Tensors, Any]:
    own, values = model_optimizer_nvfp4(name, weight)
    return {
        f"{name}.weight_packed": own[f"{name}.weight"],
        f"{name}.weight_scale": own[f"{name}.weight_scale"],
        f"{name}.weight_global_scale": 1 / own[f"{name}.weight_scale_2"].reshape(1),
        f"{name}.input_global_scale": torch.tensor([100.0]),
    }, values


def model_optimizer_fp8(name: str, weight: Any) -> tuple[Tensors, Any]:
    scale = weight.abs().max() / 448
    stored = (weight / scale).to(torch.float8_e4m3fn)
    return {
        f"{name}.weight": stored, f"{name}.weight_scale": scale,
        f"{name}.input_scale": torch.tensor(0.01),
    }, stored.float() * scale


def deepseek_mxfp4(name: str, weight: Any) -> tuple[Tensors, Any]:
    scales = (largest(weight, 32) / 6).log2().ceil().exp2()
    packed, values = four_bits(weight, scales)
    return {
        f"{name}.weight": packed.view(torch.int8), f"{name}.scale": scales.to(torch.float8_e8m0fnu),
    }, values


def deepseek_fp8(name: str, weight: Any, block_size: int = 128) -> tuple[Tensors, Any]:
    """Each square block has a power of two as its scale."""
    scale = (weight.abs().max() / 448).log2().ceil().exp2()
    stored = (weight / scale).to(torch.float8_e4m3fn)
    counts = [-(-size // block_size) for size in weight.shape]
    scales = scale.expand(counts).to(torch.float8_e8m0fnu)
    return {f"{name}.weight": stored, f"{name}.scale": scales}, stored.float() * scale


def inkling_nvfp4(name: str, weight: Any) -> tuple[Tensors, Any]:
    """Quantizes a stack of experts, each with its own scale."""
    experts = [model_optimizer_nvfp4("", expert) for expert in weight]
    return {
        name: torch.stack([own[".weight"] for own, _ in experts]),
        f"{name}_scale": torch.stack([own[".weight_scale"] for own, _ in experts]),
        f"{name}_amax": weight.abs().amax((1, 2)),
        f"{name}_outer_scale_denominator": torch.tensor([6.0 * 448]),
    }, torch.stack([values for _, values in experts])


def mxfp8(weight: Any) -> tuple[Any, Any, Any]:
    """Returns FP8 weights, a power of two for each 32 of a row, and the values of both."""
    groups = weight.unflatten(-1, (-1, 32))
    scales = (groups.abs().amax(-1, keepdim=True) / 448).log2().ceil().exp2()
    stored = (groups / scales).to(torch.float8_e4m3fn)
    values = (stored.float() * scales).flatten(-2)
    return stored.flatten(-2), scales.squeeze(-1).to(torch.float8_e8m0fnu), values


def inkling_mxfp8(name: str, weight: Any) -> tuple[Tensors, Any]:
    stored, scales, values = mxfp8(weight)
    return {name: stored, f"{name}_scale": scales.view(torch.uint8)}, values


def inkling_fields(fields: dict[str, Any]) -> None:
    text = fields["text_config"]
    text["loop_config"] = {"is_varloop": False} | {
        grouped: text.pop("loop_" + field) for grouped, field in [
            ("core_start", "layer_index_start"), ("core_end", "layer_index_end"),
            ("num_passes", "num_passes"), ("gate_rank", "gate_rank")]}
    kinds = text.pop("layer_types")
    text["local_layer_ids"] = [layer for layer, kind in enumerate(kinds) if "sliding" in kind]
    text["sconv_kernel_size"] = text.pop("conv_kernel_size")
    text["model_max_length"] = text.pop("max_position_embeddings")


def inkling_nvfp4_fields(fields: dict[str, Any]) -> None:
    inkling_fields(fields)
    fields["quantization_config"] = {"quant_method": "modelopt", "quant_algo": "NVFP4"}


def deepseek4_name(name: str) -> str:
    for saved, own in [
        ("model.", ""), ("embed_tokens", "embed"), ("hc_head.hc_", "hc_head_"),
        ("attn.norm", "attn.kv_norm"),
    ]:
        name = name.replace(saved, own)
    return name


def deepseek4_fields(fields: dict[str, Any]) -> None:
    rates, rope = fields.pop("compress_rates"), fields.pop("rope_parameters")["compress"]
    fields["compress_ratios"] = [rates.get(kind, 0) for kind in fields.pop("layer_types")] + [0]
    fields["num_hash_layers"] = fields.pop("mlp_layer_types").count("hash_moe")
    fields["qk_rope_head_dim"] = int(fields["head_dim"] * fields.pop("partial_rotary_factor"))
    fields["rope_scaling"] = {"type": "yarn"} | {
        key: rope[key] for key in ["factor", "original_max_position_embeddings"]}
    fields["quantization_config"] = {"quant_method": "fp8", "weight_block_size": [128, 128]}


def glm_fields(fields: dict[str, Any]) -> None:
    text = fields["text_config"]
    text["linear_attn_config"] = {
        grouped: text.pop(field) for grouped, field in [
            ("head_dim", "linear_head_dim"), ("num_heads", "linear_num_heads"),
            ("short_conv_kernel_size", "linear_conv_kernel_dim"),
            ("gate_lower_bound", "linear_lower_bound")]}
    text["first_k_dense_replace"] = text["mlp_layer_types"].count("dense")
    text["mla_use_nope"], text["scoring_func"] = True, "sigmoid"


def minimax_fields(fields: dict[str, Any]) -> None:
    text = fields["text_config"]
    sparse = text["sparse_attention_config"] = {
        "sparse_" + grouped: text.pop("index_" + field) for grouped, field in [
            ("num_index_heads", "n_heads"), ("index_dim", "head_dim"), ("block_size", "block_size"),
            ("topk_blocks", "topk_blocks"), ("local_block", "local_blocks")]}
    sparse["sparse_attention_freq"] = [int("full" not in kind) for kind in text.pop("layer_types")]
    text["moe_layer_freq"] = [int(kind == "sparse") for kind in text.pop("mlp_layer_types")]
    text.update(hidden_act="swigluoai", scoring_func="sigmoid", n_shared_experts=1)


def nemotron_fields(fields: dict[str, Any]) -> None:
    letters = {"linear_attention": "M", "full_attention": "*", "moe": "E", "mlp": "-"}
    pattern = "".join(letters[kind] for kind in fields.pop("layers_block_type"))
    fields["hybrid_override_pattern"], fields["num_hidden_layers"] = pattern, len(pattern)
    fields["time_step_limit"] = [0.0, float("inf")]
    if "E" not in pattern:
        del fields["num_experts_per_tok"]


def nemotron_nvfp4_fields(fields: dict[str, Any]) -> None:
    nemotron_fields(fields)
    fields["quantization_config"] = {"quant_method": "modelopt", "quant_algo": "NVFP4"}


def granite_fields(fields: dict[str, Any]) -> None:
    fields["layer_types"] = [
        "mamba" if kind == "linear_attention" else "attention" for kind in fields["layer_types"]]


def compressed_tensors_fields(fields: dict[str, Any]) -> None:
    fields["quantization_config"] = {
        "quant_method": "compressed-tensors", "format": "nvfp4-pack-quantized"}


# For each model: what changes its configuration, and the quantizers of the matrices whose names
# match a pattern.
FORMS: dict[str, tuple[Callable[[dict[str, Any]], None], dict[str, Quantizer]]] = {
    "deepseek4-published": (deepseek4_fields, {r"\.experts\.": deepseek_mxfp4}),
    "deepseek4-fp8": (deepseek4_fields, {r"\.w(q_a|q_b|o_a|o_b)$": deepseek_fp8}),
    "inkling2-loop": (inkling_fields, {}),
    "inkling2-nvfp4": (
        inkling_nvfp4_fields,
        {r"[0-3]\.mlp\.experts\.w": inkling_nvfp4, r"[4-6]\.mlp\.experts\.w": inkling_mxfp8}),
    "glm53-published": (glm_fields, {}),
    "minimax3-published": (minimax_fields, {}),
    "nemotron-dense": (nemotron_fields, {}),
    "nemotron-published": (nemotron_fields, {}),
    "nemotron-nvfp4": (nemotron_nvfp4_fields, {r"experts\.": model_optimizer_nvfp4}),
    "nemotron-fp8": (nemotron_nvfp4_fields, {r"(in|out|up|down)_proj$": model_optimizer_fp8}),
    "granite4-hybrid": (granite_fields, {}),
    "granite4-experts": (granite_fields, {}),
    "qwen3-nvfp4": (compressed_tensors_fields, {r"_proj$": compressed_tensors_nvfp4}),
}


def rewrite(name: str, directory: Path, kind: Any) -> Any:
    """Rewrites the model in `directory`, and returns it as a `kind` with the rounded weights."""
    change_fields, quantizers = FORMS[name]
    path = directory / "model.safetensors"
    plain = {key: tensor.clone() for key, tensor in safetensors.torch.load_file(path).items()}
    stored = dict(plain)
    for key, weight in plain.items():
        stem = key.removesuffix(".weight")
        for pattern, quantizer in quantizers.items():
            if weight.dim() >= 2 and re.search(pattern, stem):
                del stored[key]
                tensors, plain[key] = quantizer(stem, weight.float())
                stored |= tensors
    configuration = directory / "config.json"
    with tempfile.TemporaryDirectory() as copy:
        transformers.AutoConfig.from_pretrained(directory).save_pretrained(copy)
        safetensors.torch.save_file(plain, Path(copy) / path.name)
        model = kind.from_pretrained(copy, dtype=torch.float32, attn_implementation="eager")
    if name.startswith("deepseek4"):
        stored = {deepseek4_name(key): value for key, value in stored.items()}
    safetensors.torch.save_file({key: value.contiguous() for key, value in stored.items()}, path)
    fields = json.loads(configuration.read_text())
    change_fields(fields)
    configuration.write_text(json.dumps(fields))
    return model.eval()
