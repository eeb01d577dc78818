"""Writes training-data.json: training examples as transformers tokenizes them.

The published chat templates come from the reference tools (`make reference-models`) and from
chat-templates.json. The two small tokenizers are trained here. Each response's prompt is what
`apply_chat_template` gives with a generation prompt, and its tokens are found by their offsets.

Run with: .build/reference-tools/bin/python Tests/Vectors/training-data.py [TEMPLATES]
"""
import json
import re
import sys
from pathlib import Path
from typing import Any

from tokenizers import Regex, Tokenizer, decoders, models, pre_tokenizers, processors, trainers
from transformers import PreTrainedTokenizerFast

HERE = Path(__file__).resolve().parent
PUBLISHED = (Path(sys.argv[1]) if len(sys.argv) > 1
             else HERE.parents[1] / ".build/reference-tools/llama.cpp/models/templates")
SHORT = json.loads((HERE / "chat-templates.json").read_text())["templates"]

CONTROLS = ["<s>", "</s>", "<|im_start|>", "<|im_end|>", "<|start_header_id|>",
            "<|end_header_id|>", "<|eot_id|>", "[INST]", "[/INST]", "[TOOL_CALLS]",
            "[AVAILABLE_TOOLS]", "[/AVAILABLE_TOOLS]", "[TOOL_RESULTS]", "[/TOOL_RESULTS]"]
CHATML = r"<\|im_start\|>assistant\n(.*?<\|im_end\|>)"
LLAMA = r"assistant<\|end_header_id\|>\n\n(.*?<\|eot_id\|>)"
MISTRAL = r"(?:\[/INST\]|\[/TOOL_RESULTS\])((?:(?!\[/INST\]).)*?</s>)"

# Each family's template, tokenizer, and the pattern of a response in its rendering.
FAMILIES = {
    "SmolLM2": ("smollm2", "bytes", CHATML),
    "SmolLM3": ("HuggingFaceTB-SmolLM3-3B.jinja", "bytes",
                r"<\|im_start\|>assistant\n(?:<think>\n\n</think>\n)?(.*?<\|im_end\|>)"),
    "Llama 3": ("llama-3", "bytes", LLAMA),
    "Llama 3.2": ("meta-llama-Llama-3.2-3B-Instruct.jinja", "bytes", LLAMA),
    "Mistral 7B": ("mistral", "pieces", MISTRAL),
    "Mistral Nemo": ("mistralai-Mistral-Nemo-Instruct-2407.jinja", "bytes", MISTRAL),
    "Qwen2.5": ("Qwen-Qwen2.5-7B-Instruct.jinja", "bytes", CHATML),
    "Qwen3": ("Qwen-Qwen3-0.6B.jinja", "bytes", CHATML),
}

Message = dict[str, Any]


def say(role: str, content: str, **others: Any) -> Message:
    return {"role": role, "content": content, **others}


def exchanges(*texts: str) -> list[Message]:
    return [say(("user", "assistant")[index % 2], text) for index, text in enumerate(texts)]


TOOL = {"type": "function", "function": {
    "name": "weather", "description": "Looks up the weather.",
    "parameters": {"type": "object", "properties": {"city": {"type": "string"}}}}}
CALL = {"id": "000000001", "type": "function",
        "function": {"name": "weather", "arguments": {"city": "Oslo"}}}
CHATS: dict[str, dict[str, Any]] = {
    "one turn": {"messages": exchanges("Où est le café ?", "Là-bas ☕, on the left. ")},
    "a system prompt": {"messages": [say("system", "Be brief. /no_think"),
                                     *exchanges("Hello", "Hi.", "And now?", "Bye.")]},
    # The responses repeat the requests, which misleads a search for their text.
    "many turns": {"messages": [say("system", "Repeat."), *exchanges(
        *[text for text in ["one", "assistant", "one", "a\n\nb", "two", "one"] for _ in "ua"])]},
    "weights": {"messages": [
        say("user", "2 + 2?"), say("assistant", "5", weight=0),
        say("user", "No."), say("assistant", "4", weight=1),
        say("user", "Sure?"), say("assistant", "Maybe", weight=0),
        say("user", "Well?"), say("assistant", "Yes."),
        say("user", "Thanks."), say("assistant", "Go away.", weight=0)]},
    "reasoning": {"messages": [
        say("user", "3 * 3?"), say("assistant", "9", reasoning_content="Three threes."),
        say("user", "Halve it."), say("assistant", "<think>\nNine is odd.\n</think>\n\n4.5"),
        say("user", "Double it."), say("assistant", "9", reasoning_content="Back again.")]},
    "tools": {"tools": [TOOL], "messages": [
        say("user", "Is it cold in Oslo?"),
        say("assistant", "", tool_calls=[CALL], reasoning_content="Look it up."),
        say("tool", "-3", tool_call_id="000000001"), say("assistant", "Yes, -3.")]},
}
WITH_TOOLS = ["Llama 3.2", "Mistral Nemo", "Qwen2.5", "Qwen3"]
PROSE = "The lamp is on.\n\nThe fan is off, and the café is closed.\n" * 3


