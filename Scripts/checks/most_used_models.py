"""Finds or builds the small models of most-used.py, and compares results with their references."""

# mypy: disable-error-code="import-not-found"

import importlib
import json
import shutil
import string
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

from lab import ROOT
from lab.commands import JSON, attempt, last_json, output
from lab.errors import Failure, expect
from published import Program
from published_files import ALPHABET, placeholder_tokenizer, placeholder_tokens

MODELS = ROOT / ".build/reference-models"
START, END = "<s>", "</s>"
# Rounding can swap two tokens whose logits are closer than this.
MARGIN = 0.02
EMBEDDING_TOLERANCE = 0.002


@dataclass
class Small:
    """A model's directory, and cases with `ids` and either an `embedding` or the `best` tokens."""

    directory: Path
    cases: list[JSON]
    converted: Path | None = None

    def gguf(self, work: Path) -> Path:
        """The reference set's GGUF file, or else a new one from llama.cpp's converter."""
        if self.converted and self.converted.exists():
            return self.converted
        import conversion
        import reference_llama_cpp

        source = shutil.copytree(self.directory, work / "unconverted")
        complete_for_converter(source)
        # Some of the converter's options can only be set through its constructor.
        options = conversion.ModelBase.__init__.__kwdefaults__
        try:
            with mock.patch.dict(options, sentence_transformers_dense_modules=True):
                reference_llama_cpp.convert(source, work / "converted.gguf", pre_tokenizer=None)
        except (AssertionError, KeyError, NotImplementedError, OSError, ValueError) as error:
            raise Failure(f"llama.cpp cannot convert the model: {error!r}") from None
        return work / "converted.gguf"


def complete_for_converter(directory: Path) -> None:
    """Adds what llama.cpp's converter needs, and the reference set's encoders lack."""
    if (directory / "1_Pooling").exists() and not (directory / "modules.json").exists():
        pooling = {"type": "sentence_transformers.models.Pooling", "path": "1_Pooling"}
        (directory / "modules.json").write_text(json.dumps([pooling]))
    config = json.loads((directory / "config.json").read_text())
    if config["model_type"] == "nomic_bert":
        # It wants a WordPiece tokenizer, and the sizes under both their old and new names.
        shutil.copy(MODELS / "rerankers/bert/tokenizer.json", directory)
        newer = json.loads((MODELS / "architectures/nomic/config.json").read_text())
        newer["rope_parameters"]["rope_theta"] = config["rotary_emb_base"]
        (directory / "config.json").write_text(json.dumps(newer | config))


def clear_winners(ids: list[int], logits: list[list[float]]) -> JSON:
    best = {
        place: row.index(max(row))
        for place, row in enumerate(logits) if max(row) - sorted(row)[-2] >= MARGIN}
    return {"ids": ids, "best": best}


def continuation(ids: list[int], greedy: list[int]) -> JSON:
    return {"ids": ids + greedy, "best": dict(enumerate(greedy, len(ids) - 1))}


def computed_cases(directory: Path) -> list[JSON]:
    """Runs transformers, for a model that has no recorded results for plain text."""
    import torch
    import transformers

    ids = list(range(5, 250, 3))
    model = transformers.AutoModelForImageTextToText.from_pretrained(
        directory, dtype=torch.float32, attn_implementation="eager")
    with torch.no_grad():
        return [clear_winners(ids, model(input_ids=torch.tensor([ids])).logits[0].tolist())]


def recorded_cases(path: Path) -> list[JSON]:
    cases = []
    for case in json.loads(path.read_text())["cases"]:
        if "embedding" in case:
            cases.append(case)
        if "greedy_ids" in case:
            count = case["steps_before_first_margin_below_0_01"]
            cases.append(continuation(case["prompt_ids"], case["greedy_ids"][:count]))
        if "greedy" in case:
            cases.append(continuation(case["ids"], case["greedy"][: case["safe_steps"]]))
        # Some references keep only the first logits of each position.
        if "logits" in case and len(case["logits"][0]) >= len(ALPHABET):
            cases.append(clear_winners(case["ids"], case["logits"]))
    return cases


def load(spec: str | JSON, target: Path) -> Small:
    """Takes a directory of the reference set, or the fields of a `Case` of test-ollama.py."""
    if not isinstance(spec, str):
        ollama = importlib.import_module("test-ollama")
        ollama.write_original(ollama.Case(**spec), target)
        return Small(target, computed_cases(target))
    root = MODELS / spec
    expect(root.exists(), f"the reference set has no {spec}")
    if spec.startswith("random/"):
        cases = recorded_cases(MODELS / f"reference/{root.name}.json")
        return Small(root / "hf", cases, root / f"{root.name}-F16.gguf")
    if spec.startswith("vision/"):
        return Small(root / "hf", computed_cases(root / "hf"), root / "gguf/model.gguf")
    return Small(root, recorded_cases(root / "reference.json"), root / "model.gguf")


