#!/usr/bin/env python3
"""Records `bored health --watch` as an animated SVG, while a node is killed in mid-response.

usage: Scripts/measure/draw-health.py BORED MODEL > docs/health.svg

MODEL is a downloaded checkpoint. The README's picture shows SmolLM2-135M-Instruct. Four nodes form
a fleet on loopback, and each holds 15 layers. Needs root and tmux.
"""

import contextlib
import html
import itertools
import json
import os
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import attempt, last_json, output_of, running
from lab.errors import expect
from lab.isolation import isolated
from lab.nodes import QUIET, Node
from lab.waiting import until

NAMES = ("desk", "laptop", "attic", "studio")
COLUMNS, ROWS, CELL_WIDTH, CELL_HEIGHT, MARGIN = 80, 21, 9, 19, 16
FRAME_SECONDS = 0.2
STYLE = """text{font:15px ui-monospace,Menlo,Consolas,'DejaVu Sans Mono',monospace;fill:#d0d7de;\
white-space:pre}.c1{font-weight:700;fill:#fff}.c2{fill:#7d8590}.c31{fill:#ff7b72;font-weight:700}\
.c32{fill:#56d364}.c33{fill:#e3b341}.c35{fill:#d2a8ff}.c36{fill:#56b6d6}"""


def shapes(line: str, row: int) -> Iterator[str]:
    """One row of tmux's output. Each run has its own place and length, so any font lines up."""
    column, weight, color = 0, "", ""
    for codes, text in re.findall(r"\x1b\[([\d;]*)m|([^\x1b]+)", line):
        for code in codes.split(";") if not text else []:
            if code in ("", "0", "1", "2", "22"):
                weight = code if code in ("1", "2") else ""
            if code in ("", "0") or len(code) == 2 and code[0] == "3":
                color = "" if code in ("", "0", "39") else code
        for run in re.finditer(r"\S+( \S+)*", text):
            x, y = MARGIN + (column + run.start()) * CELL_WIDTH, MARGIN + 14 + row * CELL_HEIGHT
            yield (
                f'<text x="{x}" y="{y}" class="c{color or weight}" '
                f'textLength="{len(run[0]) * CELL_WIDTH}">{html.escape(run[0])}</text>'
            )
        column += len(text)


def picture(frames: list[list[str]]) -> Iterator[str]:
    """Each distinct row is drawn once, and shown in its frames. Without animation, the last is."""
    width, height = COLUMNS * CELL_WIDTH + 2 * MARGIN, ROWS * CELL_HEIGHT + 2 * MARGIN
    yield f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}">'
    yield "<title>bored health --watch: a response goes on after one of its nodes is killed</title>"
    yield f'<style>{STYLE}</style><rect width="100%" height="100%" rx="8" fill="#161b22"/>'
    for row in range(ROWS):
        drawings = ["".join(shapes(frame[row], row)) for frame in frames]
        for drawing in filter(None, dict.fromkeys(drawings)):
            states = ["visible" if each == drawing else "hidden" for each in drawings]
            changes = [next(run) for _, run in itertools.groupby(enumerate(states), lambda s: s[1])]
            times = ";".join(f"{index / len(frames):.3f}" for index, _ in changes)
            animation = (
                f'<animate attributeName="visibility" calcMode="discrete" keyTimes="{times}" '
                f'values="{";".join(state for _, state in changes)}" '
                f'dur="{len(frames) * FRAME_SECONDS:.1f}s" repeatCount="indefinite"/>'
            )
            yield f'<g visibility="{states[-1]}">{animation * (len(changes) > 1)}{drawing}</g>'
    yield "</svg>"


def start_fleet(bored: str, model: str, work: Path, stack: contextlib.ExitStack) -> list[Node]:
    nodes = []
    for port, name in enumerate(NAMES, 7001):
        output_of(bored, "model", "import", model, "--name", "smollm2", "--data", work / name)
        log = stack.enter_context((work / f"{name}.log").open("w"))
        process = running(
            bored, "node", "--name", name, "--data", work / name, "--listen", f"0.0.0.0:{port}",
            "--run", "always", "--threads", "1", "--layers", "15", "--memory", "2G",
            "--model", "smollm2", *QUIET, stderr=log)  # fmt: skip
        nodes.append(Node(stack.enter_context(process), Path(log.name)))
        nodes[-1].await_event("listening")
        if name != NAMES[0]:
            code = max(output_of(bored, "invite", "--data", work / NAMES[0]).split(), key=len)
            output_of(bored, "join", code, "--data", work / name)

    def has_spares() -> bool:
        report = last_json(
            attempt(bored, "health", "--json", "--data", work / NAMES[0]).stdout or "{}"
        )
        return any(
            each["name"] == "smollm2" and not each["atRisk"] for each in report.get("models", [])
        )

    until("two holders of each layer", has_spares, 90, 1)
    return nodes


def record(bored: str, nodes: list[Node], work: Path) -> list[list[str]]:
    tmux = ["tmux", "-u", "-f", "/dev/null", "-S", str(work / "tmux")]
    data = ["--data", str(work / NAMES[0])]
    frames: list[list[str]] = []

    def screen() -> str:
        return output_of(*tmux, "capture-pane", "-p", "-e")

    def film(seconds: float) -> None:
        for _ in range(round(seconds / FRAME_SECONDS)):
            time.sleep(FRAME_SECONDS - time.monotonic() % FRAME_SECONDS)
            # tmux carries the attributes at the end of a row over to the next.
            rows, codes = [], ""
            for row in screen().split("\n"):
                rows.append(codes + row)
                codes += "".join(re.findall(r"\x1b\[[\d;]*m", row))
            frames.append(rows)

    output_of(
        *tmux,
        "new-session",
        "-d",
        "-x",
        str(COLUMNS),
        "-y",
        str(ROWS),
        bored,
        "health",
        "--watch",
        *data,
    )
    until("the first screen", lambda: "tokens/s" in screen())
    log = work / "prompt.log"
    with log.open("w") as file, running(
        bored, "prompt", "Write a long story about a lighthouse.", "--model", "smollm2", "--seed", "1",
        "--max-tokens", "2000", "--json", "--stats", "--peer", "127.0.0.1:7001", *data, stdout=file,
    ):  # fmt: skip
        until("the response", lambda: screen().count("tokens/s") > 1)
        film(5)
        line = next(line for line in log.read_text().splitlines() if line.startswith('{"chain"'))
        chain = [stage["node"][:8] for stage in json.loads(line)["chain"]]
        next(node for node in nodes[1:] if node.id in chain).kill()
        film(9)
    expect("took over" in "".join(frames[-1]), "no failover was shown:\n" + "\n".join(frames[-1]))
    return frames


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    bored, model = map(os.path.abspath, sys.argv[1:])
    with isolated("tmux", skip_code=1) as work, contextlib.ExitStack() as stack:
        os.environ.pop("NO_COLOR", None)
        os.environ.update(LC_ALL="C.UTF-8", HOME=str(work))
        print("\n".join(picture(record(bored, start_fleet(bored, model, work, stack), work))))


if __name__ == "__main__":
    main()
