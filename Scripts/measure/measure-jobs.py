#!/usr/bin/env python3
"""Measures how a job scales from one worker to two, and how soon a returning owner stops a task.

Two single-threaded nodes on loopback render the path tracer example. Set BORED to the program to
measure. It needs the sandbox (make jobs), clang, wasi-libc and two idle cores.

It also prints the CPU time of the tasks. If that grows with two workers, the cores slow each other
down, as two hardware threads of one core do, and no scheduler could reach twice the speed.
"""

import argparse
import contextlib
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lab.waiting import until

EXAMPLES = Path(__file__).resolve().parents[2] / "Examples"
sys.path.insert(0, str(EXAMPLES))
import example_job

# Width, height, samples and tile size: 36 tasks of about a second each.
PICTURE = ["540", "240", "96", "60"]
TILE_COUNT = 36


def wait_until(is_met: Callable[[], bool]) -> None:
    until("a node responds", is_met, interval=0.001)


class Worker:
    """A node that runs one task at a time."""

    def __init__(self, data: Path, peer: str | None) -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind(("127.0.0.1", 0))
            self.address = f"127.0.0.1:{probe.getsockname()[1]}"
        self.data = data
        command = [example_job.find_bored(), "node", "--listen", self.address, "--data", str(data)]
        command += ["--swarm", "jobs", "--run", "always", "--jobs", "any", "--threads", "1"]
        command += ["--no-local-discovery", "--no-port-mapping"]
        command += ["--peer", peer] if peer else []
        self.process = subprocess.Popen(
            command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def send(self, word: str) -> bool:
        """Runs a command such as `bored pause` for this node. Returns whether it succeeded."""
        command = [example_job.find_bored(), word, "--data", str(self.data)]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    def task_cpu_seconds(self) -> float:
        """The CPU time of the node's sandbox processes that have ended."""
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")

    def has_sandbox(self) -> bool:
        for path in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(OSError):
                name, rest = path.read_text().rsplit(")", 1)
                if name.endswith("bored-sandbox") and int(rest.split()[1]) == self.process.pid:
                    return True
        return False


@contextlib.contextmanager
def worker(data: Path, peer: str | None = None) -> Iterator[Worker]:
    node = Worker(data, peer)
    try:
        wait_until(lambda: node.send("counters"))
        yield node
    finally:
        node.process.terminate()
        node.process.wait()


def start_job(module: Path, peer: str, arguments: list[str]) -> subprocess.Popen[bytes]:
    output = tempfile.mkdtemp(dir=module.parent)
    command = [example_job.find_bored(), "job", "run", str(module), "--output", output]
    command += ["--each", f"0-{TILE_COUNT - 1}", "--peer", peer, "--swarm", "jobs"]
    command += ["--check", "none", "--data", str(module.with_name("client")), "--wait", "600"]
    return subprocess.Popen(
        [*command, "--", *arguments], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )


def job_seconds(module: Path, peer: str) -> float:
    start = time.monotonic()
    if start_job(module, peer, PICTURE).wait() != 0:
        sys.exit("The job failed.")
    return time.monotonic() - start


def stop_seconds(module: Path, node: Worker) -> float:
    """The time from starting `bored pause` until the node's sandbox process is gone."""
    job = start_job(module, node.address, ["540", "240", "9999", "60"])
    try:
        wait_until(node.has_sandbox)
        time.sleep(1)
        start = time.monotonic()
        node.send("pause")
        wait_until(lambda: not node.has_sandbox())
        return time.monotonic() - start
    finally:
        job.terminate()
        job.wait()
        node.send("resume")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=example_job.positive, default=3)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        module = folder / "render.wasm"
        example_job.build(EXAMPLES / "PathTracer/render.c", module)
        for _ in range(rounds):
            with worker(folder / "first") as first:
                one = job_seconds(module, first.address)
                cpu_one = first.task_cpu_seconds()
                with worker(folder / "second", first.address) as second:
                    two = job_seconds(module, first.address)
                    cpu_two = first.task_cpu_seconds() - cpu_one + second.task_cpu_seconds()
            print(f"one worker {one:.1f} s, two {two:.1f} s: {one / two:.2f} times as fast")
            print(
                f"  tasks took {cpu_one:.1f} and {cpu_two:.1f} CPU seconds, which leaves "
                f"{one - cpu_one:.2f} and {two - cpu_two / 2:.2f} s for everything else",
                flush=True,
            )
        with worker(folder / "first") as first:
            stops = [1000 * stop_seconds(module, first) for _ in range(3 * rounds)]
        print(f"a task stops after {statistics.median(stops):.0f} ms (longest {max(stops):.0f})")


if __name__ == "__main__":
    main()
