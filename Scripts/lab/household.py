"""Three computers with enforced memory limits, in a fleet that `bored invite` has created."""

import json
import os
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from lab import wide_model
from lab.commands import JSON, Process, attempt
from lab.computers import Hardware
from lab.core import Lab
from lab.errors import expect
from lab.links import Link
from lab.waiting import until

MACHINES = ("desk", "laptop", "attic")
CABLE = Link(1000, 1000, queue=0.02)
PROMPT = ("prompt", "Hi", "--model", "big", "--seed", "1", "--max-tokens", "8", "--json")
PATIENCE = 1800
START = time.monotonic()
HOG = "import sys, time; block = b'x' * int(sys.argv[1]); print('full', flush=True); time.sleep(3600)"


def check(what: str, holds: object) -> None:
    expect(holds, f"not true: {what}")
    print(f"{time.monotonic() - START:4.0f} s  {what}", flush=True)


def response(output: str) -> JSON:
    lines = [line for line in output.splitlines() if line.startswith('{"text"')]
    expect(lines, f"the prompt failed: {output[-1000:]}")
    found: JSON = json.loads(lines[0])
    return found


def layout(stages: list[JSON]) -> dict[str, list[int]]:
    return {stage["node"][:8]: stage["layers"] for stage in stages}


def forget_pages(path: Path) -> None:
    """Drops a file from the page cache, as a reboot does."""
    with path.open("rb") as file:
        os.fsync(file)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Household:
    """A fourth computer, `bench`, has no limits and no node, and uses `desk`'s store."""

    def __init__(self, lab: Lab, hardware: Sequence[Hardware]) -> None:
        self.lab = lab
        self.servers: dict[str, Process] = {}
        lab.add_computer("bench")
        for machine, each in zip(MACHINES, hardware, strict=True):
            lab.add_computer(machine, each)
        if not lab.computers["desk"].cgroup:
            print("No memory cgroup can be created here, so the limits are not enforced.")

    def import_model(self, layer_count: int, inner_size: int) -> JSON:
        """Gives `desk` a dense model with random weights, and returns one process's response."""
        wide_model.write(file := self.lab.directory / "big.gguf", layer_count, inner_size)
        self.run("bench", "model", "import", str(file), "--name", "big")
        file.unlink()
        return response(self.run("bench", *PROMPT, "--alone"))

    def run(self, machine: str, *words: str) -> str:
        data = self.lab.data("desk" if machine == "bench" else machine)
        done = self.lab.run(machine, *words, "--data", data, seconds=PATIENCE)
        expect(done.returncode == 0, f"{words[0]} failed on {machine}: {done.stderr[-1000:]}")
        return done.stdout

    def pieces(self, machine: str) -> set[Path]:
        return set(Path(self.lab.data(machine), "models/pieces").glob("*"))

    def start_node(self, machine: str, *options: str) -> None:
        """Empties the machine's page cache first, so that its weights count toward its limit."""
        for path in self.pieces(machine):
            forget_pages(path)
        self.lab.spawn_node(machine, "--name", machine, *options).await_event("ready", PATIENCE)

    def boot(self, machine: str, *options: str) -> None:
        self.lab.computers[machine].start()
        self.start_node(machine, *options)

    def join(self) -> None:
        for machine in MACHINES:
            self.start_node(machine)
        code = self.run("desk", "invite").strip()
        for machine in MACHINES[1:]:
            self.run(machine, "join", code)
        self.await_all()

    def await_all(self) -> None:
        until("all have met", lambda: all(len(self.lab.reached(each)) == 3 for each in MACHINES))

    def serve(self, machine: str) -> None:
        words = [str(self.lab.bored), "serve", "--data", self.lab.data(machine)]
        self.servers[machine] = self.lab.spawn(machine, f"{machine}-server", words)
        until("the server listens", lambda: self.call(machine, "/health"))

    def call(self, machine: str, path: str, body: JSON | None = None) -> JSON:
        """The reply of a machine's API server; empty if there is none."""
        words = ["curl", "-s", "--noproxy", "*", f"http://127.0.0.1:7777{path}"]
        words += ["--json", json.dumps(body)] if body else []
        text = attempt(*self.lab.inside(machine, words), seconds=PATIENCE).stdout
        reply: JSON = json.loads(text or "{}")
        return reply

    def take_half_of_memory(self, machine: str) -> Process:
        """Starts a program of the owner's, and waits until it has that much or is killed."""
        size = (self.lab.computers[machine].hardware.memory_bytes or 0) // 2
        program = self.lab.spawn(machine, "program", [sys.executable, "-c", HOG, str(size)])
        until("the program has grown", lambda: self.lab.log("program") or program.poll())
        return program
