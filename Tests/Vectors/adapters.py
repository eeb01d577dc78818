"""Writes adapters.json: tiny random models, LoRA adapters that PEFT saved for them, and the logits
that PEFT computes with each adapter (PyPI: torch, transformers, peft). Some adapters are also in
GGUF, with the tensor names and row order of llama.cpp's converter.

Run with llama.cpp's source directory and its gguf-py in PYTHONPATH:
python3 Tests/Vectors/adapters.py > Tests/Vectors/adapters.json
"""
import base64
import json
import sys
import tempfile
import zlib
from pathlib import Path
from typing import Any

import conversion
import gguf
import peft
import torch
import transformers
from safetensors.torch import load_file

Fields = dict[str, Any]
TOKENS = [1, 9, 4, 17, 2, 11]
SIZES: Fields = {
    "vocab_size": 20, "hidden_size": 16, "intermediate_size": 12, "num_hidden_layers": 1,
    "num_attention_heads": 2, "num_key_value_heads": 1, "head_dim": 8,
    "max_position_embeddings": 64, "pad_token_id": None, "bos_token_id": 1, "eos_token_id": 2,
}
MODELS: dict[str, Fields] = {
    "llama": {"num_hidden_layers": 2, "tie_word_embeddings": True, "attention_bias": True},
    "mistral": {},
    "ministral3": {"rope_parameters": {
        "rope_type": "yarn", "rope_theta": 1e4, "factor": 16.0, "mscale": 1.0,
        "mscale_all_dim": 1.0, "original_max_position_embeddings": 4, "llama_4_scaling_beta": 0.1,
    }},
    "smollm3": {},
    "qwen2": {},
    "qwen3": {"head_dim": 16},
    "phi3": {},
    "gemma3_text": {"query_pre_attn_scalar": 8, "layer_types": ["full_attention"]},
    "qwen3_5_text": {
        "num_hidden_layers": 2, "layer_types": ["linear_attention", "full_attention"],
        "linear_key_head_dim": 16, "linear_value_head_dim": 16, "linear_num_key_heads": 2,
        "linear_num_value_heads": 4,
    },
    "lfm2": {
        "num_hidden_layers": 2, "layer_types": ["conv", "full_attention"],
        "block_auto_adjust_ff_dim": False,
    },
    "gemma": {},
    "gemma2": {"query_pre_attn_scalar": 8, "layer_types": ["full_attention"]},
    "granite": {"embedding_multiplier": 3, "residual_multiplier": 0.5},
    "granitemoehybrid": {
        "layer_types": ["attention"], "num_local_experts": 0, "num_experts_per_tok": 0,
        "shared_intermediate_size": 12, "position_embedding_type": "rope", "mamba_n_heads": 2,
    },
}
ALL = ["q_proj", "k_proj", "v_proj", "o_proj", "gate_proj", "up_proj", "down_proj"]
TRAINABLE = [
    "llama", "mistral", "ministral3", "smollm3", "qwen2", "qwen3", "granite", "gemma", "gemma2",
    "gemma3_text",
]
# Each adapter's model, and its options besides the defaults in `make_adapter`.
ADAPTERS: dict[str, tuple[str, Fields]] = {
    **{name: (name, {"target_modules": ALL, "gguf": True}) for name in TRAINABLE},
    "float16": ("llama", {"dtype": torch.float16}),
    "bfloat16": ("llama", {"dtype": torch.bfloat16}),
    "rslora": ("llama", {"use_rslora": True, "r": 4}),
    "patterns": ("llama", {
        "rank_pattern": {"k_proj": 3},
        "alpha_pattern": {r"^model\.layers\.[1-9].*q_proj": 7, "q_proj": 1, "proj": 50},
    }),
    "one layer": ("llama", {"layers_to_transform": [1]}),
    "fan_in_fan_out": ("llama", {"fan_in_fan_out": True, "target_modules": ["o_proj"]}),
    "dora": ("llama", {"use_dora": True}),
    "biases": ("llama", {"bias": "all"}),
    "lora_bias": ("llama", {"lora_bias": True}),
    "tied embedding": ("llama", {"target_modules": ["embed_tokens"], "gguf": True}),
    "tied head": ("llama", {"target_modules": ["lm_head"]}),
    "tied updates": ("llama", {"target_modules": ["embed_tokens"], "ensure_weight_tying": True}),
    "saved head": ("llama", {"modules_to_save": ["lm_head"]}),
    "saved and tied": ("llama", {"modules_to_save": ["embed_tokens"], "ensure_weight_tying": True}),
    "untied ends": ("qwen2", {"target_modules": ["embed_tokens", "lm_head"], "gguf": True}),
    "fused": ("phi3", {"target_modules": ["qkv_proj", "gate_up_proj"]}),
    "norms": ("gemma3_text", {"modules_to_save": ["post_attention_layernorm", "q_norm", "norm"]}),
    "gated queries": ("qwen3_5_text", {}),
    "delta net": ("qwen3_5_text", {"target_modules": "all-linear"}),
    "convolutions": ("lfm2", {"target_modules": "all-linear"}),
    "granite 4": ("granitemoehybrid", {"target_modules": "all-linear"}),
}


