"""Defines one tiny model with seeded random weights for each family in the reference set."""

# mypy: disable-error-code="import-not-found"

import copy
import json
import math
import zlib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy
import safetensors.torch
import torch
import transformers

Fields = dict[str, Any]
SLIDING, FULL, LINEAR = "sliding_attention", "full_attention", "linear_attention"
COMMON: Fields = {
    "hidden_size": 64, "intermediate_size": 96, "num_hidden_layers": 4, "num_attention_heads": 4,
    "num_key_value_heads": 2, "max_position_embeddings": 512, "tie_word_embeddings": False,
    "pad_token_id": None,
}


@dataclass
class Family:
    """The configuration of a model, and the layout in which its family is published."""

    name: str
    model_type: str
    fields: Fields
    vocabulary: str = "qwen2"
    dtype: str = "bfloat16"
    # The fields of the multimodal configuration that contains the text model, if there is one.
    outer: Fields | None = None
    # Keys of published config.json files that transformers does not write.
    published: Fields = field(default_factory=dict)
    # Whether config.json has the layout of transformers 4.
    is_legacy: bool = False


def rope(theta: float, kind: str = "default", **more: Any) -> Fields:
    return {"rope_parameters": {"rope_type": kind, "rope_theta": theta, **more}}


def yarn(theta: float, factor: float, context: int, **more: Any) -> Fields:
    return rope(
        theta, "yarn", factor=factor, original_max_position_embeddings=context, beta_fast=32.0,
        beta_slow=1.0, **more)


def families() -> Iterator[Family]:
    yield from dense_families()
    yield from expert_families()
    yield from qwen35_families()
    yield from gemma4_families()


def dense_families() -> Iterator[Family]:
    tied: Fields = {"tie_word_embeddings": True}
    llama3 = rope(
        5e5, "llama3", factor=8.0, low_freq_factor=1.0, high_freq_factor=4.0,
        original_max_position_embeddings=64)
    yield Family("llama", "llama", tied | llama3, "llama3", "float32", is_legacy=True)
    # K-quants need rows of 256 values.
    wide = {"hidden_size": 256, "intermediate_size": 256, "num_hidden_layers": 2}
    yield Family("llama-k", "llama", wide, "sentencepiece", "float16", is_legacy=True)
    yield Family("qwen2", "qwen2", rope(1e6), is_legacy=True)
    yield Family(
        "qwen3", "qwen3", tied | rope(1e6) | {"head_dim": 32}, dtype="float16", is_legacy=True)
    ministral = yarn(1e6, 16.0, 32, mscale=1.0, mscale_all_dim=1.0, llama_4_scaling_beta=0.1)
    yield Family("ministral3", "ministral3", ministral | {"head_dim": 32})
    pixtral = {
        "model_type": "pixtral", "hidden_size": 16, "intermediate_size": 16, "head_dim": 8,
        "num_hidden_layers": 1, "num_attention_heads": 2, "image_size": 16, "patch_size": 4,
    }
    yield Family(
        "mistral3", "ministral3", ministral | {"head_dim": 24, "num_key_value_heads": 1},
        outer={"model_type": "mistral3", "vision_config": pixtral, "image_token_index": 1020})
    yield Family("granite", "granite", tied | rope(1e7) | {
        "attention_multiplier": 0.125, "embedding_multiplier": 4.0, "residual_multiplier": 0.5,
        "logits_scaling": 1.25,
    })
    yield Family("olmo2", "olmo2", rope(5e5))
    yield Family("olmo3", "olmo3", {"sliding_window": 16, "layer_types": [SLIDING] * 3 + [FULL]})
    yield Family("smollm3", "smollm3", tied | rope(5e6))
    yield Family("lfm2", "lfm2", tied | {
        "num_hidden_layers": 5, "layer_types": ["conv", "conv", FULL, "conv", FULL],
        "block_auto_adjust_ff_dim": False,
    })


