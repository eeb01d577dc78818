#!/usr/bin/env python3
"""Measures tensor parallelism between two nodes, relative to one.

usage: Scripts/measure/measure-groups.py [--bored PATH] [--format Q4_0|IQ3_XXS] [--rounds 3]
       [--only delays|layouts|wifi|interruptions]

Each node has a network namespace, one thread and a core of its own. The model has eight layers of
an 8B model, with random weights. `delays` and `layouts` use a link that is shaped to 1 Gbit/s.
Every setting has its own pair of nodes. They take turns, and must give the same text.
`interruptions` pauses and then kills the helper in a response at 4,096 tokens. Needs root,
iproute2, taskset, a C compiler, numpy and gguf.
"""
# mypy: disable-error-code="import-not-found"
import argparse
import concurrent.futures
import itertools
import os
import statistics
import sys
import time
from pathlib import Path
from typing import Any

import gguf
import numpy

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import wide_model
from lab.commands import last_json, output, output_of
from lab.computers import Computer, Hardware
from lab.core import Lab
from lab.isolation import isolated
from lab.links import Link
from lab.nodes import QUIET

WIDTH, INNER, KV_WIDTH, LAYER_COUNT = 4_096, 14_336, 1_024, 8
MATRICES = {
    "attn_q": (WIDTH, WIDTH), "attn_k": (KV_WIDTH, WIDTH), "attn_v": (KV_WIDTH, WIDTH),
    "attn_output": (WIDTH, WIDTH), "ffn_gate": (INNER, WIDTH), "ffn_up": (INNER, WIDTH),
    "ffn_down": (WIDTH, INNER),
}  # fmt: skip
# The --tensor-parallel mode and the added one-way delay of each setting. The first is the baseline.
SETTINGS = {
    "delays": [("off", 0), ("auto", 0), ("auto", 100), ("auto", 300)],
    "layouts": [("off", 0), ("on", 0), ("auto", 0)],
    "wifi": [("off", 0), ("on", 0), ("auto", 0)],
}
WIFI = Link(up_mbits=20, down_mbits=100, delay=0.010, loss=0.0025)