def files(directory: Path, *names: str) -> Fields:
    return {name: base64.b64encode((directory / name).read_bytes()).decode() for name in names}


def logits(model: Any) -> list[float]:
    output = model(torch.tensor([TOKENS]), use_cache=False)
    return [round(value, 4) for value in output.logits[0, -1].tolist()]


def seed(directory: Path) -> None:
    """Each model and adapter has its own random numbers, so that a new one changes no other."""
    torch.manual_seed(zlib.crc32(directory.name.encode()))


def make_model(name: str, directory: Path) -> Fields:
    seed(directory)
    config = transformers.AutoConfig.for_model(name, **SIZES | MODELS[name])
    model = transformers.AutoModelForCausalLM.from_config(config)
    for key, weight in model.named_parameters():
        weight.copy_(torch.randn_like(weight) / 4 + (weight.mean().round() if "norm" in key else 0))
    model.bfloat16().save_pretrained(directory)
    return files(directory, "config.json", "model.safetensors")


def make_adapter(base: Path, options: Fields, directory: Path) -> Fields:
    seed(directory)
    options = {"r": 2, "lora_alpha": 3, "target_modules": ["q_proj", "k_proj"]} | options
    dtype, wants_gguf = options.pop("dtype", torch.float32), options.pop("gguf", False)

    def load() -> Any:
        return transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)

    model = peft.get_peft_model(load(), peft.LoraConfig(task_type="CAUSAL_LM", **options))
    for weight in model.parameters():
        if weight.requires_grad:
            weight += torch.randn_like(weight) / 4
    model.peft_config["default"].base_model_name_or_path = f"tiny/{base.name}"
    model.to(dtype).save_pretrained(directory, save_embedding_layers="embed_tokens" in str(options))
    expected = logits(peft.PeftModel.from_pretrained(load(), directory))
    # The unset options would make up half of the vectors.
    config = json.loads((directory / "adapter_config.json").read_text())
    if base.name != "qwen3":
        config = {key: value for key, value in config.items() if value}
    (directory / "adapter_config.json").write_text(json.dumps(config))
    names = ["adapter_config.json", "adapter_model.safetensors"]
    if wants_gguf:
        write_gguf(base, directory, options["lora_alpha"])
        names.append("adapter.gguf")
    return {"model": base.name, "logits": expected, "files": files(directory, *names)}


def write_gguf(base: Path, directory: Path, alpha: float) -> None:
    config = json.loads((base / "config.json").read_text())
    converter = conversion.get_model_class(config["architectures"][0])
    if config["model_type"] == "ministral3":
        converter = converter.Ministral3Model
    names = gguf.get_tensor_name_map(converter.model_arch, config["num_hidden_layers"])
    architecture = gguf.MODEL_ARCH_NAMES[converter.model_arch]
    writer = gguf.GGUFWriter(directory / "adapter.gguf", architecture)
    writer.add_type(gguf.GGUFType.ADAPTER)
    writer.add_string(gguf.Keys.Adapter.TYPE, "lora")
    writer.add_float32(gguf.Keys.Adapter.LORA_ALPHA, alpha)
    for key, tensor in load_file(directory / "adapter_model.safetensors").items():
        module, found, part = key.removeprefix("base_model.model.").partition(".lora_")
        if not found:
            continue
        if part == "embedding_A":
            tensor = tensor.T.contiguous()
        is_rotated = part == "B.weight" and module.endswith(("q_proj", "k_proj"))
        if is_rotated and getattr(converter, "undo_permute", False):
            tensor = converter.permute(tensor, len(tensor) // config["head_dim"], None)
        suffix = ".weight.lora_a" if "A" in part else ".weight.lora_b"
        writer.add_tensor(names.get_name(module) + suffix, tensor.numpy())
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


@torch.no_grad()
def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        models = {name: make_model(name, root / name) for name in MODELS}
        adapters = {
            name: make_adapter(root / model, options, root / "adapters" / name)
            for name, (model, options) in ADAPTERS.items()}
    json.dump({"tokens": TOKENS, "models": models, "adapters": adapters}, sys.stdout, indent=1)


if __name__ == "__main__":
    main()
