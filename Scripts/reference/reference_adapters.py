"""Writes PEFT adapters for all linear layers of the vision models, and the merged models."""

# mypy: disable-error-code="import-not-found"

import shutil
from pathlib import Path

import peft
import torch
import transformers

MODELS = ["smolvlm", "gemma3", "gemma4", "mistral3", "qwen35"]


def write(root: Path) -> None:
    torch.manual_seed(1)
    for name in MODELS:
        source, directory = root / f"vision/{name}/hf", root / f"adapters/{name}"
        model = transformers.AutoModelForImageTextToText.from_pretrained(
            source, dtype=torch.float32)
        model = peft.get_peft_model(model, peft.LoraConfig(
            r=2, lora_alpha=3, target_modules="all-linear", init_lora_weights=False))
        model.save_pretrained(directory)
        shutil.copytree(source, directory / "merged")
        model.merge_and_unload().save_pretrained(directory / "saved")
        (directory / "saved/model.safetensors").replace(directory / "merged/model.safetensors")
        shutil.rmtree(directory / "saved")