def expert_families() -> Iterator[Family]:
    experts: Fields = {
        "moe_intermediate_size": 32, "n_routed_experts": 8, "num_experts_per_tok": 2,
        "n_shared_experts": 1, "n_group": 1, "topk_group": 1,
    }
    latent = experts | {
        "num_key_value_heads": 4, "q_lora_rank": 48, "kv_lora_rank": 32, "qk_nope_head_dim": 24,
        "qk_rope_head_dim": 16, "v_head_dim": 32,
    }
    sigmoid: Fields = {"scoring_func": "sigmoid", "topk_method": "noaux_tc"}
    first_dense: Fields = {"first_k_dense_replace": 1}
    yield Family("glmflash", "glm4_moe_lite", latent | rope(1e6), published=sigmoid | first_dense)
    groups = {"n_group": 4, "topk_group": 2} | yarn(1e4, 8.0, 64, mscale=1.0, mscale_all_dim=1.0)
    yield Family("deepseek3", "deepseek_v3", latent | groups | first_dense, published=sigmoid)
    partial = rope(1e6, partial_rotary_factor=0.5) | {"head_dim": 32}
    yield Family("glm4moe", "glm4_moe", experts | partial | first_dense | {
        "attention_bias": True, "use_qk_norm": True, "routed_scaling_factor": 1.5,
    })
    few = {"num_hidden_layers": 3, "num_experts_per_tok": 2}
    yield Family(
        "minimax2", "minimax_m2", partial | few | {"intermediate_size": 32, "num_local_experts": 8},
        published={
            "scoring_func": "sigmoid", "use_routing_bias": True, "use_qk_norm": True,
            "qk_norm_type": "per_layer", "rotary_dim": 16,
        })
    yield Family("gptoss", "gpt_oss", few | yarn(1.5e5, 8.0, 64, truncate=False) | {
        "head_dim": 32, "intermediate_size": 64, "num_local_experts": 4, "sliding_window": 16,
    })


def qwen35_families() -> Iterator[Family]:
    text = rope(1e7, partial_rotary_factor=0.25, mrope_interleaved=True, mrope_section=[2, 1, 1])
    text |= {
        "head_dim": 32, "layer_types": [LINEAR] * 3 + [FULL], "linear_key_head_dim": 16,
        "linear_value_head_dim": 16, "linear_num_key_heads": 2, "linear_num_value_heads": 4,
    }
    outer: Fields = {"vision_config": {
        "depth": 1, "hidden_size": 16, "intermediate_size": 16, "num_heads": 2, "patch_size": 4,
        "num_position_embeddings": 16, "out_hidden_size": 64,
    }}
    yield Family("qwen35", "qwen3_5_text", text, outer=outer | {"model_type": "qwen3_5"})
    experts = {
        "num_experts": 5, "num_experts_per_tok": 2, "moe_intermediate_size": 32,
        "shared_expert_intermediate_size": 32,
    }
    yield Family(
        "qwen35moe", "qwen3_5_moe_text", text | experts,
        outer=outer | {"model_type": "qwen3_5_moe"}, published={"mtp_num_hidden_layers": 1})


def gemma4_families() -> Iterator[Family]:
    text: Fields = {
        "head_dim": 16, "global_head_dim": 32, "sliding_window": 16, "tie_word_embeddings": True,
        "final_logit_softcapping": 30.0, "vocab_size_per_layer_input": 512, "pad_token_id": 0,
        "hidden_size_per_layer_input": 0, "num_hidden_layers": 6,
        "layer_types": [SLIDING, SLIDING, FULL] * 2,
    }
    values_from_keys: Fields = {"attention_k_eq_v": True, "num_global_key_value_heads": 1}
    variants: dict[str, Fields] = {
        "gemma4": values_from_keys,
        "gemma4-e": {
            "hidden_size_per_layer_input": 16, "num_kv_shared_layers": 3, "num_key_value_heads": 1,
            "use_double_wide_mlp": True,
        },
        "gemma4-moe": values_from_keys | {
            "enable_moe_block": True, "num_experts": 6, "top_k_experts": 2,
            "moe_intermediate_size": 32, "num_hidden_layers": 4,
            "layer_types": [SLIDING] * 3 + [FULL],
        },
    }
    for name, fields in variants.items():
        yield Family(name, "gemma4_text", text | fields, "gemma", outer={"model_type": "gemma4"})


def build(family: Family, vocabulary_fields: Fields) -> Any:
    """Builds the Float32 model of a family, with the weights that transformers starts from."""
    fields = copy.deepcopy(COMMON | vocabulary_fields | family.fields)
    if family.model_type in ("qwen3_5_moe_text", "qwen4_exp_text"):
        del fields["intermediate_size"]
    config = transformers.AutoConfig.for_model(family.model_type, **fields)
    kind = transformers.AutoModelForCausalLM
    if family.outer:
        kind = transformers.AutoModelForImageTextToText
        config = transformers.AutoConfig.for_model(
            **copy.deepcopy(family.outer), text_config=config.to_dict(),
            tie_word_embeddings=config.tie_word_embeddings)
    return kind.from_config(config, attn_implementation="eager").float().eval()


