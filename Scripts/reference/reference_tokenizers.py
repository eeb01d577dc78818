"""Trains the tokenizers of the reference models, and records the IDs that other libraries give."""

# mypy: disable-error-code="import-not-found"

import io
import json
import random
import shutil
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import gguf
import reference_llama_cpp as llama_cpp
import sentencepiece
import transformers
from tokenizers import (
    Regex,
    Tokenizer,
    decoders,
    models,
    normalizers,
    pre_tokenizers,
    processors,
    trainers,
)

QWEN2_PATTERN = (
    r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*"
    r"|\s*[\r\n]+|\s+(?!\S)|\s+")
LLAMA3_PATTERN = QWEN2_PATTERN.replace(r"|\p{N}|", r"|\p{N}{1,3}|")
CHATML_TEMPLATE = (
    "{% for turn in messages %}<|im_start|>{{ turn.role }}\n{{ turn.content }}<|im_end|>\n"
    "{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}")
LLAMA3_TEMPLATE = (
    "{{ bos_token }}{% for turn in messages %}<|start_header_id|>{{ turn['role'] }}"
    "<|end_header_id|>\n\n{{ turn['content'] | trim }}<|eot_id|>{% endfor %}"
    "{% if add_generation_prompt %}<|start_header_id|>assistant<|end_header_id|>\n\n{% endif %}")

DEVANAGARI = "नमस्ते दुनिया"
# Scripts, digits, contractions, code, emoji and whitespace, which pre-tokenizers split differently.
FRAGMENTS = [
    "", " ", "   ", "\n", "\n\n\n", "\t", " \r\n", "Good morning", " Good morning", "two  spaces ",
    "7", "2048", "31415926", "3x3=9", "+49 (30) 1234-56", "1,000.50", "I'd", "SHE'LL go, he's off",
    "mustn't've", "Dr. & Prof. Lee", "z.B., u.a.", "mesh@example.com", "zzzzzzzzzzzzzzzzz",
    "=======", "__main__", "for i in range(3):\n    print(i)\n", "if (p->next != NULL) { n++; }",
    "std::map<K, V>[0].at(1)", "```sh\nmake test\n```", "/* note */ // end",
    "crème brûlée à Zürich", "¿Qué hora es?", "Добрый вечер", "Καλημέρα κόσμε", "صباح الخير",
    "שלום עולם", "早上好，朋友。",
    "今日はいい天気です", "안녕하세요", "ขอบคุณมาก", DEVANAGARI, "🙂", "👋🏿", "☀\ufe0f",
    "👨\u200d👩\u200d👦", "soft\u200bbreak", "alarm\x07", "ĠĊ", "no\u00a0break",
]


def sample_texts() -> list[str]:
    """Returns every fragment, and 30 seeded mixtures of fragments."""
    chance = random.Random(1)
    return FRAGMENTS + ["".join(chance.choices(FRAGMENTS, k=6)) for _ in range(30)]


@dataclass
class Vocabulary:
    """A tokenizer and the files that describe it in a Hugging Face directory."""

    tokenizer: Any
    # The contents of tokenizer_config.json.
    config: dict[str, Any]
    # The special token IDs for config.json.
    ids: dict[str, int | None]
    # llama.cpp's name for the pre-tokenizer.
    pre_tokenizer: str = "default"
    sentencepiece_model: bytes = field(default=b"", repr=False)

    def save(self, directory: Path) -> None:
        self.tokenizer.save(str(directory / "tokenizer.json"))
        config = {"tokenizer_class": "PreTrainedTokenizerFast", **self.config}
        (directory / "tokenizer_config.json").write_text(json.dumps(config))
        if self.sentencepiece_model:
            (directory / "tokenizer.model").write_bytes(self.sentencepiece_model)


def byte_level(model: Any, pattern: str | None) -> Any:
    """Builds a byte-level BPE tokenizer that splits by `pattern`, or by GPT-2's if it is None."""
    tokenizer = Tokenizer(model)
    split = [pre_tokenizers.Split(Regex(pattern), "isolated")] if pattern else []
    to_bytes = pre_tokenizers.ByteLevel(add_prefix_space=False, use_regex=not pattern)
    tokenizer.pre_tokenizer = pre_tokenizers.Sequence([*split, to_bytes]) if split else to_bytes
    tokenizer.decoder = decoders.ByteLevel()
    if pattern == QWEN2_PATTERN:
        tokenizer.normalizer = normalizers.NFC()
    return tokenizer


