#!/usr/bin/env python3
"""Measures BoredMesh on emulated home and mobile links, beside TCP on the same links. Needs root.

  prompt   a chain of three stages: first token, later tokens, and the delay for other traffic
  outage   a stage, then the client, is offline for 20 s in mid-response
  fetch    a node downloads a model, alone and beside a TCP CUBIC upload from its source
  short    what CI runs: two shorter prompts and one outage, with 50 % slack for shared machines

Every response is compared with that of one process. Exits with 1 if a goal is missed.
"""

import argparse
import functools
import itertools
import json
import random
import select
import shutil
import socket
import statistics
import struct
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab import wide_model
from lab.commands import output_of
from lab.computers import Computer, Hardware
from lab.core import Lab
from lab.errors import Failure, Unavailable
from lab.isolation import isolated
from lab.links import Link
from lab.namespaces import entered
from lab.nodes import QUIET, Node
from lab.waiting import until

LINKS = {
    "cable": Link(20, 100, delay=0.010),
    "wifi": Link(20, 100, delay=0.010, loss=0.0025),
    "mobile": Link(10, 50, delay=0.025, loss=0.005),
    "dsl": Link(3, 16, delay=0.012, queue=0.4),
    "distant": Link(8, 50, delay=0.070),
}
BYTES_PER_NUMBER = {"f32": 4, "bf16": 2, "q8": 34 / 32}
STAGE_COUNT, OUTAGE_SECONDS, COMPETITION_SECONDS = 3, 20, 30


def upload(
    sender: Computer, receiver: Computer, algorithm: str, byte_count: int, seconds: float = 300
) -> float:
    """Sends over TCP until the bytes or the time run out. Returns bytes per second."""
    for direction in (sender.port.uplink, receiver.port.downlink):
        direction.restart_losses()
    with entered(receiver.namespace):
        server = socket.create_server((receiver.address, 0))
    with entered(sender.namespace):
        client = socket.socket()
    with server, client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, algorithm.encode())
        start, sent, received = time.monotonic(), 0, 0
        client.connect(server.getsockname())
        client.setblocking(False)
        with server.accept()[0] as sink:
            while received < byte_count and time.monotonic() < start + seconds:
                writers = [client] if sent < byte_count else []
                readable, writable, _ = select.select([sink], writers, [], 0.1)
                if writable:
                    sent += client.send(bytes(min(65_536, byte_count - sent)))
                if readable:
                    received += len(sink.recv(1 << 20))
            # Resets the connection, so that unsent data does not load the link afterwards.
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return received / (time.monotonic() - start)


class Run:
    """A client's process, with its output apart from its status lines."""

    def __init__(self, lab: Lab, host: Computer, name: str, words: list[str]) -> None:
        self.output, self.errors = lab.directory / f"{name}.out", lab.directory / f"{name}.log"
        with self.output.open("wb") as output:
            self.process = lab.spawn(host.name, name, [lab.bored, *words], stdout=output)

    def finish(self, meanwhile: Callable[[], object] = lambda: None) -> bytes:
        def has_ended() -> bool:
            meanwhile()
            return self.process.poll() is not None

        until("the response", has_ended, seconds=300, interval=0.01)
        if self.process.returncode:
            raise Failure(self.errors.read_text().strip())
        return self.output.read_bytes()


@functools.cache
def import_model(bored: Path, inner_size: int) -> tuple[Path, int]:
    """Returns a data directory with the model, and the bytes of its layers."""
    store = Path(tempfile.mkdtemp())
    file = store.with_suffix(".gguf")
    wide_model.write(file, STAGE_COUNT, inner_size)
    output_of(bored, "model", "import", file, "--name", "wide", "--data", store)
    return store, file.stat().st_size - wide_model.ENDS_SIZE


