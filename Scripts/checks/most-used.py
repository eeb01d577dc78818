#!/usr/bin/env python3
"""Checks each model of a list, and prints the results as a Markdown table.

usage: Scripts/checks/most-used.py BORED [LIST]   default: Tests/Published/most-used.toml

Needs `make reference-models`. The last column also needs root and Scripts/setup/ollama.sh.
"""

# mypy: disable-error-code="import-not-found"

import argparse
import contextlib
import importlib
import json
import logging
import os
import sys
import tempfile
import tomllib
from collections.abc import Callable
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[1]
TOOLS = SCRIPTS.parent / ".build/reference-tools"
sys.path += [str(SCRIPTS / name) for name in ("", "compare", "integration", "reference")]
sys.path += [str(TOOLS / "llama.cpp" / name) for name in ("", "gguf-py")]

import most_used_models as models
import published
from lab.commands import JSON, attempt, running
from lab.errors import Failure, expect
from lab.isolation import isolated
from lab.waiting import until

ollama = importlib.import_module("test-ollama")
VECTORS = json.loads((SCRIPTS.parent / "Tests/Vectors/chat-templates.json").read_text())
CALL = {"name": "weather", "arguments": {"city": "Rome"}}
CITY = {"type": "string", "description": "The city's name"}
WEATHER = {"name": "weather", "description": "Reports the weather", "parameters": {
    "type": "object", "properties": {"city": CITY}, "required": ["city"]}}
# A question, several turns after a system prompt, and a tool call with its result.
CHATS = [*VECTORS["chats"][:2], {"tools": [{"type": "function", "function": WEATHER}], "messages": [
    {"role": "user", "content": "Is it warm in Rome?"},
    {"role": "assistant", "content": "",
     "tool_calls": [{"id": "call00001", "type": "function", "function": CALL}]},
    {"role": "tool", "tool_call_id": "call00001", "name": "weather", "content": "20 degrees"},
]}]


class NotChecked(Exception):
    """The reason why a cell has no evidence."""


class Row:
    """The checks of one model. Each returns the text of its cell."""

    def __init__(self, bored: published.Program, entry: JSON, work: Path) -> None:
        self.bored, self.entry, self.work = bored, entry, work
        self.model: models.Small | None = None

    def field(self, key: str) -> str:
        if key not in self.entry:
            raise NotChecked(self.entry.get(f"no_{key}", f"the list has no `{key}`"))
        return str(self.entry[key])

    def small(self) -> models.Small:
        self.field("small")
        self.model = self.model or models.load(self.entry["small"], self.work / "small")
        return self.model

    def layouts(self) -> str:
        self.field("layouts")
        for name in self.entry["layouts"]:
            published.check(self.bored, published.CORPUS / f"{name}.txt", self.work / name)
        return "opens: " + ", ".join(self.entry["layouts"])

    def safetensors(self) -> str:
        if reason := self.entry.get("no_safetensors"):
            raise NotChecked(reason)
        return models.compare(self.bored, self.small(), self.small().directory, self.work)

    def gguf(self) -> str:
        if reason := self.entry.get("no_gguf"):
            raise NotChecked(reason)
        small = self.small()
        file = models.MODELS / self.entry["gguf"] if "gguf" in self.entry else small.gguf(self.work)
        return models.compare(self.bored, small, file, self.work)

    def prompts(self, name: str, has_template: bool) -> str:
        """Compares prompts with those that transformers renders with a publisher's template."""
        from jinja2 import TemplateError
        from transformers.utils.chat_template_utils import render_jinja_template

        file = TOOLS / f"llama.cpp/models/templates/{name}.jinja"
        template = VECTORS["templates"].get(name) or file.read_text(encoding="utf-8")
        directory = self.work / ("with-template" if has_template else "without-template")
        models.copy_for_chats(self.small().directory, directory, self.entry.get("special", []))
        if has_template:
            (directory / "chat_template.jinja").write_text(template, encoding="utf-8")
        messages, count = self.work / "chat.json", 0
        for chat in CHATS:
            try:
                (expected,), _ = render_jinja_template(
                    [chat["messages"]], chat.get("tools"), chat_template=template,
                    add_generation_prompt=True, bos_token=models.START, eos_token=models.END)
            except TemplateError:
                continue
            messages.write_text(json.dumps(chat))
            found = self.bored.model("render", directory, "--messages", messages)["text"]
            place = len(os.path.commonprefix([found, expected]))
            expect(found == expected, f"{found[place:][:60]!r} for {expected[place:][:60]!r}")
            count += 1
        expect(count, "the template accepts none of the chats")
        return f"same in {count} of {len(CHATS)} chats" + (
            "" if count == len(CHATS) else " (the template rejects the rest)")

    def chat(self, has_template: bool) -> str:
        if self.entry.get("embeds"):
            return "no chats"
        if not has_template:
            self.field("special")
        if relative := self.entry.get("related_template"):
            result = self.prompts(relative, has_template)
            raise NotChecked(f"no copy of its template; with {relative}'s, {result}")
        return self.prompts(self.field("template"), has_template)

    def with_template(self) -> str:
        return self.chat(has_template=True)

    def without_template(self) -> str:
        return self.chat(has_template=False)

    def from_ollama(self) -> str:
        self.field("ollama")
        if not can_run_ollama():
            raise NotChecked("needs root and Scripts/setup/ollama.sh")
        spec = self.entry["ollama"]
        case = ollama.CASES[spec] if isinstance(spec, str) else ollama.Case(**spec)
        original = self.work / self.work.name
        # A conversion that fails can end the server.
        with running(ollama.OLLAMA, "serve"):
            until("Ollama responds", lambda: not attempt(ollama.OLLAMA, "list").returncode)
            try:
                result: str = ollama.check(str(self.bored.path), case, original)
            except Failure as error:
                if "ollama create" in str(error) and "unsupported architecture" in str(error):
                    raise NotChecked("`ollama create` cannot convert this architecture") from None
                raise
            if case.refusal:
                self.bored.model("import", ollama.convert(original), "--name", original.name)
        return result


