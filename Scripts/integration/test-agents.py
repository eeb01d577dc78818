#!/usr/bin/env python3
"""Leads the real Claude Code, Codex, aider and ollama through sessions with a scripted model.

The sessions with follow-up messages use published chat templates, and each one's own syntax.
`make test-agents` installs all that. This needs root, because they get a network namespace that has
only loopback, besides a temporary home directory and a clean environment. The logs and the agents'
transcripts are kept in .build/agent-logs.
"""

import argparse
import itertools
import json
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, scripted_model
from lab.commands import JSON, Process, attempt, output
from lab.core import Lab
from lab.errors import Failure, expect, require
from lab.isolation import isolated
from lab.nodes import QUIET
from lab.scripted_model import tool_call
from lab.waiting import until

TOOLS = [ROOT / ".build/agents/bin", ROOT / ".build/ollama/bin"]
MODEL, DONE, OUTAGE_SECONDS = "scripted", "The work is finished.", 30
# The tool that an agent keeps calling. It prints the next page, and waits until that exists.
STEP = """echo >> calls
page=page$(wc -l < calls)
until [ -e $page ]; do sleep 0.1; done
cat $page
"""
TEN_TOKENS = " one two six ten the old new and low\n"
TEMPLATES = ROOT / ".build/reference-tools/llama.cpp/models/templates"
FOLLOW_UP_COUNT, TYPING_SECONDS = 5, 5


class Family(NamedTuple):
    """A published chat template, and how its models reason, call a tool and respond."""

    file: str
    reasoning: str
    call: str
    response: str = "TEXT"

    @property
    def template(self) -> str:
        source = (TEMPLATES / f"{self.file}.jinja").read_text()
        # Qwen 3.6's template is that of Qwen 3.5 with a switch in this condition.
        condition = "loop.index0 > ns.last_query_index"
        switched = source.replace(condition, f"preserve_thinking is true or {condition}")
        return switched if self is FAMILIES["qwen-3.6"] else source

    def script(self, tool: str, argument: str) -> dict[str, str]:
        reasoning = self.reasoning.replace("TEXT", "The next page comes first, and then the rest.")
        call = self.call.replace("TOOL", tool).replace("KEY", argument).replace("TEXT", "sh step.sh")
        return {"cue-finish": reasoning + self.response.replace("TEXT", DONE), "": reasoning + call}


QWEN = (
    "Qwen3.5-4B", "<think>\nTEXT\n</think>\n\n",
    "<tool_call>\n<function=TOOL>\n<parameter=KEY>\nTEXT\n</parameter>\n</function>\n</tool_call>")
FAMILIES = {
    "qwen-3.6": Family(*QWEN),
    "qwen-3.5": Family(*QWEN),
    "glm-4.7": Family(
        "GLM-4.7-Flash", "<think>TEXT</think>",
        "<tool_call>TOOL<arg_key>KEY</arg_key><arg_value>TEXT</arg_value></tool_call>"),
    "glm-4.6": Family(
        "GLM-4.6", "<think>TEXT</think>\n",
        "<tool_call>TOOL\n<arg_key>KEY</arg_key>\n<arg_value>TEXT</arg_value>\n</tool_call>"),
    "gemma-4": Family(
        "google-gemma-4-31B-it", "<|channel>thought\nTEXT\n<channel|>",
        '<|tool_call>call:TOOL{KEY:<|"|>TEXT<|"|>}<tool_call|>'),
    "gpt-oss": Family(
        "openai-gpt-oss-120b", "<|channel|>analysis<|message|>TEXT<|end|><|start|>assistant",
        '<|channel|>commentary to=functions.TOOL <|constrain|>json<|message|>{"KEY": "TEXT"}',
        "<|channel|>final<|message|>TEXT"),
}  # fmt: skip


class Turn(NamedTuple):
    """A request's prompt tokens, as the agent recorded them."""

    total: int
    cached: int
    follows_compaction: bool


