#!/usr/bin/env python3
"""Compares the speeds that `bored model plan` predicts with those of `bored prompt`. Needs root.

Each model is split over two nodes with one thread each: first on loopback, then over emulated cable
links. The plan is made twice: "before", while the nodes hold only the built-in model, and "after",
when they hold the model and report its timings. Exits with 1 if a prediction is off by over 25 %.
Every figure is a median, because the speed of a virtual CPU varies from second to second.
Use a release build on an otherwise idle machine with at least two cores.
"""

import argparse
import os
import shutil
import statistics
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.commands import attempt, last_json, output, output_of
from lab.computers import Hardware
from lab.core import Lab
from lab.isolation import isolated
from lab.links import Link
from lab.nodes import PORT, QUIET
from lab.waiting import until

CABLE = Link(20, 100, delay=0.010)
TOLERANCE, PROMPT_TOKENS, RESPONSE_TOKENS = 0.25, 512, 48


class Chain:
    """Two nodes and a client in a lab. With one host, they all share its loopback interface."""

    def __init__(self, lab: Lab, host_count: int, store: Path, memory_mebibytes: int) -> None:
        self.lab, self.memory = lab, memory_mebibytes
        hosts = [lab.add_computer(f"host{n}", Hardware(link=CABLE)) for n in range(host_count)]
        self.hosts = hosts * 3 if host_count == 1 else hosts
        self.addresses = ["127.0.0.1" if host_count == 1 else h.address for h in self.hosts]
        for name in ("0", "1", "client"):
            models = lab.directory / name / "models"
            models.parent.mkdir(mode=0o700)
            shutil.copytree(store / "models", models, copy_function=os.link)

    def start(self, model: str) -> None:
        """Starts both nodes in place of any earlier ones, and waits until they hold the model."""
        for node in self.lab.nodes.values():
            node.stop()
        for index in range(2):
            words = f"--model {model} --memory {self.memory}M --threads 1"
            words += f" --listen {self.addresses[index]}:{PORT + index}"
            words += f" --peer {self.addresses[0]}:{PORT}" if index else ""
            self.lab.spawn_node(self.hosts[index].name, *words.split(), *QUIET, name=str(index))

        def is_ready() -> bool:
            health = self.client("health", check=False)
            holders = [node for node in health.get("nodes", []) if node["holdings"]]
            return len(holders) == 2 and bool(health["complete"])

        until(f"two nodes have {model}", is_ready, 180, interval=0.5)

    def client(self, *words: str, check: bool = True) -> dict[str, Any]:
        options = ["--json", "--no-local-discovery", "--peer", f"{self.addresses[0]}:{PORT}"]
        options += ["--data", self.lab.data("client")]
        done = self.lab.run(self.hosts[2].name, *words, *options, seconds=900)
        return last_json((output(done) if check else done.stdout) or "{}")

    def predicted(self, rounds: int) -> tuple[float, float]:
        plans = [self.client("model", "plan", "measured", "--threads", "1") for _ in range(rounds)]
        if any(len(plan["stages"]) != 2 for plan in plans):
            sys.exit(f"the plan does not use both nodes: {plans}")
        return (
            statistics.median(plan["promptTokensPerSecond"] for plan in plans),
            statistics.median(plan["tokensPerSecond"] for plan in plans),
        )

    def prompt(self, text: str, token_count: int) -> dict[str, Any]:
        options = f"--model measured --raw --seed 7 --max-tokens {token_count} --threads 1"
        answer = self.client("prompt", text, *options.split(), "--draft", "none", "--check", "none")
        if len(answer["chain"]) != 2:
            sys.exit(f"the prompt did not use both nodes: {answer['chain']}")
        return answer

    def measured(self, rounds: int) -> tuple[float, float]:
        prompts, responses = [], []
        for number in range(rounds):
            # Each prompt starts differently, so that no node has it in its prefix cache.
            answer = self.prompt(f"{number}" + " the" * (PROMPT_TOKENS - 2), 1)
            seconds = answer["stats"]["firstTokenMilliseconds"] / 1e3
            prompts.append(len(answer["promptIds"]) / seconds)
            answer = self.prompt("One, two, three, four, five, six, seven,", RESPONSE_TOKENS)
            responses.append(answer["stats"]["tokensPerSecond"])
        return statistics.median(prompts), statistics.median(responses)


def compare(bored: str, model: str, work: Path, links: list[str], rounds: int) -> bool:
    """Prints a model's predicted and measured speeds. Returns whether they agree."""
    store, agrees = work / "store", True
    data = ["--json", "--data", str(store)]
    source = str(Path(model).resolve()) if Path(model).exists() else model
    output(attempt(bored, "model", "get", source, "--name", "measured", *data, seconds=900))
    layers = last_json(output_of(bored, "model", "info", "measured", *data))["layerBytes"]
    half = (len(layers) + 1) // 2
    memory = max(sum(layers[:half]), sum(layers[half:])) // 2**20 + 1
    for link in links:
        with Lab(Path(bored), is_lan=False) as lab:
            chain = Chain(lab, 1 if link == "loopback" else 3, store, memory)
            chain.start("boredling")
            before = chain.predicted(2 * rounds + 1)
            chain.start("measured")
            actual, after = chain.measured(rounds), chain.predicted(2 * rounds + 1)
        for index, phase in enumerate(("prompt", "generation")):
            errors = [plan[index] / actual[index] - 1 for plan in (before, after)]
            agrees = agrees and all(abs(error) <= TOLERANCE for error in errors)
            print(
                f"{model}, {link}, {phase}: measured {actual[index]:.1f} tokens/s, planned "
                f"{before[index]:.1f} ({errors[0]:+.0%}) before and "
                f"{after[index]:.1f} ({errors[1]:+.0%}) after",
                flush=True,
            )
    return agrees


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bored", type=Path)
    parser.add_argument("models", nargs="+", help="files, directories or Hugging Face names")
    parser.add_argument("--link", choices=["loopback", "cable"], help="default: both")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    bored = str(arguments.bored.resolve())
    links = [arguments.link] if arguments.link else ["loopback", "cable"]
    results = []
    with isolated(online=True, skip_code=1):
        for model in arguments.models:
            with tempfile.TemporaryDirectory(prefix="bored-plan-") as work:
                results.append(compare(bored, model, Path(work), links, arguments.rounds))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
