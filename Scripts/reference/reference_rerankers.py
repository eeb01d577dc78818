"""Writes tiny random rerankers and an MPNet encoder, with the results that transformers computes.

Each model is a Hugging Face directory with a reference.json. Some also have the model.gguf that
llama.cpp's converter makes of it. reference_set.py calls `write`.
"""

# mypy: disable-error-code="import-not-found"

import json
import string
from pathlib import Path
from typing import Any

import reference_families as families
import reference_llama_cpp as llama_cpp
import reference_tokenizers as vocabularies
import torch
import transformers

SIZES = {
    "hidden_size": 64, "intermediate_size": 96, "num_hidden_layers": 2, "num_attention_heads": 4,
}
SHORT = "Who lives by the river?"
LONG = "A brave fox named Finn lived in the forest, and walked to the river every day. " * 12
# Nothing, the document, the query, or both are truncated. The last pair is a tie.
PAIRS = [
    (SHORT, "An old owl does."), ("", "Rain."), (SHORT, ""), (SHORT, LONG), (LONG, SHORT),
    (LONG, LONG + SHORT), (LONG + SHORT, LONG), (LONG, LONG),
]
# The prompt in Qwen3-Reranker's model card.
QWEN3_START = (
    "<|im_start|>system\nJudge whether the Document meets the requirements based on the Query and "
    'the Instruct provided. Note that the answer can only be "yes" or "no".<|im_end|>\n'
    "<|im_start|>user\n")
QWEN3_END = "<|im_end|>\n<|im_start|>assistant\n<think>\n\n</think>\n\n"
QWEN3_TASK = "Given a web search query, retrieve relevant passages that answer the query"
# This is longer than one step of the forward pass.
QWEN3_CONTEXT = 320


def letters(special: list[str], continuation: str) -> dict[str, int]:
    """Builds a vocabulary of special tokens and single characters."""
    characters = string.ascii_lowercase + ".,?"
    tokens = [*special, *characters, *(continuation + letter for letter in characters)]
    return {token: index for index, token in enumerate(tokens)}


def save(directory: Path, kind: Any, tokenizer: Any, model_type: str, **fields: Any) -> Any:
    """Writes a model with random weights and its tokenizer, and returns the model."""
    config = transformers.AutoConfig.for_model(
        model_type, **SIZES, vocab_size=len(tokenizer), **fields)
    model = kind.from_config(config, attn_implementation="eager").float().eval()
    for name, weight in model.named_parameters():
        weight.copy_(families.random_like(weight, name.lower(), directory.name))
        if "relative_attention_bias" in name:
            weight.mul_(4)
    model.save_pretrained(directory)
    tokenizer.save_pretrained(directory)
    return model


def write_cases(directory: Path, cases: list[dict[str, Any]]) -> None:
    (directory / "reference.json").write_text(json.dumps(cases))


def write_cross_encoder(directory: Path, tokenizer: Any, model_type: str, **fields: Any) -> None:
    kind = transformers.AutoModelForSequenceClassification
    model = save(directory, kind, tokenizer, model_type, **({"num_labels": 1} | fields))
    cases = []
    for query, document in PAIRS:
        inputs = tokenizer([query], [document], truncation="longest_first", return_tensors="pt")
        cases.append({
            "query": query, "document": document, "ids": inputs["input_ids"][0].tolist(),
            "logit": float(model(**inputs).logits[0, 0]),
        })
    write_cases(directory, cases)