def train_byte_level(corpus: list[str], model: Any, pattern: str, special: list[str]) -> Any:
    """Trains 1,024 tokens, of which the `special` ones come last."""
    tokenizer = byte_level(model, pattern)
    tokenizer.train_from_iterator(corpus, trainers.BpeTrainer(
        vocab_size=1024 - len(special), initial_alphabet=pre_tokenizers.ByteLevel.alphabet(),
        show_progress=False))
    tokenizer.add_special_tokens(special)
    return tokenizer


def starting_with(token: str, token_id: int) -> Any:
    return processors.TemplateProcessing(single=f"{token} $A", special_tokens=[(token, token_id)])


def train_qwen2(corpus: list[str]) -> Vocabulary:
    special = ["<|endoftext|>", "<|im_start|>", "<|im_end|>"]
    config = {
        "add_bos_token": False, "eos_token": special[2], "pad_token": special[0],
        "chat_template": CHATML_TEMPLATE,
    }
    return Vocabulary(
        train_byte_level(corpus, models.BPE(), QWEN2_PATTERN, special), config,
        {"bos_token_id": None, "eos_token_id": 1023, "pad_token_id": 1021}, "qwen2")


def train_llama3(corpus: list[str]) -> Vocabulary:
    names = ["begin_of_text", "end_of_text", "start_header_id", "end_header_id", "eot_id"]
    special = [f"<|{name}|>" for name in names]
    tokenizer = train_byte_level(corpus, models.BPE(ignore_merges=True), LLAMA3_PATTERN, special)
    tokenizer.post_processor = processors.Sequence(
        [processors.ByteLevel(trim_offsets=False), starting_with(special[0], 1019)])
    config = {"bos_token": special[0], "eos_token": special[4], "chat_template": LLAMA3_TEMPLATE}
    return Vocabulary(tokenizer, config, {"bos_token_id": 1019, "eos_token_id": 1023}, "llama-bpe")


def train_sentencepiece(corpus: list[str], is_gemma: bool = False) -> Vocabulary:
    """Trains 512 tokens with byte fallback as in Llama 2. Gemma's form adds no leading space."""
    model = io.BytesIO()
    sentencepiece.SentencePieceTrainer.train(
        sentence_iterator=iter(corpus), model_writer=model, model_type="bpe", vocab_size=512,
        byte_fallback=True, normalization_rule_name="identity", remove_extra_whitespaces=False,
        allow_whitespace_only_pieces=True, split_digits=True, character_coverage=0.998,
        num_threads=1, minloglevel=2)
    trained = sentencepiece.SentencePieceProcessor(model_proto=model.getvalue())
    ids = {trained.id_to_piece(index): index for index in range(512)}
    # Every way to join two tokens into a third is a merge. Lower IDs have better scores.
    merges = [
        (token[:cut], token[cut:]) for token in ids for cut in range(1, len(token))
        if token[:cut] in ids and token[cut:] in ids]
    tokenizer = Tokenizer(
        models.BPE(ids, merges, unk_token="<unk>", fuse_unk=True, byte_fallback=True))
    tokenizer.add_special_tokens(["<unk>", "<s>", "</s>"])
    tokenizer.post_processor = starting_with("<s>", 1)
    spaces = normalizers.Replace(" ", "▁")
    steps = [decoders.Replace("▁", " "), decoders.ByteFallback(), decoders.Fuse()]
    config = {
        "bos_token": "<s>", "eos_token": "</s>", "unk_token": "<unk>", "add_bos_token": True,
        "add_eos_token": False,
    }
    special: dict[str, int | None] = {"bos_token_id": 1, "eos_token_id": 2}
    if is_gemma:
        tokenizer.normalizer, tokenizer.decoder = spaces, decoders.Sequence(steps)
        tokenizer.pre_tokenizer = pre_tokenizers.Split(" ", "merged_with_previous")
        return Vocabulary(tokenizer, config, special)
    tokenizer.normalizer = normalizers.Sequence([normalizers.Prepend("▁"), spaces])
    tokenizer.decoder = decoders.Sequence([*steps, decoders.Strip(" ", 1, 0)])
    config |= {"tokenizer_class": "LlamaTokenizer", "legacy": True}
    return Vocabulary(tokenizer, config, special, sentencepiece_model=model.getvalue())


