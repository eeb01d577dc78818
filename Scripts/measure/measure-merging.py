#!/usr/bin/env python3
"""Measures how much of a LoRA update survives each way of storing the merged weights.

Trains an adapter with PEFT for 20 steps on this repository's docs, and saves it in ADAPTER. Then
quantizes the model, merges the update, and stores the sum in several formats. For each it prints
the KL divergence from the exact sum on held-out text, and the share of the update that remains.

usage: Scripts/measure/measure-merging.py MODEL ADAPTER

MODEL is a safetensors directory. Needs peft.
"""

# mypy: disable-error-code="import-not-found"

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import peft
import torch
import transformers

DOCS = Path(__file__).resolve().parents[2] / "docs"
STEP_COUNT, TOKEN_COUNT = 20, 128
Format = Callable[[Any], Any]


def q8(weights: Any, is_stochastic: bool = False) -> Any:
    blocks = weights.reshape(-1, 32)
    step = (blocks.abs().amax(1, keepdim=True) / 127).half().float()
    offset = torch.rand_like(blocks) if is_stochastic else 0.5
    return ((blocks / step + offset).floor().clamp(-127, 127) * step).reshape(weights.shape)


def q4(weights: Any) -> Any:
    blocks = weights.reshape(-1, 32)
    step = (blocks.gather(1, blocks.abs().argmax(1, keepdim=True)) / -8).half().float()
    return ((blocks / step).round().clamp(-8, 7) * step).reshape(weights.shape)


STORAGE: dict[str, Format] = {
    "Q4_0": q4, "Q8_0, nearest": q8, "Q8_0, stochastic": lambda weights: q8(weights, True),
    "F16": lambda weights: weights.half().float(),
}


def train(model: Any, tokens: Any, directory: str) -> dict[str, Any]:
    """Returns the update to each matrix, and leaves the model as it was."""
    config = peft.LoraConfig(r=8, lora_alpha=16, target_modules="all-linear", task_type="CAUSAL_LM")
    tuned = peft.get_peft_model(model, config)
    optimizer = torch.optim.AdamW([p for p in tuned.parameters() if p.requires_grad], 2e-4)
    for batch in tokens.split(TOKEN_COUNT, 1)[:STEP_COUNT]:
        tuned(batch, labels=batch).loss.backward()
        optimizer.step()
        optimizer.zero_grad()
    tuned.save_pretrained(directory)
    updates = {
        name: module.get_delta_weight("default").detach()
        for name, module in model.named_modules() if hasattr(module, "lora_A")}
    tuned.unload()
    return updates


def compare(model: Any, tokens: Any, updates: dict[str, Any]) -> None:
    weights = {name: model.get_submodule(name).weight for name in updates}
    originals = {name: weight.clone() for name, weight in weights.items()}

    def run(bases: dict[str, Any], store: Format, share: float = 1) -> tuple[Any, float]:
        kept = 0.0
        for name, weight in weights.items():
            weight.copy_(store(bases[name] + share * updates[name]))
            kept += float(((weight - bases[name]) * updates[name]).sum())
        whole = sum(float(update.square().sum()) for update in updates.values())
        return model(tokens).logits[0].log_softmax(-1), kept / whole

    for base_name, quantize in [("Q8_0", q8), ("Q4_0", q4)]:
        bases = {name: quantize(weight) for name, weight in originals.items()}
        exact, _ = run(bases, torch.clone)
        for name, store in ({"no update": torch.clone} | STORAGE).items():
            result, kept = run(bases, store, 0 if name == "no update" else 1)
            divergence = float((exact.exp() * (exact - result)).sum(-1).mean())
            print(f"{base_name} base, {name}: KL {divergence:.5f}, {kept:.0%} kept", flush=True)


def main() -> None:
    source, directory = sys.argv[1:]
    torch.manual_seed(1)
    model = transformers.AutoModelForCausalLM.from_pretrained(source, dtype=torch.float32)
    tokenizer = transformers.AutoTokenizer.from_pretrained(source)
    text = (DOCS / "internals/architecture.md").read_text()
    tokens = tokenizer(text, return_tensors="pt").input_ids
    updates = train(model, tokens, directory)
    torch.set_grad_enabled(False)
    compare(model, tokens[:, STEP_COUNT * TOKEN_COUNT:][:, :256], updates)


if __name__ == "__main__":
    main()