def source(name: str) -> str:
    return str(SHORT.get(name) or (PUBLISHED / name).read_text())


def trained(kind: str) -> Tokenizer:
    """A byte-level BPE like Qwen's or a SentencePiece-like one, both of which add a BOS token."""
    texts = [PROSE, "a\n\n", *(source(name) for name, _, _ in FAMILIES.values())]
    texts += [message["content"] for chat in CHATS.values() for message in chat["messages"]] * 9
    tokenizer = Tokenizer(models.BPE())
    if kind == "bytes":
        words = Regex(r" ?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+\n*|\s*\n+|\s+(?!\S)|\s+")
        tokenizer.pre_tokenizer = pre_tokenizers.Sequence([
            pre_tokenizers.Split(words, "isolated"),
            pre_tokenizers.ByteLevel(add_prefix_space=False, use_regex=False)])
        tokenizer.decoder = decoders.ByteLevel()
        trainer = trainers.BpeTrainer(vocab_size=700, special_tokens=CONTROLS, show_progress=False,
                                      initial_alphabet=pre_tokenizers.ByteLevel.alphabet())
        texts += ["\n\n"] * 500
    else:
        tokenizer.pre_tokenizer = pre_tokenizers.Metaspace(prepend_scheme="first")
        tokenizer.decoder = decoders.Metaspace(prepend_scheme="first")
        trainer = trainers.BpeTrainer(vocab_size=260, special_tokens=CONTROLS[:2],
                                      show_progress=False)
    tokenizer.train_from_iterator(texts, trainer)
    if kind == "bytes":
        tokenizer.add_tokens(["<think>", "</think>", "<tool_call>", "</tool_call>"])
    tokenizer.post_processor = processors.TemplateProcessing(
        single="<s> $A", special_tokens=[("<s>", 0)])
    return tokenizer


def turns(tokenizer: Any, template: str, pattern: str,
          chat: dict[str, Any]) -> list[tuple[list[int], list[int]]]:
    """The prompt and response tokens of each assistant message that has weight."""
    found = []
    messages = chat["messages"]
    options = {"chat_template": template, "tools": chat.get("tools"), "date_string": "01 Jan 2026"}
    for index, message in enumerate(messages):
        if message["role"] != "assistant" or not message.get("weight", 1):
            continue
        prompt = tokenizer.apply_chat_template(messages[:index], add_generation_prompt=True,
                                               return_dict=False, **options)
        text = tokenizer.apply_chat_template(messages[:index + 1], tokenize=False, **options)
        start, end = list(re.finditer(pattern, text, re.DOTALL))[-1].span(1)
        whole = tokenizer(text, add_special_tokens=False, return_offsets_mapping=True)
        spans = zip(whole["input_ids"], whole["offset_mapping"], strict=True)
        found.append((prompt, [token for token, span in spans if start <= span[0] < end]))
    return found


def examples(found: list[tuple[list[int], list[int]]]) -> list[str]:
    """Joins the turns that continue each other. Brackets enclose the targets."""
    written: list[str] = []
    before: list[int] = []
    for prompt, response in found:
        if not before or prompt[:len(before)] != before:
            written.append("")
            before = []
        context, targets = (" ".join(map(str, ids)) for ids in (prompt[len(before):], response))
        written[-1] = f"{written[-1]} {context} [{targets}]".strip()
        before = prompt + response
    return written


def main() -> None:
    tokenizers = {kind: trained(kind) for kind in ("bytes", "pieces")}
    cases = []
    for family, (name, kind, pattern) in FAMILIES.items():
        tokenizer = PreTrainedTokenizerFast(tokenizer_object=tokenizers[kind], bos_token="<s>",
                                            eos_token="</s>")
        expected = {title: examples(turns(tokenizer, source(name), pattern, chat))
                    for title, chat in CHATS.items() if title != "tools" or family in WITH_TOOLS}
        cases.append({"family": family, "template": name, "tokenizer": kind, "chats": expected})
    content = {
        "comment": "Made by training-data.py with transformers.",
        "tokenizers": {kind: json.loads(one.to_str()) for kind, one in tokenizers.items()},
        "chats": CHATS,
        "cases": cases,
        "prose": {"text": PROSE, **{kind: one.encode(PROSE).ids for kind, one in tokenizers.items()}},
    }
    lines = [f"{json.dumps(key)}:{json.dumps(value, separators=(',', ':'), ensure_ascii=False)}"
             for key, value in content.items()]
    (HERE / "training-data.json").write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main()
