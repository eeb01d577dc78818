#!/usr/bin/env python3
"""Measures BoredMesh on emulated home and mobile links, beside TCP on the same links. Needs root.

  prompt   a chain of three stages: first token, later tokens, and the delay for other traffic
  outage   a stage, then the client, is offline for 20 s in mid-response
  fetch    a node downloads a model, alone and beside a TCP CUBIC upload from its source
  short    what CI runs: two shorter prompts and one outage, with 50 % slack for shared machines

Every response is compared with that of one process. Exits with 1 if a goal is missed.
"""

import argparse
import itertools
import json
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import wide_model
from lab.link_lab import Host, Lab, Link

LINKS = {
    "cable": Link(20, 100, delay=0.010),
    "wifi": Link(20, 100, delay=0.010, loss=0.0025),
    "mobile": Link(10, 50, delay=0.025, loss=0.005),
    "dsl": Link(3, 16, delay=0.012, queue=0.4),
    "distant": Link(8, 50, delay=0.070),
}
BYTES_PER_NUMBER = {"f32": 4, "bf16": 2, "q8": 34 / 32}
STAGE_COUNT, OUTAGE_SECONDS, COMPETITION_SECONDS = 3, 20, 30


class Failure(Exception):
    pass


def wait_for(what: str, condition: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.01)


class Run:
    """A `bored` process on a host."""

    def __init__(self, lab: Lab, host: Host, command: list[str], stem: Path) -> None:
        self.output, self.errors = stem.with_suffix(".out"), stem.with_suffix(".err")
        with self.output.open("wb") as output, self.errors.open("wb") as errors:
            self.process = lab.start(host, command, output, errors)

    @property
    def is_ready(self) -> bool:
        return " ready " in self.output.read_text() + self.errors.read_text()

    def finish(self, meanwhile: Callable[[], object] = lambda: None) -> bytes:
        def has_ended() -> bool:
            meanwhile()
            return self.process.poll() is not None

        wait_for("the response", has_ended, seconds=300)
        if self.process.returncode:
            raise Failure(self.errors.read_text().strip())
        return self.output.read_bytes()


class Mesh:
    """Data directories and processes in a lab. The last host is the client."""

    def __init__(self, bored: Path, lab: Lab, work: Path, inner_size: int = 64) -> None:
        self.bored, self.lab, self.work = str(bored), lab, Path(tempfile.mkdtemp(dir=work))
        self._numbers = itertools.count()
        file, self.store = self.work / "wide.gguf", self.work / "store"
        wide_model.write(file, STAGE_COUNT, inner_size)
        self.layers_size = file.stat().st_size - wide_model.ENDS_SIZE
        command = [self.bored, "model", "import", str(file), "--name", "wide"]
        subprocess.run([*command, "--data", str(self.store)], check=True, capture_output=True)

    def run(self, host: Host, *words: str, has_model: bool = True) -> Run:
        data = self.work / host.namespace
        if has_model and not data.exists():
            shutil.copytree(self.store, data, ignore=shutil.ignore_patterns("key"))
        command = [self.bored, *words, "--data", str(data), "--no-local-discovery"]
        return Run(self.lab, host, command, self.work / str(next(self._numbers)))

    def node(self, host: Host, layer_count: int, has_model: bool = True) -> Run:
        words = f"node --model wide --layers {layer_count} --run always --threads 1".split()
        peer = [] if host is self.lab.hosts[0] else self.contact
        return self.run(host, *words, "--no-port-mapping", *peer, has_model=has_model)

    @property
    def contact(self) -> list[str]:
        return ["--peer", f"{self.lab.hosts[0].address}:7777"]

    def start_chain(self) -> None:
        for host in self.lab.hosts[:STAGE_COUNT]:
            self.node(host, layer_count=1)
        client = self.lab.hosts[-1]
        wait_for("all layers", lambda: not self.run(client, "health", *self.contact).process.wait())
        time.sleep(2)

    def prompt(self, text: str, token_count: int, *words: str) -> Run:
        # A bias against the end token fixes the length.
        options = f"--model wide --raw --seed 7 --max-tokens {token_count} --logit-bias 2=-100"
        options += " --draft none --check none"
        return self.run(self.lab.hosts[-1], "prompt", text, *options.split(), *words)

    def verified(self, run: Run, text: str, token_count: int, *words: str) -> dict[str, Any]:
        """The JSON result of a run, if one process computes the same tokens."""
        result, alone = (
            json.loads(each.finish().splitlines()[-1])
            for each in (run, self.prompt(text, token_count, *words, "--alone"))
        )
        if result["ids"] != alone["ids"]:
            raise Failure("the mesh and one process disagree")
        return dict(result)


