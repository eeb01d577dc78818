"""A tiny model that recites prepared responses, so that real agents can be led through a session.

Its chat template looks for a cue in the latest messages, and ends the prompt with that cue's token.
Its layer is all zeros, so each token alone decides the next. Prompts are still tokenized, computed
and cached like any model's, at about three bytes per token.
"""

import itertools
import json
import math
import re
import struct
from pathlib import Path

from lab import ROOT

WIDTH = 32
END = "<|im_end|>"
CHOICE = """{%- set latest = namespace(text='') %}
{%- for message in messages %}
{%- set latest.text = '' if message.role == 'assistant' else latest.text ~ message.content %}
{%- endfor %}
{%- for cue, token in CUES if add_generation_prompt and cue in latest.text %}
{{- token if loop.first else '' }}
{%- endfor %}"""


def tool_call(name: str, **arguments: object) -> str:
    return f"<tool_call>\n{json.dumps({'name': name, 'arguments': arguments})}\n</tool_call>"


def spelled(text: bytes) -> str:
    """A text in the alphabet of byte-level BPE."""
    hidden = [*range(33), *range(127, 161), 173]
    return "".join(chr(256 + hidden.index(byte) if byte in hidden else byte) for byte in text)


def vocabulary() -> list[str]:
    """The manual's words and their prefixes, in an order in which BPE finds most of them whole."""
    manual = b"".join(path.read_bytes() for path in ROOT.glob("docs/**/*.md"))
    words = set(re.findall(rb" ?[A-Za-z]+| ?[!-/:-@\[-`{-~]{1,4}", manual))
    prefixes = {word[:end + 1] for word in words for end in range(len(word))}
    return list(map(spelled, sorted(prefixes, key=lambda one: (one[0] != 32, -len(one), one))))


def write_weights(path: Path, token_count: int, successors: dict[int, int]) -> None:
    shapes = {name: [token_count, WIDTH] for name in ("model.embed_tokens", "lm_head")}
    for name in ("", "layers.0.input_layer", "layers.0.post_attention_layer"):
        shapes[f"model.{name}norm"] = [WIDTH]
    for name in (*(f"self_attn.{each}" for each in "qkvo"), "mlp.gate", "mlp.up", "mlp.down"):
        shapes[f"model.layers.0.{name}_proj"] = [WIDTH, WIDTH]
    tensors = {
        name: bytearray(struct.pack("<e", len(shape) == 1) * math.prod(shape))
        for name, shape in shapes.items()}
    for column, pair in enumerate(successors.items()):
        for name, token in zip(("model.embed_tokens", "lm_head"), pair, strict=True):
            struct.pack_into("<e", tensors[name], 2 * (token * WIDTH + column), 16)
    offsets = itertools.pairwise(itertools.accumulate(map(len, tensors.values()), initial=0))
    header = json.dumps({
        f"{name}.weight": {"dtype": "F16", "shape": shape, "data_offsets": next(offsets)}
        for name, shape in shapes.items()}).encode()
    path.write_bytes(struct.pack("<Q", len(header)) + header + b"".join(tensors.values()))


def write(
    directory: Path, script: dict[str, str], context_length: int, template: str | None = None
) -> None:
    """`script` has up to 16 responses by their cues. The first cue that occurs wins."""
    words = vocabulary()
    cues = {cue: f"<|cue{index}|>" for index, cue in enumerate(script)}
    responses = [spelled(text.encode()) for text in script.values()]
    special = ["<|im_start|>", END, *cues.values()]
    tokens = dict.fromkeys([*spelled(bytes(range(256))), *words, *responses, *special])
    ids = {token: index for index, token in enumerate(tokens)}
    templates = json.loads((ROOT / "Tests/Vectors/chat-templates.json").read_text())["templates"]
    template = template or templates["qwen2.5-like"]
    choice = CHOICE.replace("CUES", json.dumps(list(cues.items())))
    level = {"type": "ByteLevel", "add_prefix_space": False}
    files = {
        "config": {
            "model_type": "llama", "hidden_size": WIDTH, "intermediate_size": WIDTH,
            "num_hidden_layers": 1, "num_attention_heads": 1, "rms_norm_eps": 1e-5,
            "max_position_embeddings": context_length, "vocab_size": len(ids),
            "eos_token_id": ids[END]},
        "tokenizer": {
            "pre_tokenizer": level, "decoder": level,
            "added_tokens": [{"id": ids[one], "content": one, "special": True} for one in special],
            "model": {"type": "BPE", "vocab": ids, "merges": [
                [word[:-1], word[-1]] for word in words if len(word) > 1]}},
        "tokenizer_config": {"eos_token": END, "chat_template": template + choice},
    }
    directory.mkdir()
    for name, content in files.items():
        (directory / f"{name}.json").write_text(json.dumps(content))
    successors = dict(zip(cues.values(), responses, strict=True)) | dict.fromkeys(responses, END)
    write_weights(directory / "model.safetensors", len(ids), {
        ids[token]: ids[successor] for token, successor in successors.items()})