class Mesh:
    """Hosts with equal links, and the wide model. The last host is the client."""

    def __init__(self, lab: Lab, link: Link, inner_size: int = 64) -> None:
        self.lab, hardware = lab, Hardware(link=link)
        self.hosts = [lab.add_computer(f"host{n}", hardware) for n in range(STAGE_COUNT + 1)]
        self.store, self.layers_size = import_model(lab.bored, inner_size)
        self._numbers = itertools.count()

    def copy_model(self, host: Computer) -> None:
        if not host.directory.exists():
            shutil.copytree(self.store, host.directory, ignore=shutil.ignore_patterns("key"))

    def run(self, *words: str) -> Run:
        client = self.hosts[-1]
        self.copy_model(client)
        options = ["--data", str(client.directory), "--no-local-discovery"]
        return Run(self.lab, client, str(next(self._numbers)), [*words, *options])

    def node(self, host: Computer, layer_count: int, has_model: bool = True) -> Node:
        if has_model:
            self.copy_model(host)
        words = f"--model wide --layers {layer_count} --threads 1".split()
        peer = [] if host is self.hosts[0] else self.contact
        return self.lab.spawn_node(host.name, *words, *QUIET, *peer)

    @property
    def contact(self) -> list[str]:
        return ["--peer", f"{self.hosts[0].address}:7777"]

    def start_chain(self) -> None:
        nodes = [self.node(host, layer_count=1) for host in self.hosts[:STAGE_COUNT]]
        until("all layers", lambda: not self.run("health", *self.contact).process.wait())
        pairs = list(itertools.permutations(nodes, 2))
        until("the nodes meet", lambda: all(other.id in node.log for node, other in pairs))

    def prompt(self, text: str, token_count: int, *words: str) -> Run:
        # A bias against the end token fixes the length.
        options = f"--model wide --raw --seed 7 --max-tokens {token_count} --logit-bias 2=-100"
        options += " --draft none --check none"
        return self.run("prompt", text, *options.split(), *words)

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
    def __init__(self, bored: Path, slack: float) -> None:
        self.bored, self.slack = bored, slack
        self.misses: list[str] = []

    def expect(self, what: str, holds: bool) -> None:
        if not holds:
            self.misses.append(what)

    def prompt(self, name: str, activations: str, token_count: int) -> None:
        link, row = LINKS[name], wide_model.HIDDEN_SIZE * BYTES_PER_NUMBER[activations]
        words = ("--json", "--activations", activations)
        text = "".join(random.Random(1).choices("abcdefghijklmnopqrstuvwxyz", k=token_count - 4))
        with Lab(self.bored, is_lan=False) as lab:
            mesh, delays = Mesh(lab, link), []
            mesh.start_chain()
            uplinks = [host.port.uplink for host in mesh.hosts]
            start, run = time.monotonic(), mesh.prompt(text, 1, *words, *mesh.contact)
            run.finish(lambda: delays.append([each.backlog(time.monotonic()) for each in uplinks]))
            first = time.monotonic() - start
            size = int(row * len(mesh.verified(run, text, 1, *words)["promptIds"]))
            tcp = size / upload(mesh.hosts[0], mesh.hosts[1], "bbr", size)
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
        with Lab(self.bored, is_lan=False) as lab:
            mesh = Mesh(lab, LINKS[name])
            mesh.start_chain()
            run = mesh.prompt("once", 40, *mesh.contact)
            until("the first tokens", lambda: run.output.stat().st_size > 5, interval=0.01)
            mesh.hosts[-1 if of_client else 1].port.disconnect(OUTAGE_SECONDS)
            start, text = time.monotonic(), run.finish()
            took = time.monotonic() - start
            is_same = text == mesh.prompt("once", 40, "--alone").finish()
            who, status = "client" if of_client else "stage", run.errors.read_text()
        print(f"{name}, {who} offline for {OUTAGE_SECONDS} s: response ends after {took:.1f} s")
        self.expect(f"{name}, {who} outage: same output", is_same and took > OUTAGE_SECONDS)
        self.expect(f"{name}, {who} outage: status line", "waiting" in status.lower())

    def fetch(self, name: str) -> None:
        with Lab(self.bored, is_lan=False) as lab:
            # About 30 s of the uplink.
            mesh = Mesh(lab, LINKS[name], inner_size=48 * int(LINKS[name].up_mbits))
            source, first, second, website = mesh.hosts
            bbr = upload(source, website, "bbr", mesh.layers_size)
            cubic = upload(source, website, "cubic", 1 << 40, COMPETITION_SECONDS)
            mesh.node(source, STAGE_COUNT).await_event("ready", 60)

            def begin(host: Computer) -> Node:
                node = mesh.node(host, STAGE_COUNT, has_model=False)
                until("the download", lambda: host.port.downlink.byte_count > 50_000, interval=0.01)
                return node

            node, start = begin(first), time.monotonic()
            node.await_event("ready", 300)
            rate = mesh.layers_size / (time.monotonic() - start)
            node.stop()
            node = begin(second)
            beside = upload(source, website, "cubic", 1 << 40, COMPETITION_SECONDS)
            if " ready " in node.log:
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
    is_short = options.what == "short"
    with isolated(skip_code=0 if is_short else 1):
        try:
            with socket.socket() as probe:
                probe.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"bbr")
        except OSError as error:
            raise Unavailable("TCP BBR") from error
        benchmark = Benchmark(options.bored, slack=1.5 if is_short else 1)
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
