#!/usr/bin/env python3
"""Runs the manual's console blocks on three computers, and compares the output.

    test-transcripts.py BORED [--update] [PAGE...]

The default pages are README.md and all of docs. --update rewrites the output that differs.
Scripts/README.md describes the scene and the comments that change it. Needs root, and on the first
run 1.1 GB from Hugging Face.
"""

import argparse
import difflib
import re
import shlex
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, data_files, hub_mirror, package
from lab.core import Lab
from lab.errors import Failure, Unavailable, expect
from lab.isolation import isolated
from lab.namespaces import entered
from lab.scene import Scene
from lab.switch import ROUTER
from lab.transcripts import COMMAND, Block, Command, Comparison, Tokens, blocks

# These change nothing, so they are repeated until the fleet is in the state that the page shows.
LOOKS = re.compile(r"(sudo )?bored (status|list|ps|show|health|doctor|fleet (list|status))\b[^;&]*")
SECONDS_TO_MATCH, SECONDS_TO_SETTLE = 45, 5


class Page:
    def __init__(self, path: Path, is_updating: bool) -> None:
        self.path, self.is_updating = path, is_updating
        self.lines = path.read_text().splitlines()
        try:
            self.blocks = blocks(self.lines)
        except Failure as error:
            raise Failure(f"{path}:{error}") from None
        self.tokens = Tokens()

    @property
    def starts_fresh(self) -> bool:
        first = next(block for block in self.blocks if block.steps or block.is_run)
        return first.steps[:1] == ["fresh"]

    def run(self, scene: Scene) -> bool:
        """Stops at the first block that fails, because later ones may depend on it."""
        if not self.starts_fresh:
            scene.make_standard()
        growth = 0
        for block in self.blocks:
            try:
                for step in block.steps:
                    self.prepare(scene, step, block)
                lines = self.run_block(scene, block) if block.is_run else block.lines
            except Failure as error:
                print(f"{self.path}:{block.start}: {error}")
                return False
            if lines != block.lines:
                start = block.start + growth
                indented = [line and block.indent + line for line in lines]
                self.lines[start : start + len(block.lines)] = indented
                growth += len(lines) - len(block.lines)
                self.path.write_text("\n".join(self.lines) + "\n")
                print(f"{self.path}:{start}: updated")
        return True

    def prepare(self, scene: Scene, step: str, block: Block) -> None:
        match step.split():
            case ["fresh"]:
                scene.make_fresh()
            case ["split"]:
                scene.split()
            case ["off", computer]:
                scene.turn_off(computer)
            case ["on", computer]:
                scene.turn_on(computer)
            case ["save", path]:
                text = shlex.quote("\n".join(block.lines))
                scene.desk.run(f"printf '%s\\n' {text} | install -D -m 644 /dev/stdin {path}")
            case _ if COMMAND.fullmatch(step):
                code, printed = self.type(scene, step)
                expect(code == 0, "\n".join([step, *printed, f"(exit code {code})"]))
                self.tokens.learn([], printed)

    def type(self, scene: Scene, typed: str) -> tuple[int, list[str]]:
        computer, command = typed.split("$ ", 1)
        return scene.type(computer or "desk", self.tokens.real(command))

    def run_block(self, scene: Scene, block: Block) -> list[str]:
        """Returns the lines that the block should have."""
        commands = block.commands()
        codes = [self.run_command(scene, command, block.steps) for command in commands]
        lines = [line for command in commands for line in command.typed + command.shown]
        complaint = "\n".join(["the block is marked `fails`, but nothing failed", *lines])
        expect(any(codes) or "fails" not in block.steps, complaint)
        return lines

    def run_command(self, scene: Scene, command: Command, steps: list[str]) -> int:
        """Returns the exit code. With --update, it corrects `command`."""
        typed = "\n".join(command.typed)
        patience = SECONDS_TO_SETTLE if self.is_updating else SECONDS_TO_MATCH
        end = time.monotonic() + (patience if LOOKS.fullmatch(typed.split("$ ", 1)[1]) else 0)
        while True:
            is_last_try = time.monotonic() >= end
            code, printed = self.type(scene, typed)
            comparison = Comparison(command.shown, printed, "loose" in steps)
            pairs, has_succeeded = comparison.pairs(), code == 0 or "fails" in steps
            if is_last_try or (has_succeeded and pairs is not None):
                break
            time.sleep(0.5)
        expect(has_succeeded, "\n".join([typed, *printed, f"(exit code {code})"]))
        if self.is_updating:
            command.typed = self.tokens.shown(self.tokens.real(typed)).splitlines()
        if pairs is None:
            lines = [self.tokens.shown(line) for line in comparison.updated()]
            changes = difflib.unified_diff(comparison.shown, lines, "page", "real", lineterm="")
            expect(self.is_updating, "\n".join([f"the output differs\n{typed}", *changes]))
            command.shown = lines + [""] * (command.shown[-1:] == [""])
            pairs = Comparison(lines, printed, "loose" in steps).pairs()
        self.tokens.learn(pairs or [], printed)
        return code


def download() -> None:
    try:
        hub_mirror.download()
    except OSError as error:
        raise Unavailable(f"three models from Hugging Face: {error}") from error


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("bored", type=Path)
    parser.add_argument("--update", action="store_true")
    parser.add_argument("pages", type=Path, nargs="*")
    options = parser.parse_intermixed_args()
    paths = options.pages or [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
    if missing := [str(path) for path in (options.bored, *paths) if not path.is_file()]:
        parser.error(f"no such file: {', '.join(missing)}")
    tools = [tool for tool in package.TOOLS if tool != "chromium"]
    with isolated(*tools, "jq", "script", prepare=download, in_memory=True):
        pages = [Page(path, options.update) for path in paths]
        pages = [page for page in pages if any(block.is_run for block in page.blocks)]
        expect(pages, "these pages have no console block to run")
        start, failed, files = time.monotonic(), [], set[str]()
        with (
            Lab(options.bored) as lab, entered(lab.switch.namespace),
            hub_mirror.serving(ROUTER) as mirror,
        ):  # fmt: skip
            scene = Scene(lab, mirror.url)
            # The scene starts out fresh.
            for page in sorted(pages, key=lambda page: not page.starts_fresh):
                if not page.run(scene):
                    failed.append(str(page.path))
                files |= scene.data_files()
                print(f"{time.monotonic() - start:5.1f} s  {page.path}")
        expect(not failed, f"the transcripts of {', '.join(failed)}")
        data_files.expect_listed(files)


if __name__ == "__main__":
    main()
