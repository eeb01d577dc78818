"""Writes tiktoken.json: small vocabularies in tiktoken's format, and the IDs that tiktoken gives.

Run with: python3 Tests/Vectors/tiktoken-ids.py > Tests/Vectors/tiktoken.json
It needs the PyPI package tiktoken. The patterns are those of each family's tokenizer class.
"""

import base64
import itertools
import json
import random
import unicodedata

import tiktoken

SUFFIX = r"(?i:'s|'t|'re|'ve|'m|'ll|'d)"
LEAD = r"[^\r\n\p{L}\p{N}]?"
UPPER = r"[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}&&[^\p{Han}]]"
LOWER = r"[\p{Ll}\p{Lm}\p{Lo}\p{M}&&[^\p{Han}]]"
REST = r"| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+"
KIMI = (
    rf"[\p{{Han}}]+|{LEAD}{UPPER}*{LOWER}+{SUFFIX}?|{LEAD}{UPPER}+{LOWER}*{SUFFIX}?"
    rf"|\p{{N}}{{1,3}}{REST}"
)
LLAMA = rf"{SUFFIX}|{LEAD}\p{{L}}+|\p{{N}}{{1,3}}{REST}"
QWEN = rf"{SUFFIX}|{LEAD}\p{{L}}+|\p{{N}}{REST}"

TEXTS = [
    "",
    "hello hello123, it's THEY'RE we'LL camelCaseHTTPServer it'\u017f",
    "今天天气很好，我们去公园散步。Kimi说hello世界123、々〇㈠⺀",
    "東京でラーメンを食べました。カタカナとひらがなー𠮷野家",
    "안녕하세요, 오늘은 날씨가 좋습니다 漢字",
    "Привет, МИР! СъешьЕщё этих булок. Καλημέρα Κόσμε ǅungla",
    "مرحبا بالعالم ١٢٣٤٥ שלום עולם",
    "नमस्ते दुनिया ४५६७ สวัสดีชาวโลก",
    "Größe, déjà vu, de\u0301ja\u0300 vu, Tiếng Việt, İstanbul",
    "👩‍👩‍👧 🇩🇪 ½ Ⅷ 1234567.89 x²",
    "def f(x):\n\treturn x/2  # half\r\n\r\n    /path/\n/to   \n",
    "a \u180e b\u180e\u180e c\u00a0\u00a0d\u3000\u3000e\x1c\x1c f\x85\x85g\u2028 \u200bh  ",
    "aaaaaaa aaaa abababab " + "=" * 1100,
    "<|im_user|>Hi<|im_end|> [EOS]<think>a</think><|tool_call_begin|><|im_end|",
    "<|begin_of_text|>a<|eot_id|><|python_tag|> <|endoftext|><|extra_204|>[gMASK]<|user|>",
]


def vocabulary() -> list[bytes]:
    """Trains BPE on whole texts, so that tokens span the word boundaries that a pattern sets."""
    tokens = [bytes([byte]) for byte in range(256)]
    texts = [[bytes([byte]) for byte in text.encode()] for text in TEXTS]
    generator = random.Random(1)
    while pairs := [
        (left, right)
        for text in texts
        for left, right in itertools.pairwise(text)
        if len(left + right) <= 7
    ]:
        left, right = generator.choice(pairs)
        if left + right not in tokens:
            tokens.append(left + right)
        for text in texts:
            index = 0
            while index + 1 < len(text):
                if (text[index], text[index + 1]) == (left, right):
                    text[index : index + 2] = [left + right]
                index += 1
    # Tokens of up to 512 bytes, and a word that no sequence of merges reaches.
    extra = [b"=" * 2**power for power in range(1, 10)] + [" булок".encode()]
    return tokens + [token for token in extra if token not in tokens]


def shuffled_texts() -> list[str]:
    generator = random.Random(2)
    parts = [text[start : start + 3] for text in TEXTS for start in range(min(len(text), 60))]
    return ["".join(generator.choices(parts, k=12)) for _ in range(20)]


TOKENS = vocabulary()
FIRST = len(TOKENS)


def case(
    file: str,
    class_name: str,
    pattern: str,
    added: dict[int, str],
    *,
    built_in: dict[int, str] | None = None,
    prefix: tuple[int, ...] = (),
) -> dict[str, object]:
    """One family's files and IDs. Special tokens are numbered from the end of the vocabulary."""
    specials = {text: FIRST + index for index, text in {**(built_in or {}), **added}.items()}
    ranks = {token: rank for rank, token in enumerate(TOKENS)}
    encoding = tiktoken.Encoding(
        file, pat_str=pattern, mergeable_ranks=ranks, special_tokens=specials
    )
    rows = []
    for text in [*TEXTS, f"<|reserved_token_{FIRST + 4}|>", *shuffled_texts()]:
        normal = unicodedata.normalize("NFC", text) if pattern == QWEN else text
        ids = encoding.encode(normal, allowed_special="all")
        whole = [FIRST + index for index in prefix] + ids
        plain = encoding.encode_ordinary(normal)
        rows.append({"text": text, "plain": plain, "special": ids, "whole": whole})
    decoder = {
        FIRST + index: {"content": text, "special": "think" not in text and "tool" not in text}
        for index, text in added.items()
    }
    configuration = json.dumps({"tokenizer_class": class_name, "added_tokens_decoder": decoder})
    return {"name": class_name, "file": file, "configuration": configuration, "rows": rows}


CASES = [
    case(
        "tiktoken.model",
        "TikTokenTokenizer",
        KIMI,
        {0: "[BOS]", 1: "[EOS]", 2: "<|im_end|>", 3: "<|im_user|>", 6: "<|start_header_id|>"}
        | {13: "<|tool_call_begin|>", 17: "<|im_middle|>", 22: "<think>", 23: "</think>"}
        | {255: "[PAD]"},
        built_in={4: f"<|reserved_token_{FIRST + 4}|>"},
    ),
    case(
        "tokenizer.model",
        "PreTrainedTokenizerFast",
        LLAMA,
        {9: "<|eot_id|>"},
        built_in={0: "<|begin_of_text|>", 10: "<|python_tag|>"},
        prefix=(0,),
    ),
    case(
        "tokenizer.model",
        "ChatGLM4Tokenizer",
        LLAMA,
        dict(enumerate(["<|endoftext|>", "[MASK]", "[gMASK]", "[sMASK]", "<sop>", "<|user|>"])),
        prefix=(2, 4),
    ),
    case(
        "qwen.tiktoken",
        "QWenTokenizer",
        QWEN,
        {},
        built_in={0: "<|endoftext|>", 2: "<|im_end|>", 207: "<|extra_204|>"},
    ),
]
LINES = "".join(f"{base64.b64encode(token).decode()} {rank}\n" for rank, token in enumerate(TOKENS))
print('{"cases":[')
print(",\n".join(json.dumps({**one, "ranks": LINES}, separators=(",", ":")) for one in CASES))
print("]}")
