#!/usr/bin/env python3
"""Runs a model that fits on none of three computers, whose memory limits the kernel enforces.

usage: Scripts/integration/test-large-model.py BORED [full]

With `full`, a dense model of 17 GB runs on computers of 12 GiB, which takes 22 GB of memory and
40 GB of disk. Otherwise both are about 36 times smaller. The weights are random. Needs root.
"""

import json
import os
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT, wide_model
from lab.commands import JSON
from lab.computers import Hardware
from lab.core import Lab, command
from lab.errors import expect
from lab.isolation import isolated
from lab.links import Link
from lab.waiting import until

MACHINES = ("desk", "laptop", "attic")
PROMPT = ("prompt", "Hi", "--model", "big", "--seed", "1", "--max-tokens", "8", "--json")
PATIENCE = 1800
START = time.monotonic()


def check(what: str, holds: object) -> None:
    expect(holds, f"not true: {what}")
    print(f"{time.monotonic() - START:4.0f} s  {what}", flush=True)


def response(output: str) -> JSON:
    lines = [line for line in output.splitlines() if line.startswith('{"text"')]
    expect(lines, f"the prompt failed: {output[-1000:]}")
    found: JSON = json.loads(lines[0])
    return found


class Home:
    """`desk` has imported the model. `bench` has no limits, and runs it in one process."""

    def __init__(self, lab: Lab, layer_count: int, inner_size: int, memory_bytes: int) -> None:
        self.lab = lab
        lab.add_computer("bench")
        for machine in MACHINES:
            lab.add_computer(machine, Hardware(memory_bytes, link=Link(1000, 1000, queue=0.02)))
        if not lab.computers["desk"].cgroup:
            print("No memory cgroup can be created here, so the limits are not enforced.")
        wide_model.write(file := lab.directory / "big.gguf", layer_count, inner_size)
        self.run("bench", "model", "import", str(file), "--name", "big", store="desk")
        file.unlink()
        self.expected = response(self.run("bench", *PROMPT, "--alone", store="desk"))["text"]

    def run(self, machine: str, *words: str, store: str = "") -> str:
        done = self.lab.run(
            machine, *words, "--data", self.lab.data(store or machine), seconds=PATIENCE)
        expect(done.returncode == 0, f"{words[0]} failed on {machine}: {done.stderr[-1000:]}")
        return done.stdout

    def pieces(self, machine: str) -> set[Path]:
        return set(Path(self.lab.data(machine), "models/pieces").glob("*"))

    def start_node(self, machine: str) -> None:
        """Empties the machine's page cache first, so that its weights count toward its limit."""
        for path in self.pieces(machine):
            with path.open("rb") as file:
                os.fsync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.lab.spawn_node(machine, "--name", machine).await_event("ready", PATIENCE)

    def boot(self, machine: str) -> None:
        self.lab.computers[machine].start()
        self.start_node(machine)
        self.lab.nodes[machine].await_event("ready     big", PATIENCE)

    def await_all(self) -> None:
        until("all have met", lambda: all(len(self.lab.reached(each)) == 3 for each in MACHINES))

    def is_right(self, output: str) -> bool:
        """Whether the three nodes, and no client, have computed the text of one process."""
        found = response(output)
        stages = {stage["node"][:8] for stage in found["chain"]}
        nodes = {node.id for node in self.lab.nodes.values()}
        return bool(found["text"] == self.expected) and stages == nodes


def check_reboot(home: Home) -> None:
    lab, hold = home.lab, home.lab.directory / "hold"
    words = ["env", f"BORED_TEST_HOLD=3:{hold}", str(lab.bored), *PROMPT]
    client = lab.spawn("desk", "client", [*words, "--data", lab.data("desk")])
    until("the third token", hold.exists, PATIENCE)
    lab.computers["attic"].stop()
    hold.unlink()
    time.sleep(60)
    check("a response waits for a computer that is off", client.poll() is None)
    home.boot("attic")
    client.wait(PATIENCE)
    check("and ends unchanged", home.is_right(lab.log("client")))


def run(home: Home) -> None:
    lab = home.lab
    for machine in MACHINES:
        home.start_node(machine)
    code = command(lab, "desk", "invite")
    for machine in MACHINES[1:]:
        command(lab, machine, "join", code)
    home.await_all()
    for machine in MACHINES[:2]:
        check(f"all three compute a prompt from {machine}", home.is_right(home.run(machine, *PROMPT)))
    stored = [home.pieces(machine) for machine in MACHINES]
    check_reboot(home)
    for order in (MACHINES, MACHINES[::-1]):
        for machine in order:
            lab.computers[machine].stop()
        for machine in order:
            home.boot(machine)
        home.await_all()
        check(f"after a power cut, with {order[0]} first", home.is_right(home.run("desk", *PROMPT)))
    check("no restart has copied anything", stored == [home.pieces(each) for each in MACHINES])


def main() -> None:
    if len(sys.argv) < 2 or sys.argv[2:] not in ([], ["full"]):
        sys.exit(__doc__)
    sizes = (48, 14_336, 12 << 30) if sys.argv[2:] else (12, 1_536, 336 << 20)
    with isolated("tc"), Lab(Path(sys.argv[1]), ROOT / ".build/large-model-logs") as lab:
        run(Home(lab, *sizes))


if __name__ == "__main__":
    main()