def rebuild(path: Path, pattern: str | None) -> Any:
    """Builds a byte-level BPE tokenizer from the tokens and merges of a GGUF file."""
    fields = gguf.GGUFReader(path).fields
    tokens, types, merges = (
        fields[f"tokenizer.ggml.{key}"].contents() for key in ["tokens", "token_type", "merges"])
    ids = {
        token: index for index, token in enumerate(tokens) if types[index] == gguf.TokenType.NORMAL}
    tokenizer = byte_level(models.BPE(ids, [tuple(pair.split(" ")) for pair in merges]), pattern)
    tokenizer.add_special_tokens(
        [token for token, kind in zip(tokens, types) if kind == gguf.TokenType.CONTROL])
    return tokenizer


def expected_ids(path: Path, vocabulary: Vocabulary | None = None) -> dict[str, Any]:
    """Tokenizes the sample texts with llama.cpp, and with the libraries that read `vocabulary`."""
    with llama_cpp.Tokenizer(path) as tokenizer:
        rows: list[dict[str, Any]] = [
            {
                "text": text, "llama_cpp_plain": tokenizer.encode(text),
                "llama_cpp_parse_special": tokenizer.encode(text, parse_special=True),
            } for text in sample_texts()]
        example = {"text": "Hello", "ids": tokenizer.encode("Hello", add_special=True)}
    results = {"rows": rows, "add_special_example": example}
    if vocabulary:
        for row in rows:
            row["hf_tokenizers"] = vocabulary.tokenizer.encode(
                row["text"], add_special_tokens=False).ids
    if vocabulary and vocabulary.sentencepiece_model:
        trained = sentencepiece.SentencePieceProcessor(model_proto=vocabulary.sentencepiece_model)
        for row in rows:
            row["sentencepiece"] = trained.encode(row["text"])
        results["added_tokens"] = added_token_ids(vocabulary.sentencepiece_model)
    return results


def added_token_ids(sentencepiece_model: bytes) -> dict[str, list[int]]:
    """Tokenizes texts with transformers after adding three tokens to a tokenizer.model."""
    added = {
        "512": {"content": "[PAD]", "special": True}, "513": {"content": "<|im_start|>"},
        "514": {"content": "<|x|>", "special": True},
    }
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "tokenizer.model").write_bytes(sentencepiece_model)
        Path(directory, "tokenizer_config.json").write_text(
            json.dumps({"added_tokens_decoder": added, "legacy": True}))
        tokenizer = transformers.LlamaTokenizer.from_pretrained(directory)
    texts = ["hello <|im_start|>user", "a[PAD]b"]
    return {text: tokenizer.encode(text, add_special_tokens=False) for text in texts}


def published_vocabularies(directory: Path) -> dict[str, dict[str, Any]]:
    """Copies five of llama.cpp's test vocabularies, and returns the expected IDs of each."""
    directory.mkdir()
    names = {
        "gpt-2": "gpt2", "qwen2": "qwen2", "phi-3": "phi3-spm", "falcon": "falcon",
        "bert-bge": "bert-wpm",
    }
    results = {}
    for name, result_name in names.items():
        path = directory / f"ggml-vocab-{name}.gguf"
        for suffix in ["", ".inp", ".out"]:
            shutil.copy(llama_cpp.VOCABULARIES / (path.name + suffix), directory)
        vocabulary = None
        if name in ("gpt-2", "qwen2"):
            tokenizer = rebuild(path, QWEN2_PATTERN if name == "qwen2" else None)
            vocabulary = Vocabulary(tokenizer, {}, {})
            file = json.loads(tokenizer.to_str())
            if name == "qwen2":
                # Published files have merges both as pairs and as strings.
                file["model"]["merges"] = [" ".join(pair) for pair in file["model"]["merges"]]
            (directory / f"{name}.tokenizer.json").write_text(json.dumps(file, ensure_ascii=False))
        results[result_name] = expected_ids(path, vocabulary)
    # The pinned llama.cpp keeps Devanagari's combining marks in WordPiece; later ones strip them.
    rows = results["bert-wpm"]["rows"]
    rows[:] = [row for row in rows if DEVANAGARI not in row["text"]]
    return results