class Desk:
    """A computer with a node, an API server and a project to work on."""

    def __init__(self, lab: Lab, client: str, call_count: int) -> None:
        self.lab, self.client, self.call_count = lab, client, call_count
        self.home = lab.directory / "home"
        self.project = self.home / "project"
        self.project.mkdir(parents=True)
        (self.home / "tmp").mkdir()
        self.start_numbers = itertools.count(1)
        self.services: list[Process] = []
        self.prefix = [
            "env", "-i", "-C", str(self.project), f"HOME={self.home}", f"TMPDIR={self.home}/tmp",
            f"PATH={':'.join(map(str, TOOLS))}:/usr/bin:/bin", "LANG=C.UTF-8", "BORED_THREADS=1",
            "OLLAMA_HOST=127.0.0.1:7777"]
        lab.add_machine("desk")
        lab.shell("desk", "ip link set lo up")

    def run(self, *command: str | Path, text: str = "") -> str:
        words = self.lab.inside("desk", [*self.prefix, *command])
        return output(attempt(*words, text=text, seconds=600))

    def spawn(self, name: str, *arguments: str) -> Process:
        return self.lab.spawn("desk", name, [*self.prefix, self.lab.bored, *arguments])

    def serve(
        self, script: dict[str, str], context_length: int, template: str | None = None
    ) -> None:
        scripted_model.write(self.home / MODEL, script, context_length, template)
        self.run(self.lab.bored, "model", "import", self.home / MODEL, "--name", MODEL)
        self.start()

    def start(self) -> None:
        number = next(self.start_numbers)
        self.services = [self.spawn(f"node{number}", "node", "--run", "always", *QUIET)]
        until("the node listens", lambda: "listening" in self.lab.log(f"node{number}"))
        self.services.append(self.spawn(f"serve{number}", "serve", "--no-local-discovery"))
        until("the server listens", lambda: "http://" in self.lab.log(f"serve{number}"))

    def work(self, token_count: int, *arguments: str) -> None:
        """Lets an agent read that many tokens in steps, and restarts the services on the way."""
        (self.project / "step.sh").write_text(STEP)
        calls = self.project / "calls"
        calls.touch()
        text = TEN_TOKENS * (token_count // self.call_count // 10)
        cues = {2: "cue-detour", self.call_count: "cue-finish"}
        pause = self.call_count // 3
        for number in range(1, self.call_count + 1):
            name = "withheld" if number == pause else f"page{number}"
            (self.project / name).write_text(f"Page {number}\n{text}{cues.get(number, '')}\n")
        agent = self.spawn("agent", "launch", self.client, "--", *arguments)
        until("the pause", lambda: calls.stat().st_size >= pause or agent.poll() is not None, 600)
        node, server = self.services
        server.kill()
        node.terminate()
        node.wait()
        (self.project / "withheld").rename(self.project / f"page{pause}")
        time.sleep(OUTAGE_SECONDS)
        self.start()
        until("the agent ends", lambda: agent.poll() is not None, 900)
        log, count = self.lab.log("agent"), calls.stat().st_size
        expect(not agent.returncode and DONE in log and count == self.call_count,
               f"exit code {agent.returncode} after {count} calls: {log[-1000:]}")

    def converse(self, first: list[str], later: list[str]) -> None:
        """Gives an agent a task of two long steps, and then several more, with pauses for typing."""
        (self.project / "step.sh").write_text(STEP)
        for task in range(1 + FOLLOW_UP_COUNT):
            for number, cue in ((2 * task + 1, ""), (2 * task + 2, "cue-finish")):
                (self.project / f"page{number}").write_text(f"Page {number}\n{TEN_TOKENS * 200}{cue}\n")
            arguments = [*(later if task else first), f"Read pages {2 * task + 1} and on."]
            log = self.run(self.lab.bored, "launch", self.client, "--", *arguments)
            count = (self.project / "calls").stat().st_size if DONE in log else 0
            expect(count == 2 * task + 2, f"{count} calls after task {task}: {log[-1000:]}")
            time.sleep(TYPING_SECONDS)

    def judge_follow_ups(self, turns: list[Turn]) -> str:
        """Checks how much of each follow-up's prompt was cached. A task has three turns."""
        expect(len(turns) == 3 * (1 + FOLLOW_UP_COUNT), f"unexpected turns: {turns}")
        share = min(turn.cached / turn.total for turn in turns[3::3])
        expect(share >= 0.9, f"a follow-up found {share:.1%} of its prompt cached: {turns}")
        expect("ignored" not in self.lab.log("serve1"), self.lab.log("serve1"))
        return f"follow-ups of up to {turns[-3].total} tokens, at least {share:.1%} cached"

    def transcript(self, pattern: str) -> Iterator[JSON]:
        path = next(self.home.glob(pattern))
        shutil.copy(path, self.lab.directory / "transcript.log")
        return map(json.loads, path.read_text().splitlines())

    def judge(self, turns: list[Turn]) -> str:
        """Checks how much of each prompt the next one found in the cache."""
        expect(len(turns) > self.call_count, f"the transcript has only {len(turns)} turns")
        compactions = sum(turn.follows_compaction for turn in turns)
        expect(1 <= compactions <= 3, f"{compactions} compactions: {turns}")
        share, number = min(
            (turn.cached / previous.total, number)
            for number, (previous, turn) in enumerate(itertools.pairwise(turns), 2)
            if not turn.follows_compaction)
        expect(share >= 0.9, f"turn {number} found {share:.1%} of its history cached: {turns}")
        return (f"{len(turns)} turns of {turns[0].total} to {max(turns).total} tokens, "
                f"{compactions} compacted, the others at least {share:.1%} cached")


def claude_turns(desk: Desk) -> list[Turn]:
    turns: dict[str, Turn] = {}
    is_compacted = False
    for line in desk.transcript(".claude/projects/*/*.jsonl"):
        is_compacted |= line.get("subtype") == "compact_boundary"
        if usage := line.get("message", {}).get("usage"):
            cached = usage["cache_read_input_tokens"]
            turn = Turn(usage["input_tokens"] + cached, cached, is_compacted)
            turns.setdefault(line["message"]["id"], turn)
            is_compacted = False
    return list(turns.values())


def codex_turns(desk: Desk) -> list[Turn]:
    turns: list[Turn] = []
    is_compacted = False
    for line in desk.transcript(".codex/sessions/**/*.jsonl"):
        if line["type"] == "compacted":
            # The request for the summary has no tools, so its prompt starts differently.
            turns.pop()
            is_compacted = True
        usage = (line["payload"].get("info") or {}).get("last_token_usage")
        # A count is sometimes recorded twice.
        if usage and usage["input_tokens"] not in (0, turns and turns[-1].total):
            turns.append(Turn(usage["input_tokens"], usage["cached_input_tokens"], is_compacted))
            is_compacted = False
    return turns


def claude_follow_ups(family: Family, desk: Desk) -> str:
    desk.serve(family.script("Bash", "command"), 128_000, family.template)
    options = ["--allowedTools", "Bash", "--print"]
    desk.converse(options, ["--continue", *options])
    return desk.judge_follow_ups(claude_turns(desk))


def codex_follow_ups(family: Family, desk: Desk) -> str:
    desk.serve(family.script("exec_command", "cmd"), 128_000, family.template)
    options = ["exec", "--skip-git-repo-check", "--sandbox", "workspace-write"]
    desk.converse(options, [*options, "resume", "--last"])
    return desk.judge_follow_ups(codex_turns(desk))


def claude(desk: Desk) -> str:
    notebook = desk.project / "notes.ipynb"
    notebook.write_text(json.dumps({"nbformat": 4, "nbformat_minor": 5, "metadata": {}, "cells": [
        {"id": "a", "cell_type": "markdown", "metadata": {}, "source": "cue-search"}]}))
    desk.serve({
        "<summary>": "<summary>Some pages were read.</summary>",
        "cue-finish": DONE,
        "being continued": (step := tool_call("Bash", command="sh step.sh")),
        "cue-detour": tool_call("Read", file_path=str(notebook)),
        "cue-search": tool_call("ToolSearch", query="select:NotebookEdit", max_results=1),
        "new_source": tool_call(
            "NotebookEdit", notebook_path=str(notebook), cell_id="a", new_source="Edited"),
        "": step,
    }, 64_000)
    desk.work(25_000, "--print", "Read every page.", "--allowedTools", "Bash,NotebookEdit")
    verdict = desk.judge(claude_turns(desk))
    expect("Edited" in notebook.read_text(), "the deferred tool did not run")
    return verdict


def codex(desk: Desk) -> str:
    patch = "*** Begin Patch\n*** Add File: patched\n+Edited\n*** End Patch\n"
    desk.serve({
        "COMPACTION": "Some pages were read.",
        "cue-finish": DONE,
        "cue-detour": tool_call("apply_patch", input=patch),
        "": tool_call("exec_command", cmd="sh step.sh", login=False, yield_time_ms=30_000),
    }, 32_000)
    desk.work(
        22_000, "exec", "--skip-git-repo-check", "--sandbox", "workspace-write", "Read every page.")
    verdict = desk.judge(codex_turns(desk))
    expect((desk.project / "patched").exists(), "apply_patch did not run")
    expect("metadata" not in desk.lab.log("agent"), "Codex does not know the model")
    return verdict


def aider(desk: Desk) -> str:
    edits = {f"cue-{number}": f"main.py\n```\nprint({number})\n```\n" for number in range(1, 6)}
    desk.serve({"Diffs:": "Change the number"} | edits | {"": DONE}, 8_000)
    (desk.project / "main.py").write_text("print(0)\n")
    desk.run("sh", "-ec", "git init; git config user.name Test; git config user.email test@invalid;"
             "git add .; git commit -m Start")
    log = desk.run(
        desk.lab.bored, "launch", "aider", "--", "--yes-always", "--no-check-update",
        "--no-analytics", "--no-show-release-notes", "main.py", text="\n".join([*edits, ""]))
    (desk.lab.directory / "agent.log").write_text(log)
    history = desk.run("git", "log", "--patch", "--grep", "Change the number")
    expect(all(f"+print({number})" in history for number in range(1, 6)), log)
    return f"{len(edits)} turns, each with an edit and a commit"


def ollama(desk: Desk) -> str:
    def check(words: str, *arguments: str) -> None:
        printed = desk.run("ollama", *arguments)
        expect(words in printed, f"ollama {' '.join(arguments)} printed: {printed}")

    desk.serve({"": DONE}, 8_000)
    check(MODEL, "list")
    for name in (MODEL, MODEL + ":latest"):
        check("", "pull", name)
        check("8000", "show", name)
        check(DONE, "run", name, "Hello")
        until("ps lists the model", lambda: MODEL in desk.run("ollama", "ps"), interval=1)
        check("", "stop", name)
        until("the model is unloaded", lambda: MODEL not in desk.run("ollama", "ps"), interval=1)
    return "list, pull, show, run, ps and stop"


def main() -> None:
    sessions: dict[str, Callable[[Desk], str]] = {
        session.__name__: session for session in (claude, codex, aider, ollama)}
    for name, family in FAMILIES.items():
        sessions[f"claude.{name}"] = partial(claude_follow_ups, family)
        sessions[f"codex.{name}"] = partial(codex_follow_ups, family)
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bored", type=Path)
    parser.add_argument("clients", nargs="*", default=list(sessions), help=", ".join(sessions))
    parser.add_argument("--calls", type=int, default=50, help="tool calls, 10 to 100 (default: 50)")
    options = parser.parse_intermixed_args()
    if not 10 <= options.calls <= 100 or set(options.clients) - set(sessions):
        parser.error(f"choose 10 to 100 calls, and among {', '.join(sessions)}")
    with isolated("git", skip_code=77):
        clients = {name: name.split(".")[0] for name in options.clients}
        require(*(str(TOOLS[client == "ollama"] / client) for client in clients.values()))
        failed = []
        for name, client in clients.items():
            with Lab(options.bored, ROOT / ".build/agent-logs" / name) as lab:
                try:
                    desk = Desk(lab, client, options.calls)
                    verdict = sessions[name](desk)
                    print(f"{name}: {verdict} ({desk.run(client, '--version').splitlines()[-1]})")
                except Failure as error:
                    print(f"{name}: FAILED: {error}")
                    failed.append(name)
        expect(not failed, ", ".join(failed))


if __name__ == "__main__":
    main()
