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
import contextlib
import itertools
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import gguf
import numpy

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import link_lab, wide_model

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
WIFI = link_lab.Link(up_mbits=20, down_mbits=100, delay=0.010, loss=0.0025)
# A network namespace and its address.
Host = tuple[str, str]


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


def cable(stack: contextlib.ExitStack) -> list[Host]:
    hosts = [(f"groups{os.getpid()}x{number}", f"198.18.0.{number}") for number in (1, 2)]
    for name, _ in hosts:
        subprocess.run(["ip", "netns", "add", name], check=True)
        stack.callback(subprocess.run, ["ip", "netns", "del", name])
    subprocess.run(
        f"ip link add lan netns {hosts[0][0]} type veth peer lan netns {hosts[1][0]}".split(),
        check=True)
    for name, address in hosts:
        for command in (
            f"ip -n {name} address add {address}/24 dev lan", f"ip -n {name} link set lan up",
            f"ip -n {name} link set lo up",
            f"tc -n {name} qdisc add dev lan root tbf rate 1gbit burst 1600 latency 20ms",
        ):
            subprocess.run(command.split(), check=True)
    return hosts


class Fleet:
    """Two nodes that both have the model. Prompts come from the first one's core."""

    def __init__(
        self, stack: contextlib.ExitStack, bored: str, hosts: list[Host], work: Path, port: int,
        mode: str, delay: int,
    ) -> None:
        self.bored, self.hosts, self.data = bored, hosts, f"{work}/{port}-"
        self.peer = f"{hosts[0][1]}:{port}"
        self.nodes: list[subprocess.Popen[bytes]] = []
        environment = os.environ | {"DELAY_MICROSECONDS": str(delay)}
        if delay:
            environment["LD_PRELOAD"] = f"{work}/delay.so"
        for index in (0, 1):
            os.mkdir(f"{self.data}{index}", 0o700)
            subprocess.run(["cp", "-al", f"{work}/store/models", f"{self.data}{index}"], check=True)
        self.ask("fleet", "new", "home")
        code = self.ask("fleet", "invite", "--name", "second", "--peer", self.peer)["invitation"]
        for index, joining in enumerate([[], ["--join", code]]):
            words = [
                "node", "--listen", f"0.0.0.0:{port}", "--model", "wide", "--run", "always",
                "--threads", "1", "--no-port-mapping", "--no-local-discovery",
                "--tensor-parallel", mode, *joining]
            node = subprocess.Popen(
                self.command(index, words), env=environment, stderr=subprocess.DEVNULL)
            self.nodes.append(node)
            stack.callback(node.wait)
            stack.callback(node.kill)
            time.sleep(2)

    def command(self, index: int, words: list[str]) -> list[str]:
        return ["ip", "netns", "exec", self.hosts[index][0], "taskset", "-c", str(index),
                self.bored, *words, "--data", f"{self.data}{index}"]

    def ask(self, *words: str) -> Any:
        done = subprocess.run(
            self.command(0, [*words, "--json"]), capture_output=True, text=True, timeout=600,
            check=False)
        if done.returncode:
            sys.exit(done.stderr)
        return json.loads(done.stdout.splitlines()[-1])

    def prompt(self, text: str, token_count: int = 32) -> Any:
        return self.ask(
            "prompt", text, "--raw", "--model", "wide", "--seed", "1", "--max-tokens",
            str(token_count), "--draft", "none", "--check", "none", "--threads", "1", "--peer",
            self.peer, "--wait", "60")

    def helping_seconds(self) -> float:
        """The CPU time of the second node's helper thread."""
        return sum(
            int((task / "schedstat").read_text().split()[0]) / 1e9
            for task in Path(f"/proc/{self.nodes[1].pid}/task").iterdir()
            if (task / "comm").read_text() == "bored-helper\n")


def measure_interruptions(options: argparse.Namespace, work: Path) -> None:
    with contextlib.ExitStack() as stack:
        fleet = Fleet(stack, options.bored, cable(stack), work, 7_900, "auto", 0)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        response = pool.submit(fleet.prompt, "A car," * 683, 200)

        def await_help() -> None:
            goal = fleet.helping_seconds() + 3
            while fleet.helping_seconds() < goal:
                if response.done():
                    sys.exit("interruptions: the response ended before the helper had helped")
                time.sleep(0.1)

        await_help()
        start = time.monotonic()
        subprocess.run(fleet.command(1, ["pause"]), check=True, capture_output=True)
        active, used = time.monotonic(), fleet.helping_seconds()
        while time.monotonic() < active + 1:
            time.sleep(0.005)
            if fleet.helping_seconds() > used + 0.001:
                active, used = time.monotonic(), fleet.helping_seconds()
        subprocess.run(fleet.command(1, ["resume"]), check=True, capture_output=True)
        await_help()
        fleet.nodes[1].kill()
        if response.done():
            sys.exit("interruptions: the response ended before the helper was killed")
        times = response.result()["stats"]["tokenMicroseconds"]
    gaps = [(later - earlier) / 1_000 for earlier, later in itertools.pairwise(times)]
    print(
        f"interruptions: the helper was idle {1_000 * (active - start):.0f} ms after bored pause "
        f"began; tokens came every {statistics.median(gaps):.0f} ms, and at most {max(gaps):.0f}")


def measure(options: argparse.Namespace, work: Path, case: str) -> None:
    with contextlib.ExitStack() as stack:
        if case == "wifi":
            lab = stack.enter_context(link_lab.Lab(WIFI, 2))
            hosts = [(host.namespace, host.address) for host in lab.hosts]
        else:
            hosts = cable(stack)
        first_port = 7_800 + 10 * list(SETTINGS).index(case)
        fleets = [
            Fleet(stack, options.bored, hosts, work, first_port + index, *setting)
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
    parser.add_argument("--bored", default=".build/release/bored", type=os.path.abspath)
    parser.add_argument("--format", choices=["Q4_0", "IQ3_XXS"], default="Q4_0")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=[*SETTINGS, "interruptions"])
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        work, source = Path(folder), Path(__file__).with_name("delay-datagrams.c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", work / "delay.so", source], check=True)
        write_model(work / "wide.gguf", options.format)
        subprocess.run(
            [options.bored, "model", "import", work / "wide.gguf", "--name", "wide", "--data",
             work / "store"], check=True, capture_output=True)
        (work / "wide.gguf").unlink()
        for case in [options.only] if options.only else [*SETTINGS, "interruptions"]:
            if case in SETTINGS:
                measure(options, work, case)
            else:
                measure_interruptions(options, work)


if __name__ == "__main__":
    main()
