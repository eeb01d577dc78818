"""Tests the limits and the cleanup of Scripts/lab's computers, with real nodes. Needs root.

    test_lab.py BORED
"""

import importlib
import os
import re
import select
import signal
import socket
import subprocess
import sys
import time
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "Scripts"))
from lab import PACKAGE
from lab.commands import Result, attempt, output_of, running
from lab.computers import Computer, Hardware
from lab.core import Lab
from lab.isolation import CGROUPS, isolated
from lab.links import Link
from lab.namespaces import entered
from lab.nodes import Node
from lab.waiting import until

MIB = 1 << 20
# Only a test that hangs waits this long.
PATIENCE_SECONDS = 600
SMALL = Hardware(256 * MIB, 64 * MIB, cores=[0], link=Link(20, 100, delay=0.02))
# Prints what it has created. Then it fails, or waits for a signal.
DOOMED = """
import pathlib, signal, sys
from lab import computers, core, errors, isolation
with isolation.isolated() as work, core.Lab(pathlib.Path(sys.argv[1])) as lab:
    lab.add_computer("a", computers.Hardware(256 << 20, 64 << 20))
    lab.spawn_node("a", "--layers", "0").await_event("listening", 600)
    print(lab.directory.name, work, *isolation.CGROUPS.values(), sep="\\t")
    errors.expect(sys.argv[2] != "0", "on purpose")
    signal.pause()
"""


