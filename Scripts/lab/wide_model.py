"""A GGUF file with the hidden size of an 8B model and almost no computation, so that a benchmark
measures the network. Its weights are random, and each byte of a text is a token."""

import random
import struct
from pathlib import Path

HIDDEN_SIZE, HEAD_SIZE = 4_096, 64
TOKENS = ["<unk>", "<s>", "</s>"] + [f"<0x{byte:02X}>" for byte in range(256)]
# Bytes of the embedding and output matrices, which a stage does not need.
ENDS_SIZE = 2 * 2 * HIDDEN_SIZE * len(TOKENS)
# The upper byte of a Float16 whose magnitude is between 1/64 and 1/16.
SMALL = bytes(byte & 0x83 | (0x24 if byte & 4 else 0x28) for byte in range(256))


def string(text: str) -> bytes:
    return struct.pack("<Q", len(text)) + text.encode()


def metadata(layer_count: int, inner_size: int, hidden_size: int, head_count: int) -> list[bytes]:
    numbers = {
        "llama.block_count": layer_count,
        "llama.context_length": 8_192,
        "llama.embedding_length": hidden_size,
        "llama.feed_forward_length": inner_size,
        "llama.attention.head_count": head_count,
        "llama.attention.key_length": HEAD_SIZE,
        "llama.attention.value_length": HEAD_SIZE,
        "llama.rope.dimension_count": HEAD_SIZE,
        "tokenizer.ggml.bos_token_id": 1,
        "tokenizer.ggml.eos_token_id": 2,
    }
    arrays = {
        "tokens": (8, b"".join(map(string, TOKENS))),
        "scores": (6, bytes(4 * len(TOKENS))),
        "token_type": (5, struct.pack("<259i", 2, 3, 3, *[6] * 256)),
    }
    fields = [string(key) + struct.pack("<II", 4, value) for key, value in numbers.items()]
    for key in ("general.architecture", "tokenizer.ggml.model"):
        fields.append(string(key) + struct.pack("<I", 8) + string("llama"))
    for key, (kind, items) in arrays.items():
        header = string(f"tokenizer.ggml.{key}") + struct.pack("<IIQ", 9, kind, len(TOKENS))
        fields.append(header + items)
    return [*fields, string("llama.attention.layer_norm_rms_epsilon") + struct.pack("<If", 6, 1e-5)]


def write(path: Path, layer_count: int, inner_size: int, hidden_size: int = HIDDEN_SIZE,
          head_count: int = 1, template: str = "", seed: int = 1) -> None:
    """By default, a layer takes 2 MiB, and 24 KiB more for each unit of `inner_size`."""
    vocabulary = [hidden_size, len(TOKENS)]
    shapes = {"token_embd": vocabulary, "output": vocabulary, "output_norm": [hidden_size]}
    for layer in range(layer_count):
        for names, shape in (
            ("attn_norm ffn_norm", [hidden_size]),
            ("attn_q attn_k attn_v", [hidden_size, head_count * HEAD_SIZE]),
            ("attn_output", [head_count * HEAD_SIZE, hidden_size]),
            ("ffn_gate ffn_up", [hidden_size, inner_size]),
            ("ffn_down", [inner_size, hidden_size]),
        ):
            shapes |= {f"blk.{layer}.{name}": shape for name in names.split()}
    fields = metadata(layer_count, inner_size, hidden_size, head_count)
    if template:
        fields.append(string("tokenizer.chat_template") + struct.pack("<I", 8) + string(template))
    header = b"GGUF" + struct.pack("<IQQ", 3, len(shapes), len(fields)) + b"".join(fields)
    offset, noise = 0, random.Random(seed)
    for name, shape in shapes.items():
        is_matrix = len(shape) == 2
        header += string(f"{name}.weight")
        header += struct.pack(f"<I{len(shape)}QIQ", len(shape), *shape, is_matrix, offset)
        offset += 2 * shape[0] * shape[1] if is_matrix else 4 * hidden_size
    with path.open("wb") as file:
        file.write(header + bytes(-len(header) % 32))
        for shape in shapes.values():
            if len(shape) == 2:
                halves = bytearray(noise.randbytes(2 * shape[0] * shape[1]))
                halves[1::2] = halves[1::2].translate(SMALL)
                file.write(halves)
            else:
                file.write(struct.pack("<f", 1) * hidden_size)
