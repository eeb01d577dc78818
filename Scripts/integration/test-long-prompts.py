#!/usr/bin/env python3
"""Follows a long prompt on three computers through power cuts, damaged files and a full disk.

usage: Scripts/integration/test-long-prompts.py BORED [KILLS]

The model has random weights, and fits on each computer. Every response must equal that of one
process. A node is killed KILLS times (default 3) just as it adds a file to its cache. Needs root.
"""

import os
import random
import shutil
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON, output_of
from lab.computers import Hardware
from lab.core import Lab
from lab.errors import expect
from lab.household import CABLE, MACHINES, Household, check, response
from lab.isolation import isolated
from lab.waiting import until

CHANCE = random.Random(1)
OPTIONS = ("--model", "big", "--raw", "--temperature", "0", "--max-tokens", "8", "--json")


def letters(count: int) -> str:
    return "".join(CHANCE.choices("abcdefghijklmnopqrstuvwxyz", k=count))


class Home(Household):
    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, [Hardware(cores=[0, 1], link=CABLE)] * 3)
        self.import_model(6, 1_792)
        self.expected: dict[str, str] = {}

    def alone(self, text: str) -> str:
        if text not in self.expected:
            said = self.run("bench", "prompt", text, *OPTIONS, "--alone")
            self.expected[text] = response(said)["text"]
        return self.expected[text]

    def prompt(self, text: str, machine: str = "desk") -> JSON:
        found = response(self.run(machine, "prompt", text, *OPTIONS, "--as", "me"))
        expect(found["text"] == self.alone(text), f"a wrong response: {found}")
        return found

    def cached(self, text: str, machine: str = "desk") -> int:
        """Prompts a machine's API server, and returns the number of cached tokens."""
        body: JSON = {"model": "big", "prompt": text, "temperature": 0, "max_tokens": 8}
        reply = self.call(machine, "/v1/completions", body)
        texts = [choice["text"] for choice in reply.get("choices", [])]
        expect(texts == [self.alone(text)], f"a wrong response: {reply}")
        return int(reply["usage"]["prompt_tokens_details"]["cached_tokens"])

    def blocks(self, *machines: str) -> list[Path]:
        folders = [Path(self.lab.data(machine), "kv-cache") for machine in machines or MACHINES]
        return [path for folder in folders for path in folder.glob("?" * 64)]

    def equalize_speeds(self) -> None:
        """Replaces the measured speeds, which depend on this machine's load, at the next start."""
        for machine in MACHINES:
            path = Path(self.lab.data(machine), "speed")
            path.write_text(f"{path.read_text().rsplit(maxsplit=1)[0]} {10**13}\n")

    def logged(self, words: str, *machines: str) -> int:
        return sum(self.lab.log(machine).count(words) for machine in machines)

    def slowly(self, prompt: Callable[[], object], sign: str, *helpers: str) -> None:
        """Runs a prompt at an eighth of its speed, until a helper logs a sign of joining in.

        A fast machine would otherwise read it too quickly for help to save a second.
        """
        stage_count, sign_count = self.logged("stage  ", *MACHINES), self.logged(sign, *helpers)
        with ThreadPoolExecutor() as pool:
            reply = pool.submit(prompt)
            while not reply.done() and self.logged(sign, *helpers) == sign_count:
                if self.logged("stage  ", *MACHINES) > stage_count:
                    self.freeze(0.07)
                time.sleep(0.01)
            reply.result()

    def freeze(self, seconds: float) -> None:
        for node in self.lab.nodes.values():
            node.process.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        for node in self.lab.nodes.values():
            node.process.send_signal(signal.SIGCONT)

    def cut_power(self, *options: str) -> None:
        for machine in MACHINES:
            self.lab.computers[machine].stop()
        for machine in MACHINES:
            self.boot(machine, *options)
        self.await_all()
        self.serve("desk")


def check_other_client(home: Home) -> None:
    """So far, `desk` has loaded the model only for its own clients."""
    health = home.run("desk", "health")
    expect("not loaded" not in health, f"health overlooks the loaded model:\n{health}")
    home.slowly(lambda: home.run("laptop", "prompt", letters(2_000), *OPTIONS), "serving big", "desk")
    until("it is asked to help all the same", lambda: "chosen    big" in home.lab.log("desk"))