def write_qwen3(directory: Path, tokenizer: Any, is_classifier: bool, is_tied: bool) -> None:
    kind = (
        transformers.AutoModelForSequenceClassification if is_classifier
        else transformers.AutoModelForCausalLM)
    model = save(
        directory, kind, tokenizer, "qwen3", num_key_value_heads=2, head_dim=16, num_labels=1,
        max_position_embeddings=QWEN3_CONTEXT, tie_word_embeddings=is_tied)
    start, end = tokenizer.encode(QWEN3_START), tokenizer.encode(QWEN3_END)
    yes, no = tokenizer.convert_tokens_to_ids(["yes", "no"])
    cases = []
    for query, document in [*PAIRS[:3], (SHORT, LONG * 2)]:
        message = tokenizer.encode(
            f"<Instruct>: {QWEN3_TASK}\n<Query>: {query}\n<Document>: {document}")
        ids = start + message[:QWEN3_CONTEXT - len(start) - len(end)] + end
        logits = model(input_ids=torch.tensor([ids]), use_cache=False).logits[0]
        logit = logits[0] if is_classifier else logits[-1, yes] - logits[-1, no]
        cases.append({"query": query, "document": document, "ids": ids, "logit": float(logit)})
    write_cases(directory, cases)
    if not is_classifier:
        llama_cpp.convert(directory, directory / "model.gguf")


def write_mpnet(directory: Path, tokenizer: Any) -> None:
    model = save(directory, transformers.AutoModel, tokenizer, "mpnet", max_position_embeddings=130)
    cases = []
    # The longer text has distances in every bucket.
    for text in [SHORT, LONG]:
        inputs = tokenizer(text, truncation=True, max_length=128, return_tensors="pt")
        mean = model(**inputs).last_hidden_state[0].mean(0)
        cases.append({
            "text": text, "ids": inputs["input_ids"][0].tolist(),
            "embedding": (mean / mean.norm()).tolist(),
        })
    write_cases(directory, cases)


def write(root: Path, corpus: list[str]) -> None:
    bert = transformers.BertTokenizer(
        vocab=letters(["[PAD]", "[UNK]", "[CLS]", "[SEP]", "[MASK]"], "##"), model_max_length=64)
    write_cross_encoder(root / "bert", bert, "bert", max_position_embeddings=64)
    write_cross_encoder(root / "three-labels", bert, "bert", num_labels=3)
    write_cross_encoder(
        root / "distilbert", transformers.DistilBertTokenizer(
            vocab=bert.get_vocab(), model_max_length=64), "distilbert", hidden_dim=96)
    llama_cpp.convert(root / "bert", root / "bert/model.gguf")

    roberta_special = ["<s>", "<pad>", "</s>", "<unk>", "<mask>"]
    table = {"max_position_embeddings": 65, "type_vocab_size": 1, "pad_token_id": 1}
    pieces = [(token, -1.0) for token in [*letters(roberta_special, "▁"), "▁"]]
    xlm = transformers.XLMRobertaTokenizer(vocab=pieces, model_max_length=63)
    write_cross_encoder(root / "xlm-roberta", xlm, "xlm-roberta", **table)
    roberta = transformers.RobertaTokenizer(
        vocab=letters([*roberta_special, "Ġ", "A", "F", "R", "W"], "Ġ"),
        merges=[("Ġ", letter) for letter in "bflrt"], model_max_length=63)
    write_cross_encoder(root / "roberta", roberta, "roberta", **table)
    llama_cpp.convert(root / "roberta", root / "roberta/model.gguf", pre_tokenizer="roberta-bpe")

    mpnet = transformers.MPNetTokenizer(
        vocab=letters([*roberta_special, "[UNK]"], "##"), model_max_length=128)
    write_mpnet(root / "mpnet-encoder", mpnet)
    write_cross_encoder(root / "mpnet", mpnet, "mpnet", max_position_embeddings=130)

    trained = vocabularies.train_qwen2([*corpus[:20], *["yes", "no", QWEN3_TASK] * 50])
    qwen = transformers.PreTrainedTokenizerFast(tokenizer_object=trained.tokenizer)
    write_qwen3(root / "qwen3-reranker", qwen, is_classifier=False, is_tied=True)
    write_qwen3(root / "qwen3-reranker-untied", qwen, is_classifier=False, is_tied=False)
    write_qwen3(root / "qwen3-classifier", qwen, is_classifier=True, is_tied=False)