def write_model(path: Path, format_name: str) -> None:
    kind = gguf.GGMLQuantizationType[format_name]
    weight_count, byte_count = gguf.GGML_QUANT_SIZES[kind]
    noise, tokens = numpy.random.default_rng(1), wide_model.TOKENS
    writer = gguf.GGUFWriter(path, "llama")
    writer.add_block_count(LAYER_COUNT)
    writer.add_context_length(8_192)
    writer.add_embedding_length(WIDTH)
    writer.add_feed_forward_length(INNER)
    writer.add_head_count(32)
    writer.add_head_count_kv(8)
    writer.add_layer_norm_rms_eps(1e-5)
    writer.add_tokenizer_model("llama")
    writer.add_token_list(tokens)
    writer.add_token_scores([0.0] * len(tokens))
    writer.add_token_types([2, 3, 3] + [6] * 256)
    for name in ("token_embd", "output"):
        rows = noise.normal(0, 0.02, (len(tokens), WIDTH)).astype(numpy.float16)
        # No response ends early.
        rows[:3] = 0
        writer.add_tensor(f"{name}.weight", rows)
    ones = numpy.ones(WIDTH, numpy.float32)
    writer.add_tensor("output_norm.weight", ones)
    for layer in range(LAYER_COUNT):
        for name in ("attn_norm", "ffn_norm"):
            writer.add_tensor(f"blk.{layer}.{name}.weight", ones)
        for name, (row_count, length) in MATRICES.items():
            shape = (row_count, length // weight_count, byte_count)
            blocks = noise.integers(0, 256, shape, numpy.uint8)
            # Both formats start a block with its Float16 scale.
            blocks[:, :, 1] = blocks[:, :, 1] & 0x80 | 0x08
            writer.add_tensor(
                f"blk.{layer}.{name}.weight", blocks.reshape(row_count, -1), raw_dtype=kind)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def add_hosts(lab: Lab, link: Link | None = None) -> list[Computer]:
    """Two computers with a core each. Without a link, a gigabit cable joins them directly."""
    hosts = [lab.add_computer(f"host{n}", Hardware(cores=[n], link=link)) for n in (0, 1)]
    if not link:
        lab.connect(*((host.name, "lan", f"{host.address}/16") for host in hosts))
        for host in hosts:
            lab.shell(host.name, "ip address flush dev eth0; ip link set eth0 down\n"
                      "tc qdisc add dev lan root tbf rate 1gbit burst 1600 latency 20ms")
    return hosts


class Pair:
    """A fleet of two nodes that both have the model. Prompts come from the first one's core."""

    def __init__(
        self, lab: Lab, hosts: list[Computer], work: Path, port: int, mode: str, delay: int
    ) -> None:
        self.lab, self.hosts, self.names = lab, hosts, [f"{port}-0", f"{port}-1"]
        self.peer = f"{hosts[0].address}:{port}"
        preload = [f"LD_PRELOAD={work}/delay.so"] if delay else []
        program = ["env", f"DELAY_MICROSECONDS={delay}", *preload, str(lab.bored)]
        for name in self.names:
            os.mkdir(lab.data(name), 0o700)
            output_of("cp", "-al", work / "store/models", lab.data(name))
        self.ask("fleet", "new", "home")
        code = self.ask("fleet", "invite", "--name", "second", "--peer", self.peer)["invitation"]
        for host, name, joining in zip(hosts, self.names, [[], ["--join", code]]):
            lab.spawn_node(
                host.name, "--listen", f"0.0.0.0:{port}", "--model", "wide", "--threads", "1",
                "--tensor-parallel", mode, *QUIET, *joining, name=name, program=program)
            time.sleep(2)
        self.helper = lab.nodes[self.names[1]].process

    def run(self, index: int, *words: str) -> str:
        data = self.lab.data(self.names[index])
        return output(self.lab.run(self.hosts[index].name, *words, "--data", data, seconds=600))

    def ask(self, *words: str) -> Any:
        return last_json(self.run(0, *words, "--json"))

    def prompt(self, text: str, token_count: int = 32) -> Any:
        return self.ask(
            "prompt", text, "--raw", "--model", "wide", "--seed", "1", "--max-tokens",
            str(token_count), "--draft", "none", "--check", "none", "--threads", "1", "--peer",
            self.peer, "--wait", "60")

    def helping_seconds(self) -> float:
        """The CPU time of the second node's helper thread."""
        return sum(
            int((task / "schedstat").read_text().split()[0]) / 1e9
            for task in Path(f"/proc/{self.helper.pid}/task").iterdir()
            if (task / "comm").read_text() == "bored-helper\n")


def measure_interruptions(options: argparse.Namespace, work: Path) -> None:
    with Lab(options.bored, is_lan=False) as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        fleet = Pair(lab, add_hosts(lab), work, 7_900, "auto", 0)
        response = pool.submit(fleet.prompt, "A car," * 683, 200)

        def await_help() -> None:
            goal = fleet.helping_seconds() + 3
            while fleet.helping_seconds() < goal:
                if response.done():
                    sys.exit("interruptions: the response ended before the helper had helped")
                time.sleep(0.1)

        await_help()
        start = time.monotonic()
        fleet.run(1, "pause")
        active, used = time.monotonic(), fleet.helping_seconds()
        while time.monotonic() < active + 1:
            time.sleep(0.005)
            if fleet.helping_seconds() > used + 0.001:
                active, used = time.monotonic(), fleet.helping_seconds()
        fleet.run(1, "resume")
        await_help()
        fleet.helper.kill()
        if response.done():
            sys.exit("interruptions: the response ended before the helper was killed")
        times = response.result()["stats"]["tokenMicroseconds"]
    gaps = [(later - earlier) / 1_000 for earlier, later in itertools.pairwise(times)]
    print(
        f"interruptions: the helper was idle {1_000 * (active - start):.0f} ms after bored pause "
        f"began; tokens came every {statistics.median(gaps):.0f} ms, and at most {max(gaps):.0f}")


def measure(options: argparse.Namespace, work: Path, case: str) -> None:
    with Lab(options.bored, is_lan=False) as lab:
        hosts = add_hosts(lab, WIFI if case == "wifi" else None)
        first_port = 7_800 + 10 * list(SETTINGS).index(case)
        fleets = [
            Pair(lab, hosts, work, first_port + index, *setting)
            for index, setting in enumerate(SETTINGS[case])]
        rounds = []
        for number in range(options.rounds):
            # Each byte is a token. No prompt is in a prefix cache.
            text = "A" if case == "delays" else f"{number} car," * 8
            order = -1 if number % 2 else 1
            rounds.append([fleet.prompt(text) for fleet in fleets[::order]][::order])
    if any(len({answer["text"] for answer in answers}) > 1 for answers in rounds):
        sys.exit(f"{case}: the texts differ")
    for index, (mode, delay) in enumerate(SETTINGS[case]):
        pairs = [(answers[index]["stats"], answers[0]["stats"]) for answers in rounds]
        gains = [own["tokensPerSecond"] / base["tokensPerSecond"] for own, base in pairs]
        prompt = statistics.median(
            base["firstTokenMilliseconds"] / own["firstTokenMilliseconds"] for own, base in pairs)
        speed = statistics.median(own["tokensPerSecond"] for own, _ in pairs)
        print(
            f"{case}, {mode}, {delay} µs: generation {statistics.median(gains):.2f} "
            f"({min(gains):.2f} to {max(gains):.2f}; {speed:.1f} tokens/s), prompt {prompt:.2f}",
            flush=True)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--bored", default=".build/release/bored", type=Path)
    parser.add_argument("--format", choices=["Q4_0", "IQ3_XXS"], default="Q4_0")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=[*SETTINGS, "interruptions"])
    options = parser.parse_args()
    with isolated("cc", skip_code=1) as work:
        source = Path(__file__).with_name("delay-datagrams.c")
        output_of("cc", "-O2", "-shared", "-fPIC", "-o", work / "delay.so", source)
        write_model(work / "wide.gguf", options.format)
        output_of(
            options.bored, "model", "import", work / "wide.gguf", "--name", "wide", "--data",
            work / "store")
        (work / "wide.gguf").unlink()
        for case in [options.only] if options.only else [*SETTINGS, "interruptions"]:
            if case in SETTINGS:
                measure(options, work, case)
            else:
                measure_interruptions(options, work)


if __name__ == "__main__":
    main()