class Benchmark:
    def __init__(self, bored: Path, work: Path, slack: float) -> None:
        self.bored, self.work, self.slack = bored, work, slack
        self.misses: list[str] = []

    def expect(self, what: str, holds: bool) -> None:
        if not holds:
            self.misses.append(what)

    def prompt(self, name: str, activations: str, token_count: int) -> None:
        link, row = LINKS[name], wide_model.HIDDEN_SIZE * BYTES_PER_NUMBER[activations]
        words = ("--json", "--activations", activations)
        text = "".join(random.Random(1).choices("abcdefghijklmnopqrstuvwxyz", k=token_count - 4))
        with Lab(link, STAGE_COUNT + 1) as lab:
            mesh, delays = Mesh(self.bored, lab, self.work), []
            mesh.start_chain()
            start, run = time.monotonic(), mesh.prompt(text, 1, *words, *mesh.contact)
            run.finish(lambda: delays.append([h.uplink.backlog(time.monotonic()) for h in lab.hosts]))
            first = time.monotonic() - start
            size = int(row * len(mesh.verified(run, text, 1, *words)["promptIds"]))
            tcp = size / lab.upload(lab.hosts[0], lab.hosts[1], "bbr", size)
            run = mesh.prompt("once", 50, *words, *mesh.contact)
            token = 1 / mesh.verified(run, "once", 50, *words)["stats"]["tokensPerSecond"]
        floor = (STAGE_COUNT + 1) * 2 * link.delay + STAGE_COUNT * row / link.up_mbits / 125_000
        delay = max(statistics.quantiles(host, n=10)[-1] for host in zip(*delays))
        print(
            f"{name}, {activations}: first token {first:.1f} s (TCP BBR, one hop: {tcp:.1f} s), "
            f"later ones {token * 1e3:.0f} ms (floor {floor * 1e3:.0f}), "
            f"other traffic waits {delay * 1e3:.0f} ms (90th percentile)"
        )
        self.expect(f"{name}, {activations}: first token", first <= 1.3 * (tcp + 1) * self.slack)
        self.expect(f"{name}, {activations}: later tokens", token <= 1.25 * floor * self.slack)
        self.expect(f"{name}, {activations}: other traffic", delay <= 0.03 * self.slack)

    def outage(self, name: str, of_client: bool) -> None:
        with Lab(LINKS[name], STAGE_COUNT + 1) as lab:
            mesh = Mesh(self.bored, lab, self.work)
            mesh.start_chain()
            run = mesh.prompt("once", 40, *mesh.contact)
            wait_for("the first tokens", lambda: run.output.stat().st_size > 5)
            lab.hosts[-1 if of_client else 1].disconnect(OUTAGE_SECONDS)
            start, text = time.monotonic(), run.finish()
            took = time.monotonic() - start
            is_same = text == mesh.prompt("once", 40, "--alone").finish()
        who, status = "client" if of_client else "stage", run.errors.read_text()
        print(f"{name}, {who} offline for {OUTAGE_SECONDS} s: response ends after {took:.1f} s")
        self.expect(f"{name}, {who} outage: same output", is_same and took > OUTAGE_SECONDS)
        self.expect(f"{name}, {who} outage: status line", "waiting" in status.lower())

    def fetch(self, name: str) -> None:
        with Lab(LINKS[name], 4) as lab:
            source, first, second, website = lab.hosts
            # About 30 s of the uplink.
            mesh = Mesh(self.bored, lab, self.work, inner_size=48 * int(LINKS[name].up_mbits))
            bbr = lab.upload(source, website, "bbr", mesh.layers_size)
            cubic = lab.upload(source, website, "cubic", 1 << 40, COMPETITION_SECONDS)
            holder = mesh.node(source, STAGE_COUNT)
            wait_for("the source", lambda: holder.is_ready)

            def begin(host: Host) -> Run:
                run = mesh.node(host, STAGE_COUNT, has_model=False)
                wait_for("the download", lambda: host.downlink.byte_count > 50_000)
                return run

            run, start = begin(first), time.monotonic()
            wait_for("the model", lambda: run.is_ready, seconds=300)
            rate = mesh.layers_size / (time.monotonic() - start)
            run.process.terminate()
            run.process.wait()
            run = begin(second)
            beside = lab.upload(source, website, "cubic", 1 << 40, COMPETITION_SECONDS)
            if run.is_ready:
                raise Failure("the download ended before the competing upload")
        print(
            f"{name}: download at {rate / 125_000:.1f} Mbit/s, {rate / bbr:.0%} of TCP BBR; "
            f"a CUBIC upload keeps {beside / cubic:.0%} of its {cubic / 125_000:.1f} Mbit/s"
        )
        self.expect(f"{name}: download", rate >= 0.85 * bbr)
        self.expect(f"{name}: competing upload", beside >= 0.8 * cubic)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("bored", type=Path)
    parser.add_argument("what", choices=["prompt", "outage", "fetch", "short"])
    parser.add_argument("--link", choices=LINKS, action="append", help="by default all")
    parser.add_argument("--activations", choices=BYTES_PER_NUMBER, default="f32")
    parser.add_argument("--tokens", type=int, default=1_500, help="the length of the prompt")
    options = parser.parse_args()
    try:
        with Lab(LINKS["cable"], 2) as lab:
            lab.upload(lab.hosts[0], lab.hosts[1], "bbr", 1)
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"SKIPPED: emulated links need root, iproute2, /dev/net/tun and TCP BBR: {error}")
        return 0 if options.what == "short" else 1
    with tempfile.TemporaryDirectory() as work:
        is_short = options.what == "short"
        benchmark = Benchmark(options.bored.resolve(), Path(work), slack=1.5 if is_short else 1)
        try:
            if is_short:
                benchmark.prompt("mobile", "f32", 500)
                benchmark.prompt("dsl", "q8", 500)
                benchmark.outage("wifi", of_client=False)
            for name in options.link or LINKS:
                if options.what == "prompt":
                    benchmark.prompt(name, options.activations, options.tokens)
                elif options.what == "outage":
                    benchmark.outage(name, of_client=False)
                    benchmark.outage(name, of_client=True)
                elif options.what == "fetch":
                    benchmark.fetch(name)
        except Failure as failure:
            benchmark.misses.append(str(failure))
    print("missed: " + "; ".join(benchmark.misses) if benchmark.misses else "every goal holds")
    return 1 if benchmark.misses else 0


if __name__ == "__main__":
    sys.exit(main())
