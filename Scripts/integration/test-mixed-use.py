#!/usr/bin/env python3
"""Switches between trained models on three computers, and pauses and kills their nodes meanwhile.

usage: Scripts/integration/test-mixed-use.py BORED MINUTES MODEL...

Each MODEL is a file or directory to import. The computers have two thirds of the largest one's size.
Every response must equal that of one process, and the processes that are never killed must not grow.
Needs root.
"""

import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import ROOT
from lab.commands import JSON
from lab.computers import Hardware
from lab.core import Lab
from lab.errors import Failure, expect
from lab.household import CABLE, MACHINES, Household, check, response
from lab.isolation import isolated

PROMPTS = ("The three primary colors are", "def fibonacci(n):", "Once upon a time, " * 28)
TOKEN_COUNT = 12


def size(path: Path) -> int:
    return sum(file.stat().st_size for file in [path, *path.rglob("*")] if file.is_file())


def ask(home: Household, machine: str, model: str, prompt: str, *options: str) -> str:
    words = ["--model", model, "--raw", "--temperature", "0", "--max-tokens", str(TOKEN_COUNT)]
    return str(response(home.run(machine, "prompt", prompt, *words, "--json", *options))["text"])


def ask_server(home: Household, machine: str, model: str, prompt: str) -> str:
    body: JSON = {"model": model, "prompt": prompt, "temperature": 0, "max_tokens": TOKEN_COUNT}
    reply = home.call(machine, "/v1/completions", body)
    expect("choices" in reply, str(reply))
    return str(reply["choices"][0]["text"])


def disturb(home: Household, chance: random.Random) -> str:
    time.sleep(chance.uniform(0, 6))
    action = chance.choice(["pause", "kill", "leave", "leave"])
    machine = chance.choice(MACHINES[1:] if action == "kill" else MACHINES)
    if action == "pause":
        home.run(machine, "pause")
        time.sleep(chance.uniform(1, 6))
        home.run(machine, "resume")
    elif action == "kill":
        home.lab.nodes[machine].kill()
        time.sleep(chance.uniform(0, 4))
        home.start_node(machine)
    return f"{action} {machine}"


def usage(home: Household) -> dict[str, int]:
    pieces = [piece for machine in MACHINES for piece in home.pieces(machine)]
    found = {"MiB of weights on disk": sum(map(size, pieces)) >> 20}
    caches = [Path(home.lab.data(machine), "kv-cache") for machine in MACHINES]
    found["MiB of KV caches on disk"] = sum(map(size, caches)) >> 20
    for name, process in (("node", home.lab.nodes["desk"].process), ("server", home.servers["desk"])):
        proc = Path(f"/proc/{process.pid}")
        kibibytes = re.findall(r"RssAnon:\s+(\d+)", (proc / "status").read_text())[0]
        found[f"MiB of the {name}"] = int(kibibytes) >> 10
        found[f"descriptors of the {name}"] = len(list((proc / "fd").iterdir()))
    return found


def run(home: Household, minutes: float, sources: list[Path]) -> None:
    for source in sources:
        home.run("bench", "model", "import", str(source), "--name", source.stem)
    cases = [(source.stem, prompt) for source in sources for prompt in PROMPTS]
    expected = {case: ask(home, "bench", *case, "--alone") for case in cases}
    home.join()
    for machine in MACHINES[:2]:
        for source in sources:
            ask(home, machine, source.stem, "Hi")
        home.serve(machine)
    chance, end, samples, failures = random.Random(1), time.monotonic() + 60 * minutes, [], 0
    with ThreadPoolExecutor() as pool:
        while time.monotonic() < end:
            case, machine = chance.choice(cases), chance.choice(MACHINES[:2])
            reply = pool.submit(ask if chance.random() < 0.5 else ask_server, home, machine, *case)
            label = f"{case[0]} from {machine}, {disturb(home, chance)}"
            if isinstance(error := reply.exception(), Failure):
                failures += 1
                print(f"{label}: {error}", flush=True)
            else:
                check(label, reply.result() == expected[case])
            time.sleep(chance.uniform(0, 20))
            samples.append(usage(home))
    third, grown = len(samples) // 3, []
    for name in samples[0]:
        before, after = (median(s[name] for s in samples[n * third :][:third]) for n in (1, 2))
        print(f"{name}: {before} in the second third, {after} in the last")
        grown += [name] * (after > 1.1 * before + 2)
    check(f"{len(samples)} requests, {failures} failed, grown: {grown}", not failures and not grown)


def main() -> None:
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    sources = [Path(word).resolve() for word in sys.argv[3:]]
    hardware = [Hardware(max(map(size, sources)) * 2 // 3, link=CABLE)] * 3
    with isolated("tc", "curl"), Lab(Path(sys.argv[1]), ROOT / ".build/mixed-use-logs") as lab:
        run(Household(lab, hardware), float(sys.argv[2]), sources)


if __name__ == "__main__":
    main()