COLUMNS: dict[str, tuple[str, Callable[[Row], str]]] = {
    "layouts": ("Full size", Row.layouts),
    "safetensors": ("Small safetensors", Row.safetensors),
    "gguf": ("Small GGUF", Row.gguf),
    "template": ("Chat prompt", Row.with_template),
    "special": ("Prompt without a template", Row.without_template),
    "ollama": ("From `ollama create`", Row.from_ollama),
}


def cell(row: Row, key: str) -> tuple[bool, str]:
    """Returns whether a check has failed, and its text. Only a listed refusal is no failure."""
    refusal = row.entry.get("refused", {}).get(key)
    try:
        result = COLUMNS[key][1](row)
    except NotChecked as reason:
        return False, f"not checked: {reason}"
    except Failure as error:
        message = str(error).partition(" bored: ")[2].replace(f"{row.work.parent}/", "")
        if refusal and refusal in message:
            return False, f"refused: {message}"
        return True, f"**FAILED**: {error}"
    return (True, f"**FAILED**: no refusal says {refusal!r}") if refusal else (False, result)


def can_run_ollama() -> bool:
    return os.geteuid() == 0 and bool(ollama.OLLAMA.exists())


def print_line(cells: list[str]) -> None:
    texts = (" ".join(text.split()).replace("|", r"\|") for text in cells)
    print("|", " | ".join(texts), "|", flush=True)


def print_table(bored: Path, entries: dict[str, JSON], work: Path) -> int:
    """Returns the number of failures."""
    os.environ.update(
        HOME=str(work), BORED_DATA=str(work / "data"), BORED_THREADS="1", OMP_NUM_THREADS="1",
        OLLAMA_MODELS=str(work / "ollama"), OLLAMA_HOST="127.0.0.1:11434", OLLAMA_NO_CLOUD="1",
        HF_HUB_OFFLINE="1", TQDM_DISABLE="1", TRANSFORMERS_VERBOSITY="error")
    logging.disable(logging.WARNING)
    program, failures = published.Program(bored, work, seconds=120), 0
    print_line(["Model", *(title for title, _ in COLUMNS.values())])
    print_line(["---"] * (len(COLUMNS) + 1))
    for index, (name, entry) in enumerate(entries.items()):
        row = Row(program, entry, work / f"model-{index}")
        row.work.mkdir()
        results = [cell(row, key) for key in COLUMNS]
        failures += sum(has_failed for has_failed, _ in results)
        print_line([name, *(text for _, text in results)])
    return failures


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("bored", type=Path, metavar="BORED")
    default = published.CORPUS / "most-used.toml"
    parser.add_argument("list", type=Path, nargs="?", default=default, metavar="LIST")
    options = parser.parse_args()
    python = TOOLS / "bin/python"
    if not python.exists() or not models.MODELS.exists():
        sys.exit("The reference models are missing. Run `make reference-models`.")
    if Path(sys.prefix).resolve() != TOOLS.resolve():
        os.execv(python, [str(python), "-s", *sys.argv])
    entries = tomllib.loads(options.list.read_text(encoding="utf-8"))
    # Ollama gets a network namespace that has only loopback.
    scope: contextlib.AbstractContextManager[str | Path] = (
        isolated(skip_code=77) if can_run_ollama() else tempfile.TemporaryDirectory())
    with scope as work:
        return 1 if print_table(options.bored, entries, Path(work)) else 0


if __name__ == "__main__":
    sys.exit(main())