def random_like(weight: Any, name: str, model_name: str) -> Any:
    """Draws weights that keep activations near unit size and are exact in BF16 and F16."""
    generator = numpy.random.default_rng(zlib.crc32(f"{model_name} {name}".encode()))
    noise = torch.from_numpy(generator.standard_normal(tuple(weight.shape))).float()
    if "norm" in name or name.endswith(("scale", "scalar")):
        # Norm weights start at 0 or 1, depending on whether the model adds 1 to them.
        values = weight.mean().round() + 0.2 * noise
    elif weight.dim() == 1 or name.endswith("bias"):
        values = 0.25 * noise
    elif "embed_tokens" in name or "lm_head" in name:
        values = 2 * noise / math.sqrt(weight.shape[-1])
    else:
        values = noise / math.sqrt(weight.shape[-1])
    return values.bfloat16().half().float()


def randomize(model: Any, name: str) -> None:
    for key, weight in model.state_dict().items():
        weight.copy_(random_like(weight, key, name))


def save(model: Any, family: Family, directory: Path) -> None:
    """Writes a model in the layout in which its family is published."""
    copy.deepcopy(model).to(getattr(torch, family.dtype)).save_pretrained(directory)
    config = json.loads((directory / "config.json").read_text())
    config.get("text_config", config).update(family.published)
    if family.is_legacy:
        scaling = config.pop("rope_parameters")
        config["rope_theta"], config["torch_dtype"] = scaling.pop("rope_theta"), config.pop("dtype")
        config["rope_scaling"] = None if scaling["rope_type"] == "default" else scaling
        config.pop("layer_types", None)
    (directory / "config.json").write_text(json.dumps(config, indent=2))
    if "mtp_num_hidden_layers" in family.published:
        add_mtp_layer(directory / "model.safetensors")


def add_mtp_layer(path: Path) -> None:
    """Adds Qwen 3.5's MTP layer, which has the tensors of a full-attention layer and four more."""
    tensors = safetensors.torch.load_file(path)
    prefix = "model.language_model.layers.3."
    shapes = {
        "layers.0." + name.removeprefix(prefix): tensor.shape
        for name, tensor in tensors.items() if name.startswith(prefix)}
    width = COMMON["hidden_size"]
    shapes["fc.weight"] = (width, 2 * width)
    for norm in ["norm", "pre_fc_norm_embedding", "pre_fc_norm_hidden"]:
        shapes[f"{norm}.weight"] = (width,)
    for name, shape in shapes.items():
        tensors[f"mtp.{name}"] = random_like(torch.zeros(shape), name, "mtp").bfloat16()
    safetensors.torch.save_file(tensors, path, {"format": "pt"})


def draw_mxfp4_experts(model: Any) -> dict[str, Any]:
    """Gives gpt-oss's experts the values of random MXFP4 blocks, and returns those blocks."""
    from transformers.integrations.mxfp4 import convert_moe_packed_tensors

    generator = numpy.random.default_rng(4)
    packed: dict[str, Any] = {}
    for name, weight in model.state_dict().items():
        if name.endswith(("experts.gate_up_proj", "experts.down_proj")):
            expert_count, input_count, output_count = weight.shape
            shape = (expert_count, output_count, input_count // 32)
            blocks = torch.from_numpy(generator.integers(0, 256, (*shape, 16), numpy.uint8))
            # The gate and up projections are large enough to reach the limit of the clamped SwiGLU.
            low = 123 if "gate_up" in name else 119
            scales = torch.from_numpy(generator.integers(low, low + 3, shape, numpy.uint8))
            weight.copy_(convert_moe_packed_tensors(blocks, scales, dtype=torch.float32))
            packed |= {f"{name}_blocks": blocks, f"{name}_scales": scales}
    return packed


def store_mxfp4_experts(directory: Path, packed: dict[str, Any]) -> None:
    """Replaces the experts in a saved gpt-oss model with their MXFP4 blocks."""
    tensors = safetensors.torch.load_file(directory / "model.safetensors")
    kept = {name: tensor for name, tensor in tensors.items() if f"{name}_blocks" not in packed}
    safetensors.torch.save_file(kept | packed, directory / "model.safetensors", {"format": "pt"})
    config = json.loads((directory / "config.json").read_text())
    config["quantization_config"] = {"quant_method": "mxfp4"}
    (directory / "config.json").write_text(json.dumps(config, indent=2))