def copy_directory(source: Path, target: Path, tokens: list[str], special: list[str]) -> None:
    """Copies a model without its tokenizer and template, and gives it a byte-level vocabulary."""
    skipped = shutil.ignore_patterns("*.gguf", "tokenizer*", "*.jinja", "*processor_config.json")
    shutil.copytree(source, target, ignore=skipped)
    tokenizer = placeholder_tokenizer()
    tokenizer["model"] |= {"vocab": {text: id for id, text in enumerate(tokens)}, "merges": []}
    tokenizer["added_tokens"] = [
        {"id": id, "content": text, "special": True}
        for id, text in enumerate(special, len(tokens))]
    (target / "tokenizer.json").write_text(json.dumps(tokenizer))


def copy_for_chats(source: Path, target: Path, special: list[str]) -> None:
    copy_directory(source, target, ALPHABET, [START, END, *special])
    config: JSON = {"bos_token": START, "eos_token": END}
    (target / "tokenizer_config.json").write_text(json.dumps(config))
    ids = {"bos_token_id": len(ALPHABET), "eos_token_id": len(ALPHABET) + 1}
    (target / "generation_config.json").write_text(json.dumps(ids))
    config = json.loads((target / "config.json").read_text())
    for fields in (config, config.get("text_config", {})):
        fields |= ids
    (target / "config.json").write_text(json.dumps(config))


def copy_gguf(source: Path, target: Path, first_tokens: list[str]) -> Path:
    """Adds a byte-level vocabulary to a file that has none, since `bored` requires one."""
    import gguf

    reader = gguf.GGUFReader(source)
    if "tokenizer.ggml.tokens" in reader.fields:
        return source
    fields: dict[str, Any] = {name: field.contents() for name, field in reader.fields.items()}
    writer = gguf.GGUFWriter(target, fields["general.architecture"])
    for name, field in reader.fields.items():
        if not name.startswith(("general.architecture", "GGUF.", "tokenizer.ggml.model")):
            writer.add_key_value(name, fields[name], *field.types)
    count = next(len(each.data) for each in reader.tensors if each.name == "token_embd.weight")
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("gpt-2")
    writer.add_token_list(first_tokens + placeholder_tokens("gpt2", count)[len(first_tokens) :])
    writer.add_token_merges(["a b"])
    for tensor in reader.tensors:
        writer.add_tensor(tensor.name, tensor.data, raw_dtype=tensor.tensor_type)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    return target


def embedding_distance(bored: Program, source: Path, case: JSON, target: Path) -> float:
    """`bored embed` takes only text, so a copy of the model spells the case's IDs as letters."""
    letters = dict(zip(dict.fromkeys(case["ids"]), string.ascii_uppercase))
    others = (token for token in ALPHABET if token not in letters.values())
    tokens = [letters.get(id) or next(others) for id in range(len(ALPHABET))]
    if source.is_dir():
        copy_directory(source, target, tokens, [])
    else:
        target = copy_gguf(source, target, tokens)
    text = "".join(letters[id] for id in case["ids"])
    done = attempt(bored.path, "embed", target, "--text", text, "--json", env=bored.environment)
    pairs = zip(last_json(output(done))["embedding"], case["embedding"], strict=True)
    return float(max(abs(found - expected) for found, expected in pairs))


def compare(bored: Program, small: Small, source: Path, work: Path) -> str:
    """Checks a directory or a GGUF file against the cases of a small model."""
    if "embedding" in small.cases[-1]:
        target = work / f"spelled{source.suffix}"
        distance = embedding_distance(bored, source, small.cases[-1], target)
        expect(distance < EMBEDDING_TOLERANCE, f"the embedding differs by {distance:.4f}")
        return f"same embedding, within {distance:.4f}"
    if not source.is_dir():
        source = copy_gguf(source, work / "spelled.gguf", ALPHABET)
    count = 0
    for case in small.cases:
        tokens = ",".join(map(str, case["ids"]))
        line = bored.model("logits", source, "--tokens", tokens, "--all", "--top", "1")
        for place, expected in case["best"].items():
            found = line["positions"][place]["top"][0]["id"]
            expect(found == expected, f"token {found} instead of {expected} at position {place}")
            count += 1
    expect(count, "the reference has no clear tokens")
    return f"same {count} tokens"
