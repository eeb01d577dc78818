"""Rebuilds a described model at full size, with holes in place of its weights."""

import functools
import json
import math
import re
import struct
from pathlib import Path
from typing import Any

from family_models import text
from lab.commands import JSON
from lab.wide_model import TOKENS
from published_facts import GGML_TYPES, Description, Group, Typed

Tensors = list[tuple[str, Group]]

# Each value type's number in GGUF, and its format for `struct`.
VALUE_TYPES = {
    "u16": (2, "H"), "u32": (4, "I"), "i32": (5, "i"), "f32": (6, "f"), "bool": (7, "?"),
    "str": (8, ""), "u64": (10, "Q"),
}  # fmt: skip
ARRAY, ALIGNMENT = 9, 32
NORMAL_TOKEN, BYTE_TOKEN = 1, 6
TENSORS_PER_SHARD = 5_000
OUTPUT_HEAD = re.compile(r"(lm_head|head|.*\.unembed)\.weight")
# The characters that stand for bytes in byte-level BPE.
ALPHABET = [chr(code) for code in [*range(33, 127), *range(161, 173), *range(174, 324)]]
WORD_PIECES = ["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"]


@functools.cache
def placeholder_tokens(tokenizer: str, count: int) -> list[str]:
    first = {"gpt2": ALPHABET, "bert": WORD_PIECES}.get(tokenizer, [*TOKENS, "a", "b"]) + ["ab"]
    return first + [f"t{index}" for index in range(len(first), count)]


def with_vocabulary(keys: JSON) -> JSON:
    """Fills in the keys of which a description has only the name or the length."""
    tokens = placeholder_tokens(keys["tokenizer.ggml.model"], keys["tokenizer.ggml.tokens"])
    placeholders = {
        "tokenizer.ggml.tokens": tokens,
        "tokenizer.ggml.token_type": [
            BYTE_TOKEN if token.startswith("<0x") else NORMAL_TOKEN for token in tokens
        ],
        "tokenizer.ggml.scores": [0.0] * len(tokens),
        "tokenizer.ggml.merges": ["a b"],
        "tokenizer.chat_template": "{% for message in messages %}{{ message.content }}{% endfor %}",
    }
    return {key: placeholders.get(key, value) for key, value in keys.items()}


def encode(value: Any) -> bytes:
    """A GGUF value, preceded by its type."""
    kind, value = value if isinstance(value, Typed) else ("", value)
    is_array = isinstance(value, list)
    items = value if is_array else [value]
    usual = {str: "str", bool: "bool", float: "f32", int: "i32" if is_array else "u32"}
    code, form = VALUE_TYPES[kind or usual[type(items[0])]]
    start = struct.pack("<IIQ", ARRAY, code, len(items)) if is_array else struct.pack("<I", code)
    body = struct.pack(f"<{len(items)}{form}", *items) if form else b"".join(map(text, items))
    return start + body


def write_gguf_part(path: Path, keys: JSON, tensors: Tensors) -> None:
    header = bytearray(b"GGUF" + struct.pack("<IQQ", 3, len(tensors), len(keys)))
    header += b"".join(text(key) + encode(value) for key, value in keys.items())
    offset, factors = 0, {}
    for name, group in tensors:
        rank, code = len(group.shape), GGML_TYPES[group.type].code
        header += text(name) + struct.pack(f"<I{rank}QIQ", rank, *group.shape, code, offset)
        # RoPE's frequencies are divided by these, so they cannot be zeros.
        if name.startswith("rope_"):
            factors[offset] = struct.pack("<f", 1) * math.prod(group.shape)
        offset += group.byte_count + -group.byte_count % ALIGNMENT
    with path.open("wb") as file:
        start = file.write(header + bytes(-len(header) % ALIGNMENT))
        file.truncate(start + offset)
        for place, ones in factors.items():
            file.seek(start + place)
            file.write(ones)


def write_gguf(directory: Path, keys: JSON, tensors: Tensors) -> Path:
    """A split model gets Unsloth's layout, in which the first part has no tensors."""
    count = keys["split.count"].value if "split.count" in keys else 1
    if count < 2:
        write_gguf_part(directory / "model.gguf", keys, tensors)
        return directory / "model.gguf"
    paths = [directory / f"model-{index + 1:05}-of-{count:05}.gguf" for index in range(count)]
    write_gguf_part(paths[0], keys, [])
    split = {key: value for key, value in keys.items() if key.startswith("split.")}
    for index, path in enumerate(paths[1:]):
        split["split.no"] = Typed("u16", index + 1)
        write_gguf_part(path, split, tensors[index :: count - 1])
    return paths[0]


def write_shard(path: Path, tensors: Tensors) -> None:
    entries: JSON = {"__metadata__": {"format": "pt"}}
    end = 0
    for name, group in tensors:
        start, end = end, end + group.byte_count
        entries[name] = {"dtype": group.type, "shape": group.shape, "data_offsets": [start, end]}
    header = json.dumps(entries, separators=(",", ":")).encode()
    header += b" " * (-len(header) % 8)
    with path.open("wb") as file:
        start = file.write(struct.pack("<Q", len(header)) + header)
        file.truncate(start + end)
        # An output head of zeros would equal the embedding, and so be taken for a tied one.
        for name in filter(OUTPUT_HEAD.fullmatch, entries):
            file.seek(start + entries[name]["data_offsets"][0])
            file.write(b"\1")


def placeholder_tokenizer() -> JSON:
    byte_level = {"type": "ByteLevel", "add_prefix_space": False, "use_regex": True}
    vocabulary = {token: index for index, token in enumerate([*ALPHABET, "ab"])}
    model = {"type": "BPE", "vocab": vocabulary, "merges": ["a b"]}
    return {"model": model, "pre_tokenizer": byte_level, "decoder": byte_level, "added_tokens": []}


def write_safetensors(directory: Path, json_files: dict[str, JSON], tensors: Tensors) -> Path:
    count = math.ceil(len(tensors) / TENSORS_PER_SHARD)
    places: dict[str, str] = {}
    for index in range(count):
        shard = f"model-{index + 1:05}-of-{count:05}.safetensors"
        write_shard(directory / shard, tensors[index::count])
        places |= {name: shard for name, _ in tensors[index::count]}
    generated = {
        "model.safetensors.index.json": {"weight_map": places},
        "tokenizer.json": placeholder_tokenizer(),
    }
    for name, content in (generated | json_files).items():
        (directory / name).parent.mkdir(exist_ok=True)
        value = list(content.values()) if name == "modules.json" else content
        (directory / name).write_text(json.dumps(value))
    return directory


def rebuild(model: Description, parent: Path) -> Path:
    """Writes a model into a new directory, and returns the path to give to `bored`."""
    directory = parent / model.name
    directory.mkdir(parents=True)
    tensors = [(name, group) for group in model.groups for name in group.names]
    if model.gguf:
        return write_gguf(directory, with_vocabulary(model.gguf), tensors)
    return write_safetensors(directory, model.json_files, tensors)
