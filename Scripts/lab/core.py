"""Runs nodes and clients on named machines: computers on a switch, or homes behind routers."""

import contextlib
import functools
import itertools
import json
import os
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Self

from lab import PACKAGE, namespaces
from lab.commands import JSON, Process, Result, attempt, output, running
from lab.computers import Computer, Hardware
from lab.errors import Failure, Unavailable, expect
from lab.isolation import IS_ISOLATED
from lab.namespaces import ip, veth
from lab.nodes import PORT, Node
from lab.switch import Switch

LAB_NUMBERS = itertools.count(1)


class Lab:
    """One network. Its machines, files and processes end with the `with` block."""

    def __init__(self, bored: Path, logs: Path | None = None, is_lan: bool = True) -> None:
        expect(IS_ISOLATED, "a lab runs only inside `isolated`")
        self.bored = bored.resolve()
        self.name = f"lab{next(LAB_NUMBERS)}"
        self.cleanup = contextlib.ExitStack()
        self.directory = Path(self.cleanup.enter_context(tempfile.TemporaryDirectory()))
        self.computers: dict[str, Computer] = {}
        self.numbers = itertools.count(1)
        self.nodes: dict[str, Node] = {}
        # Files that stand in for /etc/hosts, by machine.
        self.hosts_files: dict[str, Path] = {}
        # Directories that stand in for /run, by machine.
        self.run_directories: dict[str, Path] = {}
        self.environment: dict[str, str] = {}
        self._logs, self._is_lan = logs, is_lan
        self._addresses: dict[str, tuple[str, str]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        with self.cleanup:
            if self._logs:
                self._logs.mkdir(parents=True, exist_ok=True)
                for log in self.directory.glob("*.log"):
                    shutil.copy(log, self._logs)

    # MARK: topology

    @functools.cached_property
    def switch(self) -> Switch:
        return Switch(self.namespace("switch"), self._is_lan, self.cleanup)

    def add_computer(self, machine: str, hardware: Hardware | None = None) -> Computer:
        """Starts a computer on the switch. Its disk is the machine's data directory."""
        computer = self.computers[machine] = Computer(
            self.namespace(machine), self.directory / machine, self.switch, next(self.numbers),
            hardware or Hardware())
        self.cleanup.callback(computer.stop)
        computer.start()
        return computer

    def build(self, *places: str) -> None:
        """Creates the places, in router-lab.py's notation."""
        for line in self.change("up", *places).splitlines():
            machine, ipv4, ipv6 = line.split()[:3]
            self._addresses[machine] = (ipv4, ipv6)
        self.cleanup.callback(self.change, "down")

    def change(self, verb: str, *words: str) -> str:
        """Runs one verb of router-lab.py."""
        script = str(PACKAGE / "router-lab.py")
        return self._check([sys.executable, script, verb, "--name", self.name, *words])

    def namespace(self, machine: str) -> str:
        return f"{self.name}-{machine}"

    def add_machine(self, machine: str) -> None:
        """Adds a machine without any link."""
        self.cleanup.enter_context(namespaces.created(self.namespace(machine)))

    def connect(self, one: tuple[str, str, str], other: tuple[str, str, str]) -> None:
        """Adds a cable. Each end is a machine, an interface name, and an address or ''."""
        ip(veth(self.namespace(one[0]), one[1], self.namespace(other[0]), other[1]))
        for machine, interface, address in (one, other):
            if address:
                self.shell(machine, f"ip address add {address} dev {interface}")
            self.shell(machine, f"ip link set {interface} up")

    def shell(self, machine: str, script: str) -> str:
        return self._check(self.inside(machine, ["sh", "-e"]), script)

    def nft(self, machine: str, rules: str) -> None:
        self._check(self.inside(machine, ["nft", "-f", "-"]), rules + "\n")

    def public_ipv4(self, machine: str) -> str:
        return self._addresses[machine][0]

    def endpoint(self, machine: str, ipv6: bool = False) -> str:
        """The machine's public address with the node's port."""
        return f"[{self._addresses[machine][1]}]:{PORT}" if ipv6 else (
            f"{self.public_ipv4(machine)}:{PORT}")

    # MARK: processes

    def spawn(
        self, machine: str, name: str, command: Sequence[str | Path], **options: Any
    ) -> Process:
        """Starts a background process that logs to NAME.log. The options are Popen's."""
        with (self.directory / f"{name}.log").open("wb") as log:
            options = {"stdout": log, "stderr": log, "env": self._environment()} | options
            return self.cleanup.enter_context(running(*self.inside(machine, command), **options))

    def spawn_node(
        self, machine: str, *arguments: str, name: str = "", program: Sequence[str | Path] = ()
    ) -> Node:
        """Starts a node. Several on one machine each need a name for their data and their log."""
        name, program = name or machine, program or [self.bored]
        command = [*program, "node", "--data", self.data(name), "--run", "always", *arguments]
        self.nodes[name] = Node(self.spawn(machine, name, command), self.directory / f"{name}.log")
        return self.nodes[name]

    def start_node(self, machine: str, *arguments: str) -> Node:
        """Starts a node and waits for it. It runs no layers unless the arguments have --layers."""
        layers = [] if "--layers" in arguments else ["--layers", "0"]
        node = self.spawn_node(machine, *layers, *arguments)
        node.await_event("listening" if layers else "ready")
        return node

    def log(self, name: str) -> str:
        """What a process of `spawn` has written so far."""
        return (self.directory / f"{name}.log").read_text()

    def data(self, machine: str) -> str:
        return str(self.directory / machine)

    def run(self, machine: str, *arguments: str, seconds: float = 150) -> Result:
        """Runs one command of bored to its end."""
        command = self.inside(machine, [self.bored, *arguments])
        return attempt(*command, env=self._environment(), seconds=seconds)

    def prompt(self, machine: str, peer: str) -> set[str]:
        """Sends a prompt through a peer, and returns the ids of the nodes that computed it."""
        # In a fleet, the client needs its node's membership.
        data = self.data(f"{machine}-client" if "BORED_SWARM" in self.environment else machine)
        done = self.run(
            machine, "prompt", "What is a mesh?", "--data", data,
            "--peer", peer, "--seed", "7", "--max-tokens", "8", "--wait", "8", "--json")
        for line in done.stdout.splitlines():
            if done.returncode == 0 and line.startswith('{"text"'):
                return {stage["node"][:8] for stage in json.loads(line)["chain"]}
        reason = (done.stderr.strip() or done.stdout.strip()).splitlines()[-1:]
        raise Failure(f"a prompt from {machine} failed: {''.join(reason)}")

    def health(self, machine: str, *arguments: str) -> list[JSON]:
        """The nodes that `bored health` lists; none if no peer answers."""
        done = self.run(machine, "health", "--data", self.data(machine), "--json", *arguments)
        nodes: list[JSON] = json.loads(done.stdout or "{}").get("nodes", [])
        return nodes

    def reached(self, machine: str, *arguments: str) -> set[str]:
        """The ids of the nodes to which `bored health` measured a round trip."""
        return {
            node["id"][:8] for node in self.health(machine, *arguments)
            if "roundTripMilliseconds" in node}

    def inside(self, machine: str, command: Sequence[str | Path]) -> list[str]:
        """The words that run a command on a machine."""
        computer = self.computers.get(machine)
        limits, mounts = (computer.limits, dict(computer.mounts)) if computer else ([], {})
        if hosts := self.hosts_files.get(machine):
            mounts["/etc/hosts"] = hosts
        if run := self.run_directories.get(machine):
            mounts["/run"] = run
        for target, source in mounts.items():
            command = ["sh", "-c", f'mount --rbind "$0" {target} && exec "$@"', source, *command]
        return [*limits, *namespaces.inside(self.namespace(machine)), *map(str, command)]

    def _environment(self) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not name.startswith("BORED_")}
        return kept | self.environment

    @staticmethod
    def _check(command: list[str], text: str = "") -> str:
        done = attempt(*command, text=text)
        if done.returncode != 0:
            raise Unavailable(f"`{' '.join(command)}` to work: {done.stderr.strip()}")
        return done.stdout


def command(lab: Lab, machine: str, *arguments: str) -> str:
    """The output of a command of bored that has to succeed, with the machine's data directory."""
    return output(lab.run(machine, *arguments, "--data", lab.data(machine))).strip()