class LabTests(unittest.TestCase):
    def setUp(self) -> None:
        self.lab = self.enterContext(Lab(BORED))

    def start_node(self, machine: str, *options: str) -> Node:
        node = self.lab.spawn_node(machine, "--layers", "0", *options)
        node.await_event("listening", PATIENCE_SECONDS)
        return node

    def logged(self, node: Node, pattern: str) -> str:
        return until(pattern, lambda: re.search(pattern, node.log), PATIENCE_SECONDS)[1]

    def attempt(self, machine: str, *command: str | Path) -> Result:
        return attempt(*self.lab.inside(machine, command))

    def udp_socket(self, computer: Computer) -> socket.socket:
        with entered(computer.namespace):
            end = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        end.bind((computer.address, 0))
        end.settimeout(PATIENCE_SECONDS)
        return end

    def transfer_seconds(self, source: Computer, target: Computer) -> float:
        """The time that 400 kbit take."""
        sender, receiver, start = self.udp_socket(source), self.udp_socket(target), time.monotonic()
        for _ in range(50):
            sender.sendto(bytes(1000), receiver.getsockname())
        for _ in range(50):
            receiver.recv(1000)
        return time.monotonic() - start

    def test_a_node_reports_its_computers_limits(self) -> None:
        self.lab.add_computer("a", SMALL)
        node = self.start_node("a", "--memory", "1T", "--disk", "1T", "--threads", "2")
        self.assertEqual(self.logged(node, "only (.*) of memory"), "256.0 MiB")
        self.assertEqual(self.logged(node, "only (.*) CPU"), "1")
        self.assertRegex(self.logged(node, "only (.*) of disk"), r"^(5\d|6[0-3])\.\d MiB")

    def test_a_node_sees_its_memory_without_cgroups(self) -> None:
        with mock.patch.dict(CGROUPS, clear=True):
            self.assertIsNone(self.lab.add_computer("a", SMALL).cgroup)
        node = self.start_node("a", "--memory", "1T")
        self.assertEqual(self.logged(node, "only (.*) of memory"), "256.0 MiB")

    def test_a_program_that_exceeds_the_memory_is_killed(self) -> None:
        if not self.lab.add_computer("a", Hardware(memory_bytes=64 * MIB)).cgroup:
            self.skipTest("enforced memory limits need a memory cgroup")
        for size, code in (("16M", 0), ("128M", -signal.SIGKILL)):
            done = self.attempt("a", "dd", "if=/dev/zero", "of=/dev/null", f"bs={size}", "count=1")
            self.assertEqual(done.returncode, code)

    def test_a_disk_that_is_larger_than_the_memory_fills_up(self) -> None:
        file = self.lab.add_computer("a", Hardware(48 * MIB, 96 * MIB)).directory / "file"
        done = self.attempt("a", "env", "LC_ALL=C", "dd", "if=/dev/zero", f"of={file}", "bs=1M",
                            "count=97")  # fmt: skip
        self.assertIn("No space left", done.stderr)
        self.assertGreater(file.stat().st_size, 80 * MIB)

    def test_a_computer_returns_with_its_disk_and_its_link(self) -> None:
        computers = [self.lab.add_computer("a", SMALL), self.lab.add_computer("b")]
        nodes = [self.start_node(computer.name) for computer in computers]
        for computer, node in zip(computers, nodes):
            before = node.id
            computer.stop()
            self.assertEqual(node.process.wait(), -signal.SIGKILL)
            computer.start()
            self.assertEqual(self.start_node(computer.name).id, before)

        def round_trip() -> float | None:
            seen = {node["id"][:8]: node for node in self.lab.health("b")}
            return seen.get(self.lab.nodes["a"].id, {}).get("roundTripMilliseconds")

        self.assertGreaterEqual(until("b finds a", round_trip, PATIENCE_SECONDS), 39)

    def test_each_direction_of_a_link_has_its_rate_and_delay(self) -> None:
        other = self.lab.add_computer("other")
        for name, delay in (("shaped", 0), ("emulated", 0.1)):
            computer = self.lab.add_computer(name, Hardware(link=Link(1, 2, delay, queue=1)))
            self.assertGreater(self.transfer_seconds(computer, other), 0.39 + delay)
            self.assertGreater(self.transfer_seconds(other, computer), 0.19 + delay)

    def test_a_link_loses_its_share_of_packets(self) -> None:
        sender = self.udp_socket(self.lab.add_computer("a", Hardware(link=Link(9, 9, loss=0.25))))
        receiver, numbers = self.udp_socket(self.lab.add_computer("b")), []
        for number in range(100):
            sender.sendto(bytes([number]), receiver.getsockname())

        def is_drained() -> bool:
            sender.sendto(b"\xff", receiver.getsockname())
            while select.select([receiver], [], [], 0)[0]:
                numbers.extend(receiver.recv(1))
            return 0xFF in numbers

        until("a later packet arrives", is_drained, PATIENCE_SECONDS)
        self.assertAlmostEqual(len(set(numbers) - {0xFF}), 75, delta=15)

    def test_a_late_probe_of_a_router_is_not_taken_for_the_next(self) -> None:
        computer = self.lab.add_computer("a")
        earlier, sender, witness = (self.udp_socket(computer) for _ in range(3))
        earlier.sendto(b"late", witness.getsockname())
        proof = importlib.import_module("lab.router-lab").Proof
        self.assertEqual(proof.sent(sender, witness.getsockname(), witness), sender.getsockname())

    def test_nothing_is_left_after_a_failure_or_a_signal(self) -> None:
        for number, code in ((0, 1), (signal.SIGINT, 130), (signal.SIGTERM, 143)):
            with self.subTest(signal=number):
                self.check_cleanup(number, code)

    def check_cleanup(self, number: int, code: int) -> None:
        command = [sys.executable, "-Bc", DOOMED, BORED, str(number)]
        with running(*command, cwd=PACKAGE.parent, stdout=subprocess.PIPE) as script:
            disk, work, *groups = script.stdout.readline().strip().split("\t")
            script.send_signal(number)
            self.assertEqual(script.wait(), code)
        self.assertEqual(list(filter(os.path.exists, [work, *groups])), [])
        for file in Path("/proc").glob("[0-9]*/cmdline"):
            self.assertNotIn(work, file.read_text())
        until("the loop device is free", lambda: disk not in output_of("losetup"), PATIENCE_SECONDS)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    BORED = Path(sys.argv.pop()).resolve()
    with isolated("tc", "taskset"):
        # Finds what this machine lacks, before unittest would report that as an error.
        with Lab(BORED) as probe:
            probe.add_computer("a", SMALL)
        result = unittest.main(exit=False).result
        for _, reason in result.skipped:
            print(f"SKIPPED: {reason}")
        sys.exit(not result.wasSuccessful())
