"""Writes PEFT's loss and LoRA gradient for the small reference models that can be fine-tuned.

Each file gradients/NUMBER.json names its model, and has the examples, a random adapter and the
results. The adapter and its gradient are flat: by layer, then by projection, A before B.
"""

# mypy: disable-error-code="import-not-found"

import json
import random
from pathlib import Path
from typing import Any

import peft
import reference_llama_cpp as llama_cpp
import torch
import transformers

TARGETS = ["q_proj", "k_proj", "v_proj", "o_proj", "gate_proj", "up_proj", "down_proj"]
ALPHA = 6.0
ARCHITECTURES = [
    "llama-bias", "llama-yarn", "llama-wide-heads", "mistral", "qwen2-window", "qwen3-tied",
    "gemma2", "gemma3-linear", "granite4-dense",
]
RANDOM_MODELS = [
    "rand-smollm3", "rand-ministral3", "rand-llama-k", "rand-granite", "rand-gemma4",
    "rand-gemma4-e",
]
VISION_MODELS = ["gemma3", "qwen3vl"]


def examples(vocabulary_size: int, longest: int) -> list[dict[str, Any]]:
    """Draws a chat with two responses, a text that ends with a target, and the shortest example."""
    chance = random.Random(1)
    targets = [[[9, 20], [30, longest - 2]], [[1, 23]], [[1, 2]]]
    return [
        {"ids": [chance.randrange(vocabulary_size) for _ in range(length)], "targets": ranges}
        for length, ranges in zip([longest, 23, 2], targets, strict=True)]


def summed_loss(model: Any, example: dict[str, Any]) -> Any:
    ids = torch.tensor(example["ids"])
    places = torch.tensor([place for ends in example["targets"] for place in range(*ends)])
    logits = model(input_ids=ids[None], use_cache=False).logits[0]
    return torch.nn.functional.cross_entropy(logits[places - 1], ids[places], reduction="sum")


def unfused(network: Any, config: Any) -> Any:
    """Rebuilds Granite 4's feed-forward network with separate gate and up projections."""
    config.intermediate_size, config.mlp_bias = config.shared_intermediate_size, False
    own = transformers.models.granite.modeling_granite.GraniteMLP(config)
    own.gate_proj.weight.data, own.up_proj.weight.data = network.input_linear.weight.chunk(2)
    own.down_proj = network.output_linear
    return own


def results(model: Any, rank: int, targets: list[str]) -> dict[str, Any]:
    config = model.config.get_text_config()
    own = examples(config.vocab_size, min(110, config.max_position_embeddings))
    layers = model.get_decoder().layers
    for layer in layers:
        if hasattr(layer, "shared_mlp"):
            layer.shared_mlp = unfused(layer.shared_mlp, config)
    peft.inject_adapter_in_model(
        peft.LoraConfig(r=rank, lora_alpha=ALPHA, target_modules=targets), layers)
    modules = [
        module for layer in layers for target in targets
        for name, module in layer.named_modules() if name.endswith(target)]
    matrices = [part["default"].weight for each in modules for part in (each.lora_A, each.lora_B)]
    torch.manual_seed(1)
    for matrix in matrices:
        matrix.normal_(0, 0.05)
    with torch.enable_grad():
        loss = sum(summed_loss(model, example) for example in own)
        gradient = torch.autograd.grad(loss, matrices)
    return {
        "rank": rank, "alpha": ALPHA, "targets": targets, "examples": own, "loss": float(loss),
        "parameters": torch.cat([matrix.flatten() for matrix in matrices]).tolist(),
        "gradient": torch.cat([part.flatten() for part in gradient]).tolist(),
    }


def optimizer_steps() -> dict[str, Any]:
    """Runs AdamW with clipping on gradients whose norms lie on both sides of the limit."""
    torch.manual_seed(2)
    parameters = torch.nn.Parameter(torch.randn(37))
    start, gradients = parameters.tolist(), [torch.randn(37) * size for size in (3, 0.01, 1, 0.1)]
    optimizer = torch.optim.AdamW([parameters], lr=0.05)
    for gradient in gradients:
        parameters.grad = gradient.clone()
        torch.nn.utils.clip_grad_norm_([parameters], 1.0)
        optimizer.step()
    return {
        "start": start, "gradients": [each.tolist() for each in gradients], "rate": 0.05,
        "end": parameters.tolist(),
    }


def write(root: Path) -> None:
    directory = root / "gradients"
    directory.mkdir()
    paths = [f"architectures/{name}" for name in ARCHITECTURES]
    paths += [f"random/{name}/hf" for name in RANDOM_MODELS]
    paths += [f"vision/{name}/hf" for name in VISION_MODELS]
    paths += ["stories260K/hf", "random/rand-llama-k/rand-llama-k-Q4_K_M.gguf"]
    for number, path in enumerate(paths):
        is_quantized = path.endswith(".gguf")
        loader = (transformers.AutoModelForImageTextToText if path.startswith("vision")
                  else transformers.AutoModelForCausalLM)
        # Only eager attention has Gemma 2's soft cap.
        model = loader.from_pretrained(
            (root / path).with_name("hf") if is_quantized else root / path, dtype=torch.float32,
            attn_implementation="eager")
        if is_quantized:
            weights = llama_cpp.llama_weights(root / path, model.config)
            for name, weight in model.named_parameters():
                weight.copy_(torch.from_numpy(weights[name]))
        targets = ["q_proj", "v_proj", "up_proj"] if "llama-k/hf" in path else TARGETS
        own = results(model, [3, 17, 8][number] if number < 3 else 2, targets)
        (directory / f"{number}.json").write_text(json.dumps({"model": path, **own}))
    (root / "reference/adamw.json").write_text(json.dumps(optimizer_steps()))
