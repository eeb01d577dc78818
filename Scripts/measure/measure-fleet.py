#!/usr/bin/env python3
"""Compares the simulator of parked cars with a batch on twelve real nodes behind emulated Wi-Fi.

usage: Scripts/measure/measure-fleet.py BORED BORED_BENCH [STAGES]

A chain has 1, 2 or 4 stages. Each node's compute thread may use 6% of a core. Its other threads
are not limited: their 2% of a core would be a third of such a computer, but not of a real one.
The simulator is told only the speed of one such node on its own. Needs root and the CPU
controller of cgroup v1, and exits with 1 if a prediction is off by more than 25%.
"""

import contextlib
import json
import os
import random
import shutil
import statistics
import string
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import cgroups, wide_model
from lab.commands import output_of, running
from lab.computers import Computer, Hardware
from lab.core import Lab, command
from lab.isolation import isolated
from lab.links import Link
from lab.nodes import PORT, QUIET
from lab.waiting import until

NODE_COUNT, LAYER_COUNT, WARM_UP_SECONDS, SECONDS = 12, 16, 240, 600
NOISE = random.Random(1)


def letters(count: int) -> str:
    """A text of so many tokens, four of which the tokenizer puts in front."""
    return "".join(NOISE.choices(string.ascii_lowercase, k=count - 4))


@contextlib.contextmanager
def cores_awake() -> Iterator[None]:
    """Spins on every core at idle priority, so that a node is as fast alone as among twelve.

    A throttled thread can need half as much CPU time again if its core sleeps between its slices.
    """
    with contextlib.ExitStack() as spinners:
        for core in os.sched_getaffinity(0):
            idle = ["taskset", "--cpu-list", str(core), "chrt", "--idle", "0"]
            spinners.enter_context(running(*idle, "sh", "-c", "while :; do :; done"))
        yield


def add_computers(lab: Lab, count: int) -> list[Computer]:
    client = lab.add_computer("client", Hardware(link=Link(200, 200, delay=0.012)))
    wide_model.write(lab.directory / "wide.gguf", LAYER_COUNT, inner_size=1_024)
    command(lab, "client", "model", "import", str(lab.directory / "wide.gguf"), "--name", "wide")
    wifi = Hardware(link=Link(20, 100, delay=0.012, loss=0.0025))
    cars = []
    for number in range(count):
        cars.append(car := lab.add_computer(f"car{number}", wifi))
        shutil.copytree(client.directory / "models", car.directory / "models", copy_function=os.link)
    return cars


def start_nodes(lab: Lab, cars: list[Computer], layer_count: int) -> list[str]:
    """Starts slow nodes, and returns the options with which a client reaches them."""
    peer = ["--peer", f"{cars[0].address}:{PORT}"]
    options = f"--model wide --layers {layer_count} --threads 1".split()
    cores = [lab.cleanup.enter_context(cgroups.cpu_quota(car.name, 0.06)) for car in cars]
    nodes = [lab.spawn_node(car.name, *options, *QUIET, *peer) for car in cars]
    for core, node in zip(cores, nodes):
        node.await_event("ready", 180)
        cgroups.move_thread(node.process.pid, "bored-compute", core)
    until("all nodes", lambda: len(lab.reached("client", *peer)) == len(cars))
    return [*peer, "--check", "none", "--threads", "1"]


def layer_microseconds(lab: Lab, car: Computer) -> list[int]:
    """A lone node's time per layer of a prompt's token and of a generated one."""
    options = start_nodes(lab, [car], LAYER_COUNT)
    options += ["--model", "wide", "--raw", "--draft", "none", "--json"]
    options += ["--logit-bias", "2=-100", "--max-tokens", "12", "--logprobs", "0"]
    speeds = []
    for _ in range(3):
        done = command(lab, "client", "prompt", letters(200), *options)
        stats = json.loads(done.splitlines()[-1])["stats"]
        speeds.append((200_000 / stats["firstTokenMilliseconds"], stats["tokensPerSecond"]))
    return [round(1e6 / LAYER_COUNT / statistics.median(kind)) for kind in zip(*speeds)]


def measure(lab: Lab, cars: list[Computer], stage_count: int) -> tuple[float, float]:
    """Tokens per second, and the bytes that the nodes send and receive for each."""
    options = start_nodes(lab, cars, LAYER_COUNT // stage_count)
    source, results = lab.directory / "in.jsonl", lab.directory / "out.jsonl"
    # With logprobs, the client samples, as it does for the simulated cars that it may check.
    source.write_text("".join(json.dumps({
        "custom_id": str(number), "method": "POST", "url": "/v1/completions",
        "body": {"model": "wide", "prompt": letters(NOISE.randrange(50, 150)), "logprobs": 0,
                 "max_tokens": NOISE.randrange(10, 30), "logit_bias": {"2": -100}},
    }) + "\n" for number in range(5_000)))
    lab.spawn("client", "batch", [
        lab.bored, "batch", source, "--output", results, *options, "--data", lab.data("client")])

    def counts_after(seconds: float) -> tuple[int, int]:
        time.sleep(seconds)
        lines = map(json.loads, results.read_text().split("\n")[:-1])
        return (sum(line["response"]["body"]["usage"]["total_tokens"] for line in lines),
                sum(car.port.uplink.byte_count + car.port.downlink.byte_count for car in cars))

    first, last = counts_after(WARM_UP_SECONDS), counts_after(SECONDS)
    return (last[0] - first[0]) / SECONDS, (last[1] - first[1]) / (last[0] - first[0])


def main(bored: str, bench: str, stages: str = "1") -> int:
    with isolated("chrt", "taskset"), cores_awake():
        with Lab(Path(bored), is_lan=False) as lab:
            times = layer_microseconds(lab, *add_computers(lab, 1))
        print(f"per layer: {times[0]} µs for a prompt's token, {times[1]} for a generated one")
        with Lab(Path(bored), is_lan=False) as lab:
            real = measure(lab, add_computers(lab, NODE_COUNT), int(stages))
    predicted = list(map(float, output_of(bench, "lab", stages, *map(str, times)).split()))
    for name, truth, guess in zip(("tokens/s", "bytes per token"), real, predicted):
        print(f"{name}: {truth:.0f} measured, {guess:.0f} predicted ({guess / truth - 1:+.0%})")
    return int(any(abs(guess / truth - 1) > 0.25 for truth, guess in zip(real, predicted)))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if 3 <= len(sys.argv) <= 4 else __doc__)
