#!/usr/bin/env python3
"""What the first foreign stage can recover of a text, behind 0, 1, 2 and 4 private layers.

usage: Scripts/measure/measure-privacy.py [REPOSITORY]   a Llama-style model with bfloat16 weights

Needs numpy, tokenizers 0.22 and huggingface_hub. The text is that of LICENSE. Each row that the
stage gets is compared by cosine with two tables that anybody can make: the embedding, and what the
private layers make of each token when it follows one other token.
"""
import importlib
import json
import sys
from pathlib import Path
from typing import Any

np, tokenizers, hub = map(importlib.import_module, ("numpy", "tokenizers", "huggingface_hub"))
REPOSITORY = (sys.argv[1:] or ["HuggingFaceTB/SmolLM2-135M-Instruct"])[0]
CONFIG = json.loads(Path(hub.hf_hub_download(REPOSITORY, "config.json")).read_text())
FILE = Path(hub.hf_hub_download(REPOSITORY, "model.safetensors")).read_bytes()
START = 8 + int.from_bytes(FILE[:8], "little")
HEADER = json.loads(FILE[8:START])


def weight(name: str) -> Any:
    entry = HEADER[f"model.{name}.weight"]
    first, end = entry["data_offsets"]
    halves = np.frombuffer(FILE[START + first : START + end], np.uint16)
    return (halves.astype(np.uint32) << 16).view(np.float32).reshape(entry["shape"])


def layer(number: int, rows: Any) -> Any:
    """Rows are (texts, positions, width)."""
    texts, positions, width = rows.shape
    head_count = CONFIG["num_attention_heads"]
    size = width // head_count

    def times(name: str, x: Any) -> Any:
        product = x.reshape(texts * positions, -1) @ weight(f"layers.{number}.{name}_proj").T
        return product.reshape(texts, positions, -1)

    def norm(name: str, x: Any) -> Any:
        scale = np.sqrt((x * x).mean(-1, keepdims=True) + CONFIG["rms_norm_eps"])
        return x / scale * weight(f"layers.{number}.{name}_layernorm")

    def heads(name: str) -> Any:
        x = times("self_attn." + name, norm("input", rows)).reshape(texts, positions, -1, size)
        return x.repeat(head_count // x.shape[2], 2).transpose(0, 2, 1, 3)

    def turned(x: Any) -> Any:
        speeds = CONFIG["rope_theta"] ** (-np.arange(0, size, 2) / size)
        angles = np.outer(np.arange(positions), speeds).astype(np.float32)
        (low, high), cos, sin = np.split(x, 2, -1), np.cos(angles), np.sin(angles)
        return np.concatenate([low * cos - high * sin, high * cos + low * sin], -1)

    scores = turned(heads("q")) @ turned(heads("k")).swapaxes(-1, -2) / size**0.5
    scores = np.where(np.tri(positions, dtype=bool), scores, -np.inf)
    shares = np.exp(scores - scores.max(-1, keepdims=True))
    seen = shares / shares.sum(-1, keepdims=True) @ heads("v")
    rows = rows + times("self_attn.o", seen.transpose(0, 2, 1, 3))
    x = norm("post_attention", rows)
    gate = times("mlp.gate", x)
    return rows + times("mlp.down", gate * (1 + np.tanh(gate / 2)) / 2 * times("mlp.up", x))


def recovered(rows: Any, table: Any, ids: list[int]) -> float:
    middle = table.mean(0)
    nearness = (rows - middle) @ (table - middle).T / np.linalg.norm(table - middle, axis=1)
    return float((nearness.argmax(1) == ids).mean())


def main() -> None:
    tokenizer = tokenizers.Tokenizer.from_file(hub.hf_hub_download(REPOSITORY, "tokenizer.json"))
    text = " ".join((Path(__file__).resolve().parents[2] / "LICENSE").read_text().split())
    ids = tokenizer.encode(text).ids[:512]
    embedding = weight("embed_tokens")
    rows = embedding[ids][None]
    first = np.broadcast_to(embedding[CONFIG["bos_token_id"]], embedding.shape)
    pairs = np.stack([first, embedding], 1)
    for count in range(5):
        if count > 0:
            rows = layer(count - 1, rows)
            pairs = np.concatenate([layer(count - 1, part) for part in np.array_split(pairs, 12)])
        if count != 3:
            plain, run = (recovered(rows[0], table, ids) for table in (embedding, pairs[:, 1]))
            print(f"{count} layers: {plain:.0%} by the embedding, {run:.0%} by its rows after them")


if __name__ == "__main__":
    main()