def check_restarts(home: Home) -> None:
    # The other computers join once they have copied their layers, however long that takes.
    helpers = MACHINES[1:]
    home.slowly(lambda: home.run("desk", "prompt", letters(2_000), *OPTIONS), "serving big", *helpers)
    until("another computer has layers", lambda: any(
        "ready     big" in home.lab.log(machine) for machine in helpers))
    check("an anonymous prompt leaves nothing on disk", not home.blocks())
    text = letters(1_450)
    home.slowly(lambda: home.prompt(text), "stage  ", *helpers)
    check("several computers read a prompt", home.blocks(*helpers))
    until("the desk copies their 11 blocks", lambda: len(home.blocks("desk")) == 6 * 11)
    check_other_client(home)
    home.cut_power()
    check("it is cached after a power cut", home.cached(text) == 1_408)
    home.serve("laptop")
    check("another user can't tell", home.cached(text[:300], "laptop") == 0)
    folder = Path(home.lab.data("attic"), "kv-cache")
    folder.mkdir(exist_ok=True)
    for path in home.blocks("desk", "laptop"):
        path.rename(folder / path.name)
    home.cut_power()
    home.run("attic", "pause")
    check("it comes from a paused computer's disk", home.cached(text) == 1_408)
    home.run("attic", "resume")
    for path in home.blocks():
        data = bytearray(path.read_bytes())
        data[CHANCE.randrange(len(data))] ^= 1
        path.write_bytes(data)
    home.cut_power()
    check("flipped bits are noticed", home.cached(text[:300]) == 0)
    status = home.lab.run("desk", "status", "--data", home.lab.data("desk")).stdout
    check("status shows the cache", "prompt cache: " in status)
    home.run("laptop", "clear-cache")
    check("a server's key is erased", not Path(home.lab.data("desk"), "cache-key").exists())
    check("one command erases all", not home.blocks() and home.cached(text[:300]) == 0)


def check_sessions(home: Home) -> None:
    start = letters(512)
    texts = [start + end for end in "ab"]
    for text in texts:
        home.alone(text)
    with ThreadPoolExecutor() as pool:
        counts = sorted(pool.map(home.cached, texts))
    # A request that arrives when less than 256 common tokens are left does not wait.
    check(f"sessions that start together read a prompt once: {counts}", counts[1] >= 256)


def check_kills(home: Home, count: int) -> None:
    """Each response then goes on from what the killed node has left on its disk."""
    text = letters(270)
    folders = [Path(home.lab.data(machine), "kv-cache") for machine in MACHINES]
    with ThreadPoolExecutor() as pool:
        for _ in range(count):
            Path(home.lab.data("desk"), "cache-key").unlink()
            for folder in folders:
                shutil.rmtree(folder, ignore_errors=True)
                folder.mkdir()
            reply, wanted = pool.submit(home.prompt, text), CHANCE.randint(2, 5)
            while not reply.done():
                counts = [len(os.listdir(folder)) for folder in folders]
                if max(counts) >= wanted:
                    home.lab.nodes[machine := MACHINES[counts.index(max(counts))]].kill()
                    home.start_node(machine)
                    break
                time.sleep(0.0002)
            reply.result()
            expect(max(counts) >= wanted, "no node has written its cache")
            home.prompt(text)
    print(f"        {count} kills during writes give no wrong token", flush=True)


def check_without_disk(home: Home) -> None:
    home.cut_power("--keep", "600")
    check("--keep leaves the key", Path(home.lab.data("desk"), "cache-key").exists())
    home.prompt(text := letters(300))
    check("with --keep, it is only in memory", not home.blocks())
    # The cache expects the room of the data directory's disk, so its writes fail halfway.
    folders = [Path(home.lab.data(machine), "kv-cache") for machine in MACHINES]
    for folder in folders:
        output_of("mount", "-t", "tmpfs", "-o", "size=8k", "full", folder)
    try:
        home.cut_power()
        home.cached(text)
        check("and so it is on a full disk", home.cached(text) >= 299)
        left = {path.name for folder in folders for path in folder.iterdir()}
        check(f"which keeps no part of a block: {left}", left == {"usage"})
    finally:
        output_of("umount", "--lazy", *folders)


def check_absent_computer(home: Home) -> None:
    home.lab.nodes["attic"].process.terminate()
    home.lab.nodes["attic"].process.wait()
    done = home.lab.run("desk", "clear-cache", "--data", home.lab.data("desk"), "--wait", "5")
    check(f"erasing says: {done.stderr.strip()}", done.returncode == 1 and "attic" in done.stderr)


def main() -> None:
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    with isolated("tc", "curl"), Lab(Path(sys.argv[1]), ROOT / ".build/long-prompt-logs") as lab:
        home = Home(lab)
        if shutil.disk_usage(lab.directory).free < 17 << 30:
            print("With so little free disk space, the cache may stay in memory.")
        home.join()
        home.equalize_speeds()
        home.cut_power()
        check_restarts(home)
        check_sessions(home)
        check_kills(home, int(sys.argv[2]) if sys.argv[2:] else 3)
        check_without_disk(home)
        check_absent_computer(home)


if __name__ == "__main__":
    main()
